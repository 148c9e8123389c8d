/* deadletter_record: the format of records in a dead-letter stream. Owns nothing. */
#include "logd/consumers/dead_move.h"

#include <inttypes.h>

#include "common/base/bytes.h"
#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/batch.h"
#include "common/wire/log.pb-c.h"
#include "logd/group/dead.h"
#include "logd/ids/key.h"

enum { ID_GROUP_MAX = 48, ID_MAX = 128, USUAL_HEADERS_BYTES = 512 };

#define KAFKA_PREFIX "__dlq.errors."

static const char PREFIX[] = "rg-dlq-";

const char *deadletter_reason(uint32_t reason)
{
    switch ((int) reason) {
    case RAILGUN__DEAD__REASON__MAX_FAILED:
        return "MAX_FAILED";
    case RAILGUN__DEAD__REASON__DISTANCE:
        return "DISTANCE";
    case RAILGUN__DEAD__REASON__MAX_AGE:
        return "MAX_AGE";
    case RAILGUN__DEAD__REASON__REJECTED:
        return "REJECTED";
    case RAILGUN__DEAD__REASON__MAX_READY:
        return "MAX_READY";
    default:
        return "NONE";
    }
}

void deadletter_id(const struct deadletter_origin *origin, uint64_t offset, uint32_t round,
                   struct buf *out)
{
    buf_set(out, origin->stream_id);
    buf_append_byte(out, '/');
    if (origin->group.size <= ID_GROUP_MAX) {
        buf_append(out, origin->group);
    } else { /* a long name: its beginning and a hash */
        buf_append(out, span_make(origin->group.data, ID_GROUP_MAX - 17));
        buf_printf(out, "~%016" PRIx64, ids_payload_hash(origin->group));
    }
    buf_append_byte(out, '/');
    json_unsigned(out, offset);
    if (round != 0) {
        buf_printf(out, "/%" PRIu32, round);
    }
    INVARIANT(out->size <= ID_MAX);
}

static bool is_ours(struct span name)
{
    return name.size >= sizeof PREFIX - 1 && memcmp(name.data, PREFIX, sizeof PREFIX - 1) == 0;
}

static void put_text(struct buf *headers, const char *name, struct span value)
{
    if (value.size > 0) {
        batch_header_append(headers, span_of(name), value);
    }
}

static void put_number(struct buf *headers, const char *name, uint64_t value)
{
    LOCAL_BUF(digits);
    json_unsigned(&digits, value); /* several times as fast as printf */
    batch_header_append(headers, span_of(name), buf_span(&digits));
}

static void put_for_kafka(struct buf *headers, const struct deadletter_origin *origin,
                          const struct dead_letters *letters, uint64_t offset)
{
    LOCAL_BUF(group);
    struct span topic;
    int64_t partition = kafka_partition_in(origin->stream, origin->stream_spec, &topic);
    kafka_group_name(&group, origin->group, origin->group_spec);
    put_text(headers, KAFKA_PREFIX "topic", topic);
    put_number(headers, KAFKA_PREFIX "partition", (uint64_t) partition);
    put_number(headers, KAFKA_PREFIX "offset", offset - 1);
    put_text(headers, KAFKA_PREFIX "group", buf_span(&group));
    put_number(headers, KAFKA_PREFIX "delivery.count", letters->attempts);
    put_text(headers, KAFKA_PREFIX "message", span_of(deadletter_reason(letters->reason)));
}

/* Find the value of a header. Returns false if the record does not have it. */
static bool find_header(struct span raw, const char *wanted, struct span *ret_value)
{
    struct span name;
    struct span value;
    while (batch_header_next(&raw, &name, &value) == 1) {
        if (span_is(name, wanted)) {
            *ret_value = value;
            return true;
        }
    }
    return false;
}

static uint64_t find_number(struct span raw, const char *wanted)
{
    struct span value;
    uint64_t number;
    return find_header(raw, wanted, &value) && str_to_u64(value, &number) == 0 ? number : 0;
}

void deadletter_append(const struct deadletter_origin *origin, const struct dead_letters *letters,
                       uint64_t offset, uint64_t ts_us, struct span record, struct buf *batch)
{
    struct batch_record read;
    LOCAL_BUF(headers);
    LOCAL_BUF(id);
    int more = batch_next(&record, &read);
    INVARIANT(more == 1); /* the record was checked when it was stored */
    (void) buf_reserve(&headers, USUAL_HEADERS_BYTES); /* growing would copy them */
    struct span rest = read.raw;
    struct span name;
    struct span value;
    while (batch_header_next(&rest, &name, &value) == 1) {
        if (!is_ours(name) &&
            !(origin->has_kafka_headers && span_begins_with(name, span_of(KAFKA_PREFIX)))) {
            batch_header_append(&headers, name, value);
        }
    }
    put_text(&headers, "rg-dlq-stream", origin->stream);
    put_text(&headers, "rg-dlq-group", origin->group);
    put_number(&headers, "rg-dlq-offset", offset);
    put_number(&headers, "rg-dlq-ts", ts_us);
    put_text(&headers, "rg-dlq-reason", span_of(deadletter_reason(letters->reason)));
    put_number(&headers, "rg-dlq-failed", letters->failed);
    put_number(&headers, "rg-dlq-attempts", letters->attempts);
    put_text(&headers, "rg-dlq-last-error", span_or_empty(letters->error));
    put_text(&headers, "rg-dlq-consumer", span_or_empty(letters->consumer));
    put_text(&headers, "rg-dlq-note", origin->note);
    if (origin->has_kafka_headers) {
        put_for_kafka(&headers, origin, letters, offset);
    }
    read.replaces = read.has_ttl_ms = false; /* these are about the table that it comes from */
    batch_extras_append(&headers, &read);
    deadletter_id(origin, offset, letters->round, &id);
    batch_append(batch, read.payload, buf_span(&id), read.key, buf_span(&headers));
}

/* The ID of a copy begins with the ID of its stream. */
static bool is_from_earlier_stream(const struct deadletter_origin *origin, struct span id)
{
    struct uuid stream;
    return origin->key_seed != 0 && uuid_parse(str_take(&id, '/'), &stream) == 0 &&
           bytes_get_u64(stream.bytes + 8) == origin->key_seed;
}

bool deadletter_is_copy(const struct deadletter_origin *origin, uint64_t offset, struct span record,
                        uint64_t *ret_ts_us)
{
    struct batch_record read;
    struct span stream;
    struct span group;
    if (batch_next(&record, &read) != 1 || !find_header(read.raw, "rg-dlq-stream", &stream) ||
        !find_header(read.raw, "rg-dlq-group", &group) || !span_equal(group, origin->group) ||
        find_number(read.raw, "rg-dlq-offset") != offset) {
        return false;
    }
    /* The stream may have been undeleted or restored under a new name. */
    if (!span_equal(stream, origin->stream) && !span_begins_with(read.id, origin->stream_id) &&
        !is_from_earlier_stream(origin, read.id)) {
        return false;
    }
    *ret_ts_us = find_number(read.raw, "rg-dlq-ts");
    return true;
}
