/* topic_spec: see the header. Must keep in step with frontd/kafka/admin/changes.c. */
#include "adminctl/spec/topic_spec.h"

#include "common/base/label.h"
#include "common/base/mem.h"
#include "common/gateways/kafka_definitions.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/scan.h"

#include "adminctl/spec/stored.h"

static struct span packed(const Railgun__StreamSpec *spec, struct buf *room)
{
    if (spec != NULL) {
        scan_pack(room, &spec->base);
    }
    return buf_span(room);
}

/* Returns `spec`, with those of these fields that it lacks. */
static Railgun__StreamSpec *with_defaults(const Railgun__StreamSpec *spec, struct span fields)
{
    LOCAL_MESSAGE(Railgun__StreamSpec, defaults);
    (void) SCAN_UNPACK(fields, railgun__stream_spec, &defaults); /* else there are none */
    return stored_merge(defaults != NULL ? &defaults->base : NULL, &spec->base);
}

static bool is_overridden(const Railgun__StreamSpec *wanted, struct span name)
{
    return (span_is(name, "retention.ms") && wanted->has_max_age_ms) ||
           (span_is(name, "retention.bytes") && wanted->has_max_bytes) ||
           (span_is(name, "max.message.bytes") && wanted->has_record_max_bytes) ||
           (span_is(name, "cleanup.policy") && wanted->has_per_key);
}

static void inherit(const Railgun__StreamSpec *wanted, struct span brokers, struct buf *lines)
{
    LOCAL_BUF(defaults);
    LOCAL_BUF(names);
    kafka_lines_of(brokers, &defaults);
    for (const struct definition *row = TOPIC_DEFINITIONS; row->name != NULL; row++) {
        struct span value;
        if (row->of_broker != NULL && !is_overridden(wanted, span_of(row->name)) &&
            label_find(buf_span(&defaults), span_of(STR_FORMAT(128, "/%s", row->of_broker)),
                       &value)) {
            label_append(lines, "", span_of(row->name), value);
            buf_printf(&names, "%s,", row->name);
        }
    }
    if (names.size != 0) {
        label_append(lines, "", span_of(KAFKA_NOTE_INHERITED), buf_span(&names));
    }
}

Railgun__StreamSpec *topic_spec_first(const Railgun__StreamSpec *wanted, struct span topic,
                                      const Railgun__StreamSpec *brokers)
{
    LOCAL_BUF(own);
    LOCAL_BUF(room);
    LOCAL_BUF(lines);
    LOCAL_BUF(fields);
    if (!gateway_state_of(GATEWAY_STREAM, packed(wanted, &own)).has_settings) {
        inherit(wanted, packed(brokers, &room), &lines);
        kafka_notes_add(&lines, topic, 0, 0, span_of(""));
        kafka_settings_to_limits(buf_span(&lines), &fields);
        if ((kafka_policy_of(buf_span(&lines)) & 1) != 0) {
            kafka_settings_to_compaction(buf_span(&lines), 0, &fields);
        }
        kafka_settings_to_first(buf_span(&lines), span_of(""), wanted->partitions, &fields);
    }
    return with_defaults(wanted, buf_span(&fields));
}

/* Returns a copy of `spec` that has the state only in its labels. */
static Railgun__StreamSpec *with_labels(const Railgun__StreamSpec *spec,
                                        const struct gateway_state *state, enum gateway_form form)
{
    Railgun__StreamSpec *copy = stored_merge(NULL, &spec->base);
    LOCAL_BUF(labels);
    gateway_state_put_labels(state, form, &labels);
    if (copy->labels != NULL || labels.size != 0) {
        mem_free(copy->labels);
        copy->labels = mem_strdup(buf_text(&labels));
    }
    MEM_FREE(copy->gateway);
    copy->has_partitions = copy->has_belongs_to_queue = false;
    return copy;
}

Railgun__StreamSpec *topic_spec_shared(const Railgun__StreamSpec *first)
{
    struct gateway_state state =
        gateway_state_of_labels(GATEWAY_STREAM, span_or_empty(first->labels));
    Railgun__StreamSpec *shared = with_labels(first, &state, GATEWAY_AS_FIELDS);
    MEM_FREE(shared->subjects); /* no subject may match two streams */
    shared->has_restored_end = shared->has_epochs_above = false;
    return shared;
}

Railgun__StreamSpec *topic_spec_other(const Railgun__StreamSpec *first, struct span topic,
                                      uint32_t partition)
{
    LOCAL_MESSAGE(Railgun__StreamSpec, shared);
    LOCAL_BUF(room);
    LOCAL_BUF(lines);
    LOCAL_BUF(fields);
    uint64_t factor = 0;
    (void) str_to_u64(gateway_setting(GATEWAY_STREAM, packed(first, &room),
                                      KAFKA_SETTING_PREFIX KAFKA_NOTE_FACTOR),
                      &factor); /* else none was given */
    kafka_notes_add(&lines, topic, partition, (int64_t) factor, span_of(""));
    kafka_lines_to_spec(buf_span(&lines), span_of(""), &fields);
    shared = topic_spec_shared(first);
    return with_defaults(shared, buf_span(&fields));
}

Railgun__StreamSpec *topic_spec_portable(const Railgun__StreamSpec *wanted,
                                         const Railgun__StreamSpec *stored)
{
    LOCAL_BUF(new_room);
    LOCAL_BUF(old_room);
    struct gateway_state state = gateway_state_of(GATEWAY_STREAM, packed(wanted, &new_room));
    const struct gateway_state old = gateway_state_of(GATEWAY_STREAM, packed(stored, &old_room));
    gateway_state_fill(&state, &old);
    Railgun__StreamSpec *portable = with_labels(wanted, &state, GATEWAY_AS_LABELS);
    LOCAL_BUF(before);
    gateway_state_put_labels(&old, GATEWAY_AS_LABELS, &before);
    if (span_is(buf_span(&before), or_empty(portable->labels))) { /* their order may differ */
        MEM_FREE(portable->labels);
    }
    return portable;
}
