/* packed_summary: see the header. Owns nothing. Another layout needs another version, and a higher
 * level. Must never accept a size that a reader could not allocate. */
#include "common/wire/packed_summary.h"

#include "common/base/bytes.h"
#include "common/wire/pb.h"

enum {
    VERSION = 1,
    AT_VERSION = 0,
    AT_CODEC = 1,
    AT_COUNT = 2,
    AT_KEYS = 6,
    AT_KAFKA_BYTES = 10,
    AT_PLAIN_BYTES = 14,
    AT_UNSIZED_BYTES = 18,
    AT_LARGEST = 22,
    AT_SHARED_SIZE = 26,
    AT_SIZE = 30,
    AT_FIRST_MS = 34,
    AT_MIN_MS = 42,
    AT_MAX_MS = 50,
    SUMMARY_BYTES = 58,
};

static bool is_possible(const struct packed_summary *self)
{
    return self->codec >= PACKED_GZIP && self->codec <= PACKED_ZSTD && self->count != 0 &&
           self->keys <= self->count && self->count <= self->kafka_bytes &&
           self->kafka_bytes <= PACKED_PLAIN_BYTES_MAX &&
           self->plain_bytes <= PACKED_PLAIN_BYTES_MAX &&
           self->unsized_bytes <= self->plain_bytes && self->largest < self->unsized_bytes &&
           self->shared_size < self->unsized_bytes && self->size < self->unsized_bytes &&
           self->min_ms <= self->max_ms && self->max_ms <= INT64_MAX;
}

bool packed_take(struct span *rest, struct packed_summary *ret_summary)
{
    struct span after = *rest;
    struct pb_field field;
    if (!batch_is_packed(after) || pb_next(&after, &field) != 1 ||
        field.bytes.size <= SUMMARY_BYTES || field.bytes.data[AT_VERSION] != VERSION) {
        return false;
    }
    const uint8_t *at = field.bytes.data;
    const struct packed_summary summary = {
        .codec = at[AT_CODEC],
        .count = bytes_get_u32(at + AT_COUNT),
        .keys = bytes_get_u32(at + AT_KEYS),
        .kafka_bytes = bytes_get_u32(at + AT_KAFKA_BYTES),
        .plain_bytes = bytes_get_u32(at + AT_PLAIN_BYTES),
        .unsized_bytes = bytes_get_u32(at + AT_UNSIZED_BYTES),
        .largest = bytes_get_u32(at + AT_LARGEST),
        .shared_size = bytes_get_u32(at + AT_SHARED_SIZE),
        .size = bytes_get_u32(at + AT_SIZE),
        .first_ms = (int64_t) bytes_get_u64(at + AT_FIRST_MS),
        .min_ms = bytes_get_u64(at + AT_MIN_MS),
        .max_ms = bytes_get_u64(at + AT_MAX_MS),
        .records = span_after(field.bytes, SUMMARY_BYTES),
    };
    if (!is_possible(&summary)) {
        return false;
    }
    *ret_summary = summary;
    *rest = after;
    return true;
}

bool packed_read(struct span batch, struct packed_summary *ret_summary)
{
    return packed_take(&batch, ret_summary) && batch.size == 0;
}

void packed_append(struct buf *out, const struct packed_summary *summary)
{
    size_t size = SUMMARY_BYTES + summary->records.size;
    uint8_t *begin = buf_reserve(out, 1 + PB_VARINT_SIZE_MAX + size);
    uint8_t *at = pb_put_varint(begin + 1, size);
    begin[0] = PACKED_TAG;
    at[AT_VERSION] = VERSION;
    at[AT_CODEC] = (uint8_t) summary->codec;
    bytes_put_u32(at + AT_COUNT, summary->count);
    bytes_put_u32(at + AT_KEYS, summary->keys);
    bytes_put_u32(at + AT_KAFKA_BYTES, summary->kafka_bytes);
    bytes_put_u32(at + AT_PLAIN_BYTES, summary->plain_bytes);
    bytes_put_u32(at + AT_UNSIZED_BYTES, summary->unsized_bytes);
    bytes_put_u32(at + AT_LARGEST, summary->largest);
    bytes_put_u32(at + AT_SHARED_SIZE, summary->shared_size);
    bytes_put_u32(at + AT_SIZE, summary->size);
    bytes_put_u64(at + AT_FIRST_MS, (uint64_t) summary->first_ms);
    bytes_put_u64(at + AT_MIN_MS, summary->min_ms);
    bytes_put_u64(at + AT_MAX_MS, summary->max_ms);
    buf_advance(out, (size_t) (at - begin) + SUMMARY_BYTES);
    buf_append(out, summary->records);
}

uint64_t batch_plain_bytes(struct span batch)
{
    struct packed_summary summary;
    return batch_is_packed(batch) && packed_read(batch, &summary) ? summary.plain_bytes
                                                                  : batch.size;
}
