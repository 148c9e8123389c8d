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

Railgun__StreamSpec *topic_spec_in_fields(const Railgun__StreamSpec *spec)
{
    LOCAL_SECRET(bytes);
    LOCAL_SECRET(room);
    Railgun__StreamSpec *copy = NULL;
    struct span fields = gateway_spec_in_fields(GATEWAY_STREAM, packed(spec, &bytes), &room);
    return SCAN_UNPACK(fields, railgun__stream_spec, &copy) == 0 ? copy
                                                                 : stored_merge(NULL, &spec->base);
}

Railgun__StreamSpec *topic_spec_shared(const Railgun__StreamSpec *first)
{
    Railgun__StreamSpec *shared = topic_spec_in_fields(first);
    MEM_FREE(shared->gateway);
    shared->has_partitions = shared->has_belongs_to_queue = false;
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
