/* es_write: writes frames of ephemeral messages. Owns nothing. Absent and zero fields are left
 * out. */
#include <string.h>

#include "common/base/bytes.h"

#include "common/wire/batch.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

static inline uint8_t *part_put(uint8_t *at, uint8_t tag, struct span part)
{
    if (part.size == 0) {
        return at;
    }
    *at++ = tag;
    at = pb_put_varint(at, part.size);
    memcpy(at, part.data, part.size);
    return at + part.size;
}

void es_append(struct buf *out, struct span topic, struct span payload, struct span key,
               struct span headers, struct span reply_to)
{
    size_t size = es_append_raw_size(topic, payload, key, headers, reply_to);
    uint8_t *start = buf_reserve(out, 1 + PB_VARINT_SIZE_MAX + size);
    start[0] = PB_TAG(ES_PUBLISH__MESSAGES, PB_BYTES);
    uint8_t *at = pb_put_varint(start + 1, size);
    at = part_put(at, PB_TAG(ES_MESSAGE__TOPIC, PB_BYTES), topic);
    at = part_put(at, PB_TAG(ES_MESSAGE__PAYLOAD, PB_BYTES), payload);
    at = part_put(at, PB_TAG(ES_MESSAGE__KEY, PB_BYTES), key);
    if (headers.size != 0) {
        at = mempcpy(at, headers.data, headers.size);
    }
    at = part_put(at, PB_TAG(ES_MESSAGE__REPLY_TO, PB_BYTES), reply_to);
    buf_advance(out, (size_t) (at - start));
}

void es_header_append(struct buf *headers, struct span name, struct span value)
{
    /* Record and EsMessage use the same field number for headers */
    batch_header_append(headers, name, value);
}

/* The fields of a block before its messages take at most this many bytes, plus the ids. */
enum { BLOCK_HEAD_BYTES_MAX = 64 };

static uint8_t *block_head_put(uint8_t *at, const uint64_t *ids, uint32_t id_count,
                               const struct es_block_view *block)
{
    if (id_count != 0) {
        at = pb_put_varint(pb_put_tag(at, ES_BLOCK__IDS, PB_BYTES), (uint64_t) id_count * 8);
        for (uint32_t i = 0; i < id_count; i++, at += 8) {
            bytes_put_u64(at, ids[i]);
        }
    }
    if (block->count != 0) {
        at = pb_put_varint(pb_put_tag(at, ES_BLOCK__COUNT, PB_VARINT), block->count);
    }
    if (block->is_group) {
        at = pb_put_varint(pb_put_tag(at, ES_BLOCK__IS_GROUP, PB_VARINT), 1);
    }
    if (block->request != 0) {
        at = pb_put_tag(at, ES_BLOCK__REQUEST, PB_FIXED64);
        bytes_put_u64(at, block->request);
        at += 8;
    }
    if (block->timeout_ms != 0) {
        at = pb_put_varint(pb_put_tag(at, ES_BLOCK__TIMEOUT_MS, PB_VARINT), block->timeout_ms);
    }
    if (block->detours != 0) {
        at = pb_put_varint(pb_put_tag(at, ES_BLOCK__DETOURS, PB_VARINT), block->detours);
    }
    return pb_put_varint(pb_put_tag(at, ES_BLOCK__MESSAGES, PB_BYTES), block->messages.size);
}

void es_block_append(struct buf *out, const uint64_t *ids, uint32_t id_count,
                     const struct es_block_view *block)
{
    size_t head = 1 + pb_varint_size(block->messages.size);
    head += id_count != 0 ? 1 + pb_varint_size((uint64_t) id_count * 8) + (size_t) id_count * 8 : 0;
    head += block->count != 0 ? 1 + pb_varint_size(block->count) : 0;
    head += block->is_group ? 2 : 0;
    head += block->request != 0 ? 1 + 8 : 0;
    head += block->detours != 0 ? 1 + pb_varint_size(block->detours) : 0;
    head += block->timeout_ms != 0 ? 1 + pb_varint_size(block->timeout_ms) : 0;

    uint8_t *start = buf_reserve(out, BLOCK_HEAD_BYTES_MAX + head + block->messages.size);
    uint8_t *at =
        pb_put_varint(pb_put_tag(start, ES_FORWARD__BLOCKS, PB_BYTES), head + block->messages.size);
    at = block_head_put(at, ids, id_count, block);
    if (block->messages.size != 0) {
        memcpy(at, block->messages.data, block->messages.size);
        at += block->messages.size;
    }
    buf_advance(out, (size_t) (at - start));
}
