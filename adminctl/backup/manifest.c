/* manifest: writes and reads stream.json. Fields of a specification have the paths and values that
 * `stream set` takes. */
#include "adminctl/backup/manifest.h"

#include "common/base/base64.h"
#include "common/base/err.h"
#include "common/base/json_reader.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/show/fields.h"
#include "common/wire/client.view.h"
#include "common/wire/scan.h"

#include "adminctl/spec/topic_spec.h"

void backup_group_release(struct backup_group *self)
{
    mem_free(self->name);
    buf_release(&self->note);
    buf_release(&self->dead_list);
    SCAN_FREE(&self->spec);
}

void backup_release(struct backup *self)
{
    for (size_t i = 0; i < self->group_count; i++) {
        backup_group_release(&self->groups[i]);
    }
    mem_free(self->groups);
    for (size_t i = 0; i < self->target_count; i++) {
        mem_free(self->targets[i].name);
    }
    mem_free(self->targets);
    buf_release(&self->source_id);
    buf_release(&self->mirror);
    buf_release(&self->origins);
    buf_release(&self->timer_mark);
    buf_release(&self->exchanges);
    buf_release(&self->feeds);
    mem_free(self->name);
    SCAN_FREE(&self->spec);
    *self = (struct backup){0};
}

struct span backup_timers_of(const struct backup *self)
{
    return span_of(self->spec->timers_of != NULL ? self->spec->timers_of : "");
}

struct backup_group *backup_add_group(struct backup *self)
{
    self->groups = mem_resize(self->groups, self->group_count + 1, sizeof(*self->groups));
    self->groups[self->group_count] = (struct backup_group){0};
    return &self->groups[self->group_count++];
}

struct backup_target *backup_add_target(struct backup *self)
{
    self->targets = mem_resize(self->targets, self->target_count + 1, sizeof(*self->targets));
    self->targets[self->target_count] = (struct backup_target){0};
    return &self->targets[self->target_count++];
}

void backup_name_groups(const struct backup *self, struct hash *names)
{
    for (size_t i = 0; i < self->group_count; i++) {
        char *name = mem_strdup(self->groups[i].name);
        mem_free(hash_put(names, span_of(name), name));
    }
}

/* --- writing --- */

static void put_spec(struct output *out, const ProtobufCMessage *spec)
{
    output_object(out, "spec");
    setting_show(out, spec);
    output_end(out);
}

/* In a file, the mode of deduplication "off" means the default, DEDUP_AUTO. */
static void put_stream_spec(struct output *out, Railgun__StreamSpec spec)
{
    Railgun__DedupSpec dedup;
    if (spec.dedup != NULL && spec.dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF) {
        output_number(out, "refuses_ids", 1);
    } else if (spec.dedup != NULL && spec.dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO) {
        dedup = *spec.dedup;
        dedup.mode = RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
        spec.dedup = &dedup;
    }
    spec.awaits = NULL; /* the restore decides which streams this stream must wait for */
    spec.moved_to = NULL;
    put_spec(out, &spec.base);
}

static void put_base64(struct output *out, const char *name, const struct buf *bytes)
{
    LOCAL_BUF(text);
    base64_encode(&text, buf_span(bytes));
    output_text(out, name, buf_span(&text));
}

static void put_note(struct output *out, const struct backup_group *group)
{
    put_base64(out, "note_base64", &group->note);
    if (group->has_note_floor) {
        output_number(out, "note_floor", group->note_floor);
    }
    if (group->note_holds) {
        output_number(out, "note_holds", 1);
    }
}

static void put_exchanges(struct output *out, struct span exchanges)
{
    output_list(out, "exchanges");
    VIEW_EACH (list_item, item, list_ok_view(exchanges).items) {
        if (item.has_spec) {
            output_object(out, NULL);
            output_text(out, "name", item.name);
            output_text(out, "gateway", stream_spec_view(item.spec).gateway);
            output_text(out, "bindings", stream_spec_view(item.spec).bindings);
            output_end(out);
        }
    }
    output_end(out);
}

static void put_targets(struct output *out, const struct backup *self)
{
    output_number(out, "moved_from", self->moved_from);
    output_list(out, "targets");
    for (size_t i = 0; i < self->target_count; i++) {
        const struct backup_target *target = &self->targets[i];
        output_object(out, NULL);
        output_text(out, "name", span_of(target->name));
        output_text(out, "stream_id", span_of(UUID_TEXT(&target->stream_id)));
        output_number(out, "end", target->end);
        output_number(out, "repeats_from", target->repeats_from);
        output_number(out, "file_end", target->file_end);
        output_end(out);
    }
    output_end(out);
}

static void put_group(struct output *out, const struct backup_group *group)
{
    output_object(out, NULL);
    output_text(out, "name", span_of(group->name));
    output_number(out, "version", group->version);
    if (group->has_position) {
        output_number(out, "position", group->position);
    }
    if (group->moved_from != 0) {
        output_number(out, "moved_from", group->moved_from);
    }
    if (group->bypassed_first != 0) {
        output_number(out, "bypassed_first", group->bypassed_first);
        output_number(out, "bypassed_last", group->bypassed_last);
    }
    if (group->epoch != 0) {
        output_number(out, "epoch", group->epoch);
    }
    if (group->has_note) {
        put_note(out, group);
    }
    if (group->dead_list.size != 0) {
        put_base64(out, "dead_list_base64", &group->dead_list);
    }
    output_boolean(out, "paused", group->paused);
    put_spec(out, &group->spec->base);
    output_end(out);
}

void backup_write(const struct backup *self, struct buf *json)
{
    struct output *out = output_new(OUTPUT_JSON);
    const char *id = UUID_TEXT(&self->stream_id);
    output_object(out, NULL);
    output_text(out, "name", span_of(self->name));
    output_text(out, "stream_id", span_of(id));
    output_number(out, "version", self->version);
    output_number(out, "first_offset", self->first_offset);
    if (self->removed != 0) { /* from format 4 on, a file with removed records has no next_offset */
        output_number(out, "end_offset", self->next_offset);
        output_number(out, "removed", self->removed);
    } else {
        output_number(out, "next_offset", self->next_offset);
    }
    if (self->source_id.size != 0) {
        put_base64(out, "source_id_base64", &self->source_id);
    }
    if (self->origins.size != 0) {
        output_text(out, "origins", buf_span(&self->origins));
    }
    if (self->timer_mark.size != 0) {
        put_base64(out, "timer_mark_base64", &self->timer_mark);
    }
    if (self->timers != 0) {
        output_number(out, "timers", self->timers);
    }
    if (self->fork != 0) {
        output_text(out, "mirror", buf_span(&self->mirror));
        output_number(out, "fork", self->fork);
    }
    put_stream_spec(out, *self->spec);
    if (self->spec->epochs_above != 0) { /* it is not shown with the other settings */
        output_number(out, "epochs_above", self->spec->epochs_above);
    }
    if (self->has_feeds) {
        output_text(out, "feeds", buf_span(&self->feeds));
    }
    if (self->exchanges.size != 0) {
        put_exchanges(out, buf_span(&self->exchanges));
    }
    if (self->own_end != 0 && self->own_end != self->next_offset) {
        output_number(out, "own_end", self->own_end);
    }
    if (self->series_us != 0) {
        output_number(out, "series_us", self->series_us);
    }
    if (self->more_targets != 0) {
        output_number(out, "more_targets", self->more_targets);
    }
    if (self->target_count != 0 || self->moved_from != 0) {
        put_targets(out, self);
    }
    output_list(out, "groups");
    for (size_t i = 0; i < self->group_count; i++) {
        put_group(out, &self->groups[i]);
    }
    output_end(out);
    output_end(out);
    output_render(&out, json);
}

/* --- reading --- */

struct reading {
    struct parser parser;
    struct buf *problem;
};

static bool is(struct text text, const char *name)
{
    return span_is(span_make(text.data, text.size), name);
}

/* Take a text, number, true or false as text. The caller frees it. */
static char *take_value(struct parser *parser)
{
    parser_space(parser);
    if (parser->at < parser->end && *parser->at == '"') {
        struct text text = parser_text(parser);
        return mem_text(text.data, text.size);
    }
    const uint8_t *start = parser->at;
    parser_skip(parser);
    return mem_text(start, parser->problem == NULL ? (size_t) (parser->at - start) : 0);
}

static uint64_t take_number(struct parser *parser)
{
    uint64_t number = 0;
    char *text = take_value(parser);
    if (str_to_u64(span_of(text), &number) != 0) {
        (void) parser_fail(parser, "a number is missing");
    }
    mem_free(text);
    return number;
}

static ProtobufCMessage *take_spec(struct reading *self, const ProtobufCMessageDescriptor *type)
{
    struct parser *parser = &self->parser;
    ProtobufCMessage *spec = setting_new(type);
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        char *path = mem_text(field.data, field.size);
        char *value = take_value(parser);
        /* without a unit, a small limit would count as a mistake */
        const char *text = strcmp(path, "max_bytes") == 0 ? STR_FORMAT(64, "%sB", value) : value;
        if (parser->problem == NULL && setting_put(spec, path, text, self->problem) != 0) {
            (void) parser_fail(parser, "a field cannot be used");
        }
        mem_free(path);
        mem_free(value);
    }
    return spec;
}

static void take_group(struct reading *self, struct backup *backup)
{
    struct backup_group *group = backup_add_group(backup);
    struct parser *parser = &self->parser;
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (is(field, "name") && group->name == NULL) {
            group->name = take_value(parser);
        } else if (is(field, "version")) {
            group->version = take_number(parser);
        } else if (is(field, "position")) {
            group->has_position = true;
            group->position = take_number(parser);
        } else if (is(field, "moved_from")) {
            group->moved_from = take_number(parser);
        } else if (is(field, "bypassed_first")) {
            group->bypassed_first = take_number(parser);
        } else if (is(field, "bypassed_last")) {
            group->bypassed_last = take_number(parser);
        } else if (is(field, "epoch")) {
            group->epoch = take_number(parser);
        } else if (is(field, "note_base64") && !group->has_note) {
            struct text note = parser_base64(parser);
            group->has_note = true;
            buf_append(&group->note, span_make(note.data, note.size));
        } else if (is(field, "dead_list_base64")) {
            struct text list = parser_base64(parser);
            buf_set(&group->dead_list, span_make(list.data, list.size));
        } else if (is(field, "note_floor")) {
            group->has_note_floor = true;
            group->note_floor = take_number(parser);
        } else if (is(field, "note_holds")) {
            group->note_holds = take_number(parser) != 0;
        } else if (is(field, "paused")) {
            char *value = take_value(parser);
            group->paused = strcmp(value, "true") == 0;
            mem_free(value);
        } else if (is(field, "spec") && group->spec == NULL) {
            group->spec = (Railgun__GroupSpec *) take_spec(self, &railgun__group_spec__descriptor);
        } else {
            parser_skip(parser);
        }
    }
    if (group->name == NULL || group->spec == NULL) {
        (void) parser_fail(parser, "a group has no name or no specification");
    }
}

static void take_exchange(struct reading *self, struct backup *backup)
{
    struct parser *parser = &self->parser;
    struct stream_spec_view spec = {0};
    struct list_item_view item = {.spec_view = &spec};
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        struct span *value = is(field, "name")       ? &item.name
                             : is(field, "gateway")  ? &spec.gateway
                             : is(field, "bindings") ? &spec.bindings
                                                     : NULL;
        if (value != NULL) {
            struct text text = parser_text(parser);
            *value = span_make(text.data, text.size);
        } else {
            parser_skip(parser);
        }
    }
    VIEW_WRITE(&backup->exchanges, list_ok, .items_view = &item);
}

static void take_list(struct reading *self, struct backup *backup,
                      void (*take)(struct reading *self, struct backup *backup))
{
    if (!parser_expect(&self->parser, '[') || parser_take(&self->parser, ']')) {
        return;
    }
    do {
        take(self, backup);
    } while (parser_take(&self->parser, ','));
    (void) parser_expect(&self->parser, ']');
}

static void take_stream_id(struct parser *parser, struct uuid *ret_id)
{
    char *text = take_value(parser);
    if (uuid_parse(span_of(text), ret_id) != 0) {
        (void) parser_fail(parser, "stream_id is wrong");
    }
    mem_free(text);
}

static void take_target(struct reading *self, struct backup *backup)
{
    struct backup_target *target = backup_add_target(backup);
    struct parser *parser = &self->parser;
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (is(field, "name") && target->name == NULL) {
            target->name = take_value(parser);
        } else if (is(field, "stream_id")) {
            take_stream_id(parser, &target->stream_id);
        } else if (is(field, "end")) {
            target->end = take_number(parser);
        } else if (is(field, "repeats_from")) {
            target->repeats_from = take_number(parser);
        } else if (is(field, "file_end")) {
            target->file_end = take_number(parser);
        } else {
            parser_skip(parser);
        }
    }
    if (target->name == NULL) {
        (void) parser_fail(parser, "a target has no name");
    }
}

/* Files of format 6 and earlier call the default deduplication "off". */
static void rename_default_dedup(Railgun__StreamSpec *spec)
{
    Railgun__DedupSpec *dedup = spec != NULL ? spec->dedup : NULL;
    if (dedup != NULL && dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF) {
        dedup->mode = RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO;
    }
}

static void take_base64(struct parser *parser, struct buf *out)
{
    struct text bytes = parser_base64(parser);
    buf_set(out, span_make(bytes.data, bytes.size));
}

static void take_into(struct parser *parser, struct buf *out)
{
    char *text = take_value(parser);
    buf_set(out, span_of(text));
    mem_free(text);
}

/* Check the fields that were read. Moves `self` to `ret_backup`, or releases it. */
static int finish_reading(struct reading *reading, struct backup *self, bool refuses_ids,
                          struct backup *ret_backup)
{
    struct parser *parser = &reading->parser;
    struct buf *problem = reading->problem;
    if (self->name == NULL || self->spec == NULL || self->version == 0 || self->first_offset == 0 ||
        self->next_offset < self->first_offset || self->moved_from > self->next_offset ||
        (self->moved_from != 0 && self->moved_from < self->first_offset)) {
        (void) parser_fail(parser, "a field is missing or wrong");
    }
    if (parser->problem != NULL) {
        buf_printf(problem, "%s%s", problem->size > 0 ? ": " : "", parser->problem);
        backup_release(self);
        return ERR_BAD_FORMAT;
    }
    if (!refuses_ids) {
        rename_default_dedup(self->spec);
    }
    *ret_backup = *self;
    return 0;
}

/* Return the member that holds a numeric field of the manifest. NULL: it is another field. */
static uint64_t *number_named(struct backup *self, struct text field)
{
    const struct {
        const char *name;
        uint64_t *member;
    } numbers[] = {
        {"version", &self->version},
        {"timers", &self->timers},
        {"fork", &self->fork},
        {"first_offset", &self->first_offset},
        {"next_offset", &self->next_offset},
        {"end_offset", &self->next_offset},
        {"removed", &self->removed},
        {"moved_from", &self->moved_from},
        {"own_end", &self->own_end},
        {"more_targets", &self->more_targets},
        {"series_us", &self->series_us},
    };
    for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++) {
        if (is(field, numbers[i].name)) {
            return numbers[i].member;
        }
    }
    return NULL;
}

int backup_read(struct buf *json, struct backup *ret_backup, struct buf *problem)
{
    struct reading reading = {.parser = {.at = json->data, .end = json->data + json->size},
                              .problem = problem};
    struct parser *parser = &reading.parser;
    struct backup self = {0};
    bool refuses_ids = false;
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        uint64_t *number = number_named(&self, field);
        if (number != NULL) {
            *number = take_number(parser);
        } else if (is(field, "name") && self.name == NULL) {
            self.name = take_value(parser);
        } else if (is(field, "stream_id")) {
            take_stream_id(parser, &self.stream_id);
        } else if (is(field, "source_id_base64")) {
            take_base64(parser, &self.source_id);
        } else if (is(field, "timer_mark_base64")) {
            take_base64(parser, &self.timer_mark);
        } else if (is(field, "origins")) {
            take_into(parser, &self.origins);
        } else if (is(field, "mirror")) {
            take_into(parser, &self.mirror);
        } else if (is(field, "feeds")) {
            take_into(parser, &self.feeds);
            self.has_feeds = true;
        } else if (is(field, "refuses_ids")) {
            refuses_ids = take_number(parser) != 0;
        } else if (is(field, "spec") && self.spec == NULL) {
            LOCAL_MESSAGE(ProtobufCMessage, saved);
            saved = take_spec(&reading, &railgun__stream_spec__descriptor);
            self.spec = topic_spec_in_fields((const Railgun__StreamSpec *) saved);
        } else if (is(field, "epochs_above") && self.spec != NULL) {
            self.spec->epochs_above = take_number(parser);
        } else if (is(field, "groups") && self.groups == NULL) {
            take_list(&reading, &self, take_group);
        } else if (is(field, "targets")) {
            take_list(&reading, &self, take_target);
        } else if (is(field, "exchanges")) {
            take_list(&reading, &self, take_exchange);
        } else {
            parser_skip(parser);
        }
    }
    return finish_reading(&reading, &self, refuses_ids, ret_backup);
}
