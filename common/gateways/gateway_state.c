/* gateway_state: see the header. Must keep the user's labels byte for byte. The reading of labels
 * must never change, because raftd replays decisions that depend on it. */
#include "common/gateways/gateway_state.h"

#include "common/base/invariant.h"
#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_share.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/settings.h"

#define PARTITIONS_LABEL "kafka.partitions"
#define QUEUE_LINE       "nats.dead_letters=true"

enum line_type { LINE_OF_USER, LINE_SETTING, LINE_PARTITIONS, LINE_QUEUE };

static enum line_type type_of(enum gateway_kind kind, struct span line)
{
    if (kind == GATEWAY_STREAM && span_is(line, QUEUE_LINE)) {
        return LINE_QUEUE;
    }
    struct span name = str_take(&line, '=');
    if (kind == GATEWAY_STREAM && span_is(name, PARTITIONS_LABEL)) {
        return LINE_PARTITIONS;
    }
    bool is_setting = kind == GATEWAY_STREAM
                          ? span_begins_with(name, span_of(KAFKA_SETTING_PREFIX))
                          : span_is(name, JET_SETTING_UNTIL) ||
                                span_begins_with(name, span_of(KAFKA_GROUP_PREFIX));
    return is_setting || span_is(name, JET_SETTING_CONFIG) ? LINE_SETTING : LINE_OF_USER;
}

/* In labels, a line with AMQP's prefix is the user's. */
static enum line_type type_in(enum gateway_kind kind, bool is_in_labels, struct span line)
{
    return !is_in_labels && span_begins_with(line, span_of(GATEWAY_AMQP_PREFIX))
               ? LINE_SETTING
               : type_of(kind, line);
}

/* --- reading --- */

struct gateway_state gateway_state_of_labels(enum gateway_kind kind, struct span labels)
{
    struct gateway_state self = {.kind = kind, .labels = labels, .has_labels = true};
    for (struct span rest = labels; rest.size != 0;) {
        enum line_type type = type_of(kind, str_take(&rest, '\n'));
        self.has_settings |= type == LINE_SETTING;
        self.has_partitions |= type == LINE_PARTITIONS;
        self.has_belongs_to_queue |= type == LINE_QUEUE;
    }
    uint64_t count = 0;
    if (self.has_partitions && str_to_u64(label_of(labels, PARTITIONS_LABEL), &count) == 0 &&
        count > 1 && count <= SPEC_STREAM_PARTITIONS_LIMIT) {
        self.partitions = (uint32_t) count;
    }
    self.belongs_to_queue = self.has_belongs_to_queue;
    self.is_in_labels = self.has_settings;
    self.settings = self.has_settings ? labels : span_of("");
    self.kept_while_delayed = self.has_kept_while_delayed =
        kind == GATEWAY_GROUP && label_of(self.settings, JET_SETTING_CONFIG).size != 0;
    return self;
}

static struct gateway_state fields_of(enum gateway_kind kind, struct span spec)
{
    if (kind == GATEWAY_GROUP) {
        struct group_spec_view group = group_spec_view(spec);
        return (struct gateway_state){
            .kind = kind,
            .labels = group.labels,
            .settings = group.gateway,
            .kept_while_delayed = group.kept_while_delayed,
            .has_labels = group.has_labels,
            .has_settings = group.has_gateway,
            .has_kept_while_delayed = group.has_kept_while_delayed,
        };
    }
    struct stream_spec_view stream = stream_spec_view(spec);
    return (struct gateway_state){
        .kind = kind,
        .labels = stream.labels,
        .settings = stream.gateway,
        .partitions = stream.partitions,
        .belongs_to_queue = stream.belongs_to_queue,
        .has_labels = stream.has_labels,
        .has_settings = stream.has_gateway,
        .has_partitions = stream.has_partitions,
        .has_belongs_to_queue = stream.has_belongs_to_queue,
    };
}

/* Take the values that `self` does not give from `other`. */
static void fill(struct gateway_state *self, const struct gateway_state *other)
{
    if (!self->has_settings) {
        self->has_settings = other->has_settings;
        self->settings = other->settings;
        self->is_in_labels = other->is_in_labels;
    }
    if (!self->has_partitions) {
        self->has_partitions = other->has_partitions;
        self->partitions = other->partitions;
    }
    if (!self->has_belongs_to_queue) {
        self->has_belongs_to_queue = other->has_belongs_to_queue;
        self->belongs_to_queue = other->belongs_to_queue;
    }
    if (!self->has_kept_while_delayed) {
        self->has_kept_while_delayed = other->has_kept_while_delayed;
        self->kept_while_delayed = other->kept_while_delayed;
    }
}

struct gateway_state gateway_state_of(enum gateway_kind kind, struct span spec)
{
    struct gateway_state self = fields_of(kind, spec);
    if (self.labels.size != 0) {
        struct gateway_state old = gateway_state_of_labels(kind, self.labels);
        fill(&self, &old);
    }
    return self;
}

struct span gateway_setting(enum gateway_kind kind, struct span spec, const char *name)
{
    return label_of(gateway_state_of(kind, spec).settings, name);
}

/* --- comparing --- */

bool gateway_state_is_given(const struct gateway_state *self)
{
    return self->has_settings || self->has_partitions || self->has_belongs_to_queue ||
           self->has_kept_while_delayed;
}

/* Labels may name only some of the settings, in any order. */
static bool settings_differ(const struct gateway_state *self, const struct gateway_state *other)
{
    LOCAL_BUF(ours);
    LOCAL_BUF(theirs);
    gateway_state_put_settings(other, &theirs);
    if (!self->is_in_labels) {
        return !span_equal(self->settings, buf_span(&theirs));
    }
    gateway_state_put_settings(self, &ours);
    for (struct span rest = buf_span(&ours), name, value, was; label_next(&rest, &name, &value);) {
        if (!label_find(buf_span(&theirs), name, &was) || !span_equal(value, was)) {
            return !span_equal(buf_span(&ours), buf_span(&theirs)); /* a name may appear twice */
        }
    }
    return false;
}

const char *gateway_state_difference(const struct gateway_state *self,
                                     const struct gateway_state *other)
{
    if (self->has_settings && settings_differ(self, other)) {
        return "gateway";
    }
    if (self->has_partitions && max_u64(self->partitions, 1) != max_u64(other->partitions, 1)) {
        return "partitions";
    }
    if (self->has_belongs_to_queue && self->belongs_to_queue != other->belongs_to_queue) {
        return "belongs_to_queue";
    }
    return self->has_kept_while_delayed && self->kept_while_delayed != other->kept_while_delayed
               ? "kept_while_delayed"
               : NULL;
}

const char *gateway_state_invalid_field(const struct gateway_state *self)
{
    struct gateway_state valid = *self; /* the comparison skips its lines of no gateway */
    valid.kept_while_delayed = label_of(self->settings, JET_SETTING_CONFIG).size != 0;
    return gateway_state_difference(self, &valid);
}

/* --- writing --- */

/* Append the lines of this type, with newlines between them. After a last newline comes an empty
 * line, which is the user's. */
static void put_lines(enum gateway_kind kind, bool is_in_labels, enum line_type type,
                      struct span lines, struct buf *out)
{
    const char *separator = "";
    for (bool has_more = lines.size != 0; has_more;) {
        size_t size = lines.size;
        struct span line = str_take(&lines, '\n');
        has_more = line.size != size;
        if (type_in(kind, is_in_labels, line) == type) {
            buf_append_text(out, separator);
            buf_append(out, line);
            separator = "\n";
        }
    }
}

static void add_lines(struct buf *text, struct span lines)
{
    buf_append_text(text, text->size != 0 && lines.size != 0 ? "\n" : "");
    buf_append(text, lines);
}

void gateway_state_put_settings(const struct gateway_state *self, struct buf *out)
{
    put_lines(self->kind, self->is_in_labels, LINE_SETTING, self->settings, out);
}

void gateway_state_put_labels(const struct gateway_state *self, struct buf *out)
{
    put_lines(self->kind, true, LINE_OF_USER, self->labels, out);
}

static bool is_of_state(enum gateway_kind kind, uint32_t number)
{
    return kind == GATEWAY_GROUP
               ? number == GROUP_SPEC__LABELS || number == GROUP_SPEC__GATEWAY ||
                     number == GROUP_SPEC__KEPT_WHILE_DELAYED
               : number == STREAM_SPEC__LABELS || number == STREAM_SPEC__GATEWAY ||
                     number == STREAM_SPEC__PARTITIONS || number == STREAM_SPEC__BELONGS_TO_QUEUE;
}

struct span gateway_state_write(const struct gateway_state *self, struct span spec, struct buf *out)
{
    struct pb_field field;
    for (struct span rest = spec; pb_next(&rest, &field) == 1; spec = rest) {
        if (!is_of_state(self->kind, field.number)) {
            buf_append(out, span_make(spec.data, spec.size - rest.size));
        }
    }
    LOCAL_BUF(labels);
    LOCAL_BUF(settings);
    gateway_state_put_labels(self, &labels);
    gateway_state_put_settings(self, &settings);
    if (self->kind == GATEWAY_GROUP) {
        return VIEW_WRITE(out, group_spec, .has_labels = self->has_labels,
                          .labels = buf_span(&labels), .has_gateway = self->has_settings,
                          .gateway = buf_span(&settings),
                          .has_kept_while_delayed = self->has_kept_while_delayed,
                          .kept_while_delayed = self->kept_while_delayed);
    }
    return VIEW_WRITE(out, stream_spec, .has_labels = self->has_labels, .labels = buf_span(&labels),
                      .has_gateway = self->has_settings, .gateway = buf_span(&settings),
                      .has_partitions = self->has_partitions, .partitions = self->partitions,
                      .has_belongs_to_queue = self->has_belongs_to_queue,
                      .belongs_to_queue = self->belongs_to_queue);
}

struct span gateway_spec_in_fields(enum gateway_kind kind, struct span spec, struct buf *room)
{
    INVARIANT(room->size == 0);
    struct gateway_state state = fields_of(kind, spec);
    struct gateway_state old = gateway_state_of_labels(kind, state.labels);
    if (!gateway_state_is_given(&old)) {
        return spec;
    }
    fill(&state, &old);
    return gateway_state_write(&state, spec, room);
}

void gateway_settings_replace(enum gateway_kind kind, struct span old, const char *prefix,
                              struct span lines, struct buf *spec)
{
    LOCAL_BUF(text);
    const struct gateway_state state = gateway_state_of(kind, old);
    for (struct span rest = state.settings; rest.size != 0;) {
        struct span line = str_take(&rest, '\n');
        if (type_in(kind, state.is_in_labels, line) == LINE_SETTING &&
            !span_begins_with(line, span_of(prefix))) {
            add_lines(&text, line);
        }
    }
    while (lines.size != 0) {
        add_lines(&text, str_take(&lines, '\n'));
    }
    pb_append_bytes(spec, kind == GATEWAY_GROUP ? GROUP_SPEC__GATEWAY : STREAM_SPEC__GATEWAY,
                    buf_span(&text));
}
