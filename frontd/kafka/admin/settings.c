/* settings: changes the settings of topics and brokers, as lines of the form name=value. A topic
 * inherits the brokers' defaults when it is created. Must not apply a later default to a topic
 * unasked: that could remove its records. */
#include "frontd/kafka/admin/private.h"

#include "common/base/label.h"

#include "frontd/kafka/admin/long_list.h"
#include "frontd/kafka/groups/group_settings.h"

enum { SETTINGS_SIZE_MAX = 8192 };

/* --- one line --- */

static bool has_line(struct span settings, struct span name, struct span value)
{
    struct span found;
    return label_find(settings, name, &found) && span_equal(found, value);
}

/* Returns like definition_apply, with the value as it is stored. */
static bool value_make(const struct definition *row, struct span settings,
                       const struct setting_wish *wish, struct buf *out)
{
    LOCAL_BUF(room);
    struct span old = span_of(row->fallback != NULL ? row->fallback : "");
    /* Tools send back what they have read, and earlier releases checked less. */
    if (wish->operation == SETTING_SET && row->why == NULL &&
        has_line(wish->stored, wish->name, wish->value)) {
        buf_append(out, wish->value);
        return true;
    }
    (void) label_find(settings, wish->name, &old); /* else the default */
    if (!definition_apply(row, long_list_unpack(old, &room), wish->operation, wish->value, out)) {
        return false;
    }
    if (row->type == SETTING_LIST) {
        long_list_pack(out);
    }
    return true;
}

bool settings_change(struct buf *settings, const struct setting_wish *wish, struct buf *why)
{
    const struct definition *row =
        wish->is_of_broker
            ? definition_of_broker(wish->name)
            : definition_find(wish->is_of_group ? GROUP_DEFINITIONS : TOPIC_DEFINITIONS,
                              wish->name);
    LOCAL_BUF(value);
    if (wish->operation == SETTING_DELETE) {
        label_replace(settings, wish->name, NULL);
        return true;
    }
    if (row == NULL || name_check(wish->name) != NULL) {
        buf_append_text(why, wish->is_of_broker ? "Kafka clients cannot change this setting"
                                                : "this is not the name of a setting");
        return false;
    }
    if (!value_make(row, buf_span(settings), wish, &value)) {
        buf_append(why, buf_span(&value));
    } else if (!has_line(buf_span(settings), wish->name, buf_span(&value))) {
        struct span text = buf_span(&value);
        label_replace(settings, wish->name, &text);
        if (settings->size > SETTINGS_SIZE_MAX) {
            buf_append_text(why, "all settings together may have 8 KiB");
        }
    }
    return why->size == 0;
}

static uint64_t lag_of(struct span settings, bool is_of_broker, const char *end, uint64_t fallback)
{
    const char *name =
        STR_FORMAT(64, "%s%s.compaction.lag.ms", is_of_broker ? "log.cleaner." : "", end);
    uint64_t ms = 0;
    return str_to_u64(label_of(settings, name), &ms) == 0 ? ms : fallback;
}

const char *settings_conflict(struct span stored, struct span settings, bool is_of_broker)
{
    uint64_t least = lag_of(settings, is_of_broker, "min", 0);
    uint64_t most = lag_of(settings, is_of_broker, "max", UINT64_MAX);
    return least > most && (least != lag_of(stored, is_of_broker, "min", 0) ||
                            most != lag_of(stored, is_of_broker, "max", UINT64_MAX))
               ? "min.compaction.lag.ms must not be above max.compaction.lag.ms"
               : NULL;
}

/* --- brokers: the name of each stored line begins with "BROKER/", or with "/" for all --- */

const struct catalog_stream *settings_broker_stream(const struct kafka_call *call)
{
    return kafka_first_stream(call, span_of(KAFKA_BROKER_STREAM));
}

void settings_of_broker(const struct kafka_call *call, struct span broker, struct buf *out)
{
    const struct catalog_stream *stream = settings_broker_stream(call);
    LOCAL_BUF(lines);
    kafka_lines_of(stream != NULL ? stream->spec : span_of(""), &lines);
    for (struct span rest = buf_span(&lines), name, value; label_next(&rest, &name, &value);) {
        if (span_equal(str_take(&name, '/'), broker) && definition_of_broker(name) != NULL) {
            label_append(out, "", name, value);
        }
    }
}

void settings_to_broker(const struct kafka_call *call, struct span broker, struct span settings,
                        struct buf *spec)
{
    const struct catalog_stream *stream = settings_broker_stream(call);
    struct span old_spec = stream != NULL ? stream->spec : span_of("");
    LOCAL_BUF(old);
    LOCAL_BUF(lines);
    kafka_lines_of(old_spec, &old);
    for (struct span rest = buf_span(&old), name, value; label_next(&rest, &name, &value);) {
        struct span owner = name;
        if (!span_equal(str_take(&owner, '/'), broker)) {
            label_append(&lines, "", name, value);
        }
    }
    for (struct span name, value; label_next(&settings, &name, &value);) {
        buf_append(&lines, broker);
        label_append(&lines, "/", name, value);
    }
    VIEW_WRITE(spec, stream_spec, .description = span_of("The defaults for new Kafka topics"));
    kafka_lines_to_spec(buf_span(&lines), old_spec, spec);
}

bool settings_is_broker(struct span name)
{
    uint64_t id = 0;
    return name.size == 0 || (str_to_u64(name, &id) == 0 && id <= INT32_MAX && name.data[0] != '0');
}

/* --- topics --- */

void settings_own(struct span settings, struct buf *out)
{
    struct span inherited = label_of(settings, KAFKA_NOTE_INHERITED);
    for (struct span name, value; label_next(&settings, &name, &value);) {
        if (!span_begins_with(name, span_of(KAFKA_NOTE)) && !definition_list_has(inherited, name)) {
            label_append(out, "", name, value);
        }
    }
}

/* A topic keeps what it has inherited. It takes today's default when it is new, or gives up its own
 * value. */
static void inherit(const struct kafka_call *call, const struct span *old, struct buf *settings)
{
    LOCAL_BUF(defaults);
    LOCAL_BUF(names);
    struct span inherited = old != NULL ? label_of(*old, KAFKA_NOTE_INHERITED) : span_of("");
    settings_of_broker(call, span_of(STR_FORMAT(24, "%" PRIu64, call->frontd->node)), &defaults);
    settings_of_broker(call, span_of(""), &defaults);
    for (const struct definition *row = TOPIC_DEFINITIONS; row->name != NULL; row++) {
        struct span name = span_of(row->name);
        struct span value = {0};
        if (row->of_broker != NULL && !label_find(buf_span(settings), name, &value) &&
            (old == NULL || label_find(*old, name, &value)) &&
            (definition_list_has(inherited, name) ||
             label_find(buf_span(&defaults), span_of(row->of_broker), &value))) {
            label_append(settings, "", name, value);
            buf_printf(&names, "%s,", row->name);
        }
    }
    if (names.size != 0) {
        label_append(settings, "", span_of(KAFKA_NOTE_INHERITED), buf_span(&names));
    }
}

static bool has_append_time(struct span settings)
{
    return span_is(label_of(settings, "message.timestamp.type"), "LogAppendTime");
}

void settings_complete(const struct kafka_call *call, const struct span *old, struct buf *settings)
{
    inherit(call, old, settings);
    if (old == NULL) {
        return;
    }
    for (struct span rest = *old, name, value; label_next(&rest, &name, &value);) {
        if (span_begins_with(name, span_of(KAFKA_NOTE)) && !span_is(name, KAFKA_NOTE_INHERITED)) {
            label_append(settings, "", name, value);
        }
    }
    if (label_of(*old, KAFKA_NOTE_TIME_TYPE).size == 0 &&
        has_append_time(*old) != has_append_time(buf_span(settings))) {
        label_append(settings, "", span_of(KAFKA_NOTE_TIME_TYPE),
                     span_of(has_append_time(*old) ? "LogAppendTime" : "CreateTime"));
    }
}

/* Does this setting promise a compaction within a finite time? */
static bool promises_compaction(struct span name, struct span value)
{
    uint64_t ms = 0;
    return span_is(name, "max.compaction.lag.ms") && str_to_u64(value, &ms) == 0 && ms != INT64_MAX;
}

void settings_in_effect(const struct catalog_stream *first, struct buf *out)
{
    LOCAL_BUF(stored);
    bool lacks_compaction = kafka_is_compacted(first) && stream_spec_view(first->spec).per_key == 0;
    kafka_settings_of(first->spec, &stored);
    for (struct span rest = buf_span(&stored), name, value; label_next(&rest, &name, &value);) {
        const struct definition *row = definition_find(TOPIC_DEFINITIONS, name);
        bool is_refused =
            row != NULL && row->why != NULL && !definition_list_has(span_of(row->words), value);
        if (!is_refused && !(lacks_compaction && promises_compaction(name, value))) {
            label_append(out, "", name, value);
        }
    }
}

void settings_to_compaction(struct span settings, const struct catalog_stream *first,
                            const struct catalog_stream *stream, struct buf *spec)
{
    struct stream_spec_view old = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    /* More partitions do not begin the compaction of an older topic. */
    bool stays_off = stream == NULL && first != NULL && stream_spec_view(first->spec).per_key == 0;
    if (old.table || stays_off) {
        return;
    }
    if ((kafka_policy_of(settings) & 1) != 0) {
        kafka_settings_to_compaction(settings, old.per_key, spec);
    } else if (old.per_key != 0 && (stream != first || kafka_is_compacted(first))) {
        VIEW_WRITE(spec, stream_spec, WITH(per_key, 0), WITH(compact_after_ms, 0),
                   WITH(tombstone_ms, 0));
    }
}
