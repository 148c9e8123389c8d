/* kafka_topic: see the header. Must not let limits remove the records of a topic that is only
 * compacted. */
#include "common/gateways/kafka_topic.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS };

static const struct limit {
    const char *name;
    uint32_t field;
    uint64_t most; /* a higher value is no limit */
} LIMITS[] = {
    {"retention.ms", STREAM_SPEC__MAX_AGE_MS, UINT64_C(100) * 365 * 24 * 3600 * 1000},
    {"retention.bytes", STREAM_SPEC__MAX_BYTES, UINT64_C(1) << 50},
    {"max.message.bytes", STREAM_SPEC__RECORD_MAX_BYTES, 64 << 20},
};
enum { LIMIT_COUNT = sizeof(LIMITS) / sizeof(LIMITS[0]) };

struct span kafka_partition_name(struct span topic, int64_t partition, char room[NAME_SIZE_MAX])
{
    char end[32];
    if (partition == 0) {
        return topic;
    }
    size_t size = (size_t) snprintf(end, sizeof(end), "._p%" PRId64, partition);
    if (topic.size == 0 || topic.size + size > NAME_SIZE_MAX) {
        return span_of("");
    }
    memcpy(room, topic.data, topic.size);
    memcpy(room + topic.size, end, size);
    return span_make(room, topic.size + size);
}

int64_t kafka_partition_of(struct span stream, struct span *ret_topic)
{
    const uint8_t *dot = stream.size != 0 ? memrchr(stream.data, '.', stream.size) : NULL;
    size_t size = dot != NULL ? (size_t) (dot - stream.data) : 0;
    struct span end = span_make(dot, dot != NULL ? stream.size - size : 0);
    uint64_t partition = 0;
    *ret_topic = stream;
    if (end.size < 4 || !span_begins_with(end, span_of("._p")) || end.data[3] == '0' ||
        str_to_u64(span_after(end, 3), &partition) != 0 || partition >= KAFKA_PARTITIONS_MAX) {
        return 0;
    }
    *ret_topic = span_make(stream.data, size);
    return (int64_t) partition;
}

const char *kafka_topic_problem(struct span topic)
{
    struct span first;
    return kafka_partition_of(topic, &first) != 0 ? "this is the name of a partition"
                                                  : name_check(topic);
}

bool kafka_is_internal(struct span topic)
{
    return span_is(topic, "__consumer_offsets") || span_is(topic, "__transaction_state");
}

static const struct limit *limit_named(struct span name)
{
    for (size_t i = 0; i < LIMIT_COUNT; i++) {
        if (span_is(name, LIMITS[i].name)) {
            return &LIMITS[i];
        }
    }
    return NULL;
}

bool kafka_is_limit(struct span name)
{
    return limit_named(name) != NULL;
}

unsigned kafka_policy_bits(struct span list)
{
    unsigned bits = 0;
    while (list.size != 0) {
        struct span word = str_trim(str_take(&list, ','));
        unsigned other = span_is(word, "delete") ? 2 : 4;
        bits |= span_is(word, "compact") ? 1 : other;
    }
    return bits;
}

unsigned kafka_policy_of(struct span settings)
{
    struct span list;
    return label_find(settings, span_of("cleanup.policy"), &list) ? kafka_policy_bits(list) : 2;
}

/* The value of the stream's field; 0: no limit. */
static uint64_t limit_value(struct span settings, const struct limit *limit)
{
    struct span text;
    uint64_t value = 0;
    bool applies =
        limit->field == STREAM_SPEC__RECORD_MAX_BYTES || (kafka_policy_of(settings) & 2) != 0;
    return applies && label_find(settings, span_of(limit->name), &text) &&
                   str_to_u64(text, &value) == 0 && value <= limit->most
               ? max_u64(value, 1)
               : 0;
}

void kafka_settings_of(struct span stream_spec, struct buf *out)
{
    const struct span prefix = span_of(KAFKA_SETTING_PREFIX);
    struct stream_spec_view spec = stream_spec_view(stream_spec);
    const uint64_t values[LIMIT_COUNT] = {spec.max_age_ms, spec.max_bytes, spec.record_max_bytes};
    struct span lines = gateway_state_of(GATEWAY_STREAM, stream_spec).settings;
    for (struct span name, value; label_next(&lines, &name, &value);) {
        if (span_begins_with(name, prefix)) {
            label_append(out, "", span_after(name, prefix.size), value);
        }
    }
    for (size_t i = 0; i < LIMIT_COUNT; i++) {
        uint64_t value = values[i]; /* in the order of LIMITS */
        if (value != 0) {
            label_replace(out, span_of(LIMITS[i].name), NULL);
            buf_printf(out, "%s=%" PRIu64 "\n", LIMITS[i].name, value);
        }
    }
}

void kafka_settings_to_limits(struct span settings, struct buf *spec)
{
    for (size_t i = 0; i < LIMIT_COUNT; i++) {
        pb_append_varint(spec, LIMITS[i].field, limit_value(settings, &LIMITS[i]));
    }
}

static uint64_t time_named(struct span settings, const char *name, uint64_t default_ms)
{
    struct span text;
    uint64_t ms = 0;
    bool is_set = label_find(settings, span_of(name), &text) && str_to_u64(text, &ms) == 0;
    return is_set ? min_u64(ms, LIMITS[0].most) : default_ms;
}

void kafka_settings_to_compaction(struct span settings, uint64_t per_key, struct buf *spec)
{
    uint64_t after_ms = min_u64(min_u64(time_named(settings, "segment.ms", HOUR_MS), HOUR_MS),
                                time_named(settings, "max.compaction.lag.ms", HOUR_MS));
    VIEW_WRITE(
        spec, stream_spec, WITH(per_key, max_u64(per_key, 1)),
        WITH(compact_after_ms, max_u64(after_ms, time_named(settings, "min.compaction.lag.ms", 0))),
        WITH(tombstone_ms, max_u64(time_named(settings, "delete.retention.ms", DAY_MS), 1)));
}

void kafka_settings_to_first(struct span settings, struct span old_spec, int64_t count,
                             struct buf *spec)
{
    LOCAL_BUF(lines);
    for (struct span rest = settings, name, value; label_next(&rest, &name, &value);) {
        const struct limit *limit = limit_named(name);
        if (limit == NULL || limit_value(settings, limit) == 0) {
            label_append(&lines, KAFKA_SETTING_PREFIX, name, value);
        }
    }
    VIEW_WRITE(spec, stream_spec, WITH(partitions, count > 1 ? (uint32_t) count : 0));
    gateway_settings_replace(GATEWAY_STREAM, old_spec, KAFKA_SETTING_PREFIX, buf_span(&lines),
                             spec);
}
