/* kafka_topic: see the header. Must not let limits remove the records of a topic that is only
 * compacted. */
#include "common/gateways/kafka_topic.h"

#include <inttypes.h>
#include <stdio.h>

#include <openssl/sha.h>

#include "common/base/hex.h"
#include "common/base/invariant.h"
#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS, SEGMENT_BYTES = 1 << 30 };

static const struct limit {
    const char *name;
    uint32_t field;
    uint64_t most; /* that the field can hold */
} LIMITS[] = {
    {"retention.ms", STREAM_SPEC__MAX_AGE_MS, UINT64_C(100) * 365 * 24 * 3600 * 1000},
    {"retention.bytes", STREAM_SPEC__MAX_BYTES, UINT64_C(1) << 50},
    {"max.message.bytes", STREAM_SPEC__RECORD_MAX_BYTES, 64 << 20},
};
enum { LIMIT_COUNT = sizeof(LIMITS) / sizeof(LIMITS[0]) };

/* --- names --- */

bool kafka_is_mapped(struct span topic, int64_t partition)
{
    struct span first;
    size_t words = 1;
    for (size_t i = 0; partition != 0 && i < topic.size; i++) {
        words += topic.data[i] == '.';
    }
    size_t end = partition == 0
                     ? 0
                     : strlen("._p1") + (partition > 9) + (partition > 99) + (partition > 999);
    return name_check(topic) != NULL || kafka_partition_of(topic, &first) != 0 ||
           words == NAME_WORDS_MAX || topic.size + end > NAME_SIZE_MAX ||
           span_begins_with(topic, span_of(MIRROR_PREFIX)) ||
           (partition != 0 && span_is(topic, "_mirror"));
}

/* The first words stay, so that access rules such as "orders.#" cover the topic. Returns the size.
 * Stored names depend on this function: it must never change. */
static size_t map_name(struct span topic, char room[NAME_SIZE_MAX])
{
    enum { KEPT_BYTES = 200, HASH_BYTES = 12 };
    uint8_t hash[SHA256_DIGEST_LENGTH];
    LOCAL_BUF(name);
    struct span rest = span_make(topic.data, min_u64(topic.size, KEPT_BYTES));
    if (span_begins_with(topic, span_of("_sys")) || span_begins_with(topic, span_of("_mirror"))) {
        buf_append_byte(&name, '_');
    }
    for (int words = 0; words < NAME_WORDS_MAX - 2 && rest.size != 0; words++) {
        struct span word = str_take(&rest, '.');
        buf_append(&name, word.size != 0 ? word : span_of("_"));
        buf_append_byte(&name, '.');
    }
    buf_append_text(&name, "_t");
    (void) SHA256(topic.data, topic.size, hash); /* returns `hash` */
    hex_append(&name, span_make(hash, HASH_BYTES));
    size_t size = name.size;
    INVARIANT(size <= KAFKA_NAME_SIZE_MAX);
    memcpy(room, name.data, size);
    return size;
}

struct span kafka_partition_name(struct span topic, int64_t partition, char room[NAME_SIZE_MAX])
{
    char end[32] = "";
    size_t size = topic.size;
    if (kafka_is_mapped(topic, partition)) {
        size = map_name(topic, room);
    } else if (partition == 0) {
        return topic;
    } else {
        memcpy(room, topic.data, size);
    }
    size_t more =
        partition == 0 ? 0 : (size_t) snprintf(end, sizeof(end), "._p%" PRId64, partition);
    if (size + more > NAME_SIZE_MAX) { /* no topic has such a partition */
        return span_of("");
    }
    memcpy(room + size, end, more);
    return span_make(room, size + more);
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

int64_t kafka_partition_in(struct span stream, struct span spec, struct span *ret_topic)
{
    int64_t partition = kafka_partition_of(stream, ret_topic);
    if (memmem(stream.data, stream.size, "._t", strlen("._t")) != NULL) {
        char room[NAME_SIZE_MAX];
        struct span noted =
            gateway_setting(GATEWAY_STREAM, spec, KAFKA_SETTING_PREFIX KAFKA_NOTE_NAME);
        /* The stream may have been restored under another name. */
        if (kafka_topic_problem(noted) == NULL &&
            span_equal(kafka_partition_name(noted, partition, room), stream)) {
            *ret_topic = noted;
        }
    }
    return partition;
}

const char *kafka_topic_problem(struct span topic)
{
    for (size_t i = 0; i < topic.size; i++) {
        if (topic.data[i] != '.' && !name_byte_is_allowed(topic.data[i])) {
            return "character not allowed: use letters, digits, '_', '-' and '.'";
        }
    }
    if (topic.size == 0 || span_is(topic, ".") || span_is(topic, "..")) {
        return "a name cannot be empty, '.' or '..'";
    }
    return topic.size > NAME_SIZE_MAX ? "the name is too long" : NULL;
}

bool kafka_is_internal(struct span topic)
{
    return span_is(topic, "__consumer_offsets") || span_is(topic, "__transaction_state");
}

/* --- settings --- */

static const struct limit *limit_named(struct span name)
{
    for (size_t i = 0; i < LIMIT_COUNT; i++) {
        if (span_is(name, LIMITS[i].name)) {
            return &LIMITS[i];
        }
    }
    return NULL;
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

static uint64_t time_named(struct span settings, const char *name, uint64_t default_ms)
{
    struct span text;
    uint64_t ms = 0;
    bool is_set = label_find(settings, span_of(name), &text) && str_to_u64(text, &ms) == 0;
    return is_set ? min_u64(ms, LIMITS[0].most) : default_ms;
}

static uint64_t segment_or(struct span text, uint64_t fallback)
{
    uint64_t bytes = 0;
    return str_to_u64(text, &bytes) == 0 ? min_u64(bytes, INT32_MAX) : fallback;
}

static uint64_t segment_of(struct span settings)
{
    return segment_or(label_of(settings, "segment.bytes"), SEGMENT_BYTES);
}

void kafka_segment_note(struct span settings, struct buf *lines)
{
    struct span bytes;
    buf_printf(lines, KAFKA_NOTE_SEGMENT "=%" PRIu64 "\n", segment_of(settings));
    if ((kafka_policy_of(settings) & 1) != 0) {
        uint64_t open_ms = min_u64(time_named(settings, "segment.ms", UINT64_C(7) * DAY_MS),
                                   time_named(settings, "max.compaction.lag.ms", UINT64_MAX));
        buf_printf(lines, KAFKA_NOTE_DIRTY "=%" PRIu64 "\n",
                   open_ms + time_named(settings, "min.compaction.lag.ms", 0));
    }
    if (label_find(settings, span_of("retention.bytes"), &bytes)) {
        label_append(lines, "", span_of(KAFKA_NOTE_BYTES), bytes);
    }
}

uint64_t kafka_segment_bytes(struct span stream_spec)
{
    return segment_or(
        gateway_setting(GATEWAY_STREAM, stream_spec, KAFKA_SETTING_PREFIX KAFKA_NOTE_SEGMENT), 0);
}

/* The value of the stream's field; 0: no limit. */
static uint64_t limit_value(struct span settings, const struct limit *limit)
{
    struct span text;
    uint64_t value = 0;
    if (!label_find(settings, span_of(limit->name), &text) || str_to_u64(text, &value) != 0) {
        return 0;
    }
    if (limit->field == STREAM_SPEC__RECORD_MAX_BYTES) {
        return min_u64(max_u64(value, 1), limit->most);
    }
    /* Kafka removes a segment only if retention.bytes are left without it. */
    if (limit->field == STREAM_SPEC__MAX_BYTES && value <= limit->most &&
        span_equal(label_of(settings, KAFKA_NOTE_BYTES), text)) {
        value += segment_of(settings);
    }
    return (kafka_policy_of(settings) & 2) != 0 && value <= limit->most ? max_u64(value, 1) : 0;
}

void kafka_lines_of(struct span stream_spec, struct buf *out)
{
    const struct span prefix = span_of(KAFKA_SETTING_PREFIX);
    struct span lines = gateway_state_of(GATEWAY_STREAM, stream_spec).settings;
    for (struct span name, value; label_next(&lines, &name, &value);) {
        if (span_begins_with(name, prefix)) {
            label_append(out, "", span_after(name, prefix.size), value);
        }
    }
}

void kafka_settings_of(struct span stream_spec, struct buf *out)
{
    struct stream_spec_view spec = stream_spec_view(stream_spec);
    const uint64_t values[LIMIT_COUNT] = {spec.max_age_ms, spec.max_bytes, spec.record_max_bytes};
    kafka_lines_of(stream_spec, out);
    for (size_t i = 0; i < LIMIT_COUNT; i++) {
        uint64_t value = values[i]; /* in the order of LIMITS */
        if (value == limit_value(buf_span(out), &LIMITS[i])) {
            continue; /* the line, if any, says it as the client did */
        }
        label_replace(out, span_of(LIMITS[i].name), NULL);
        if (value != 0) {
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
        uint64_t number = 0;
        if (limit == NULL || str_to_u64(value, &number) != 0 || number == 0 ||
            limit_value(settings, limit) != number) {
            label_append(&lines, "", name, value);
        }
    }
    VIEW_WRITE(spec, stream_spec, WITH(partitions, count > 1 ? (uint32_t) count : 0));
    kafka_lines_to_spec(buf_span(&lines), old_spec, spec);
}

void kafka_notes_add(struct buf *lines, struct span topic, int64_t partition, int64_t factor,
                     struct span brokers)
{
    struct span number = span_of(STR_FORMAT(24, "%" PRId64, factor));
    label_replace(lines, span_of(KAFKA_NOTE_NAME),
                  kafka_is_mapped(topic, partition) ? &topic : NULL);
    label_replace(lines, span_of(KAFKA_NOTE_FACTOR), factor > 0 ? &number : NULL);
    label_replace(lines, span_of(KAFKA_NOTE_BROKERS), brokers.size != 0 ? &brokers : NULL);
}

void kafka_lines_to_spec(struct span lines, struct span old_spec, struct buf *spec)
{
    LOCAL_BUF(stored);
    for (struct span name, value; label_next(&lines, &name, &value);) {
        label_append(&stored, KAFKA_SETTING_PREFIX, name, value);
    }
    gateway_settings_replace(GATEWAY_STREAM, old_spec, KAFKA_SETTING_PREFIX, buf_span(&stored),
                             spec);
}
