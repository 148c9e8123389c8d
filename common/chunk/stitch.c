/* stitch: see the header. Until stitch_finish, a head has the size of its blocks at AT_DATA. Must never
 * make an index whose offsets or times fall. */
#include "common/chunk/stitch.h"

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/chunk/private.h"

static bool continues(const struct stitch *self, const struct chunk *chunk, bool is_for_gets)
{
    const uint8_t *head = self->heads.data + self->last;
    uint32_t blocks = bytes_get_u32(head + AT_BLOCKS);
    uint32_t bytes = bytes_get_u32(head + AT_DATA);
    INVARIANT(memcmp(head + AT_STREAM, chunk->stream.bytes, sizeof(chunk->stream.bytes)) == 0);
    bool is_full = bytes >= FULL_BYTES || (is_for_gets && blocks + 2 > GET_BLOCKS);
    return !is_full && blocks + chunk->blocks <= CHUNK_BLOCKS_MAX &&
           bytes + chunk->bytes <= CHUNK_BYTES_MAX && chunk->first >= self->next &&
           (chunk->has_blanks || chunk->first_ts_us >= bytes_get_u64(head + AT_LAST_TS));
}

static void extend(struct stitch *self, const struct chunk *chunk)
{
    size_t at = self->heads.size;
    buf_append(&self->heads, span_make(chunk->head.data + CHUNK_HEADER_BYTES,
                                       chunk->head.size - CHUNK_HEADER_BYTES));
    uint8_t *head = self->heads.data + self->last;
    uint64_t ts_us = bytes_get_u64(head + AT_LAST_TS);
    for (; at < self->heads.size; at += ENTRY_SIZE) { /* the time of a blank may be too low */
        uint8_t *time = self->heads.data + at + ENTRY_TS;
        bytes_put_u64(time, max_u64(bytes_get_u64(time), ts_us));
    }
    chunk_add_features(head, chunk_features(chunk->head.data));
    bytes_put_u32(head + AT_DATA, bytes_get_u32(head + AT_DATA) + chunk->bytes);
    bytes_put_u32(head + AT_BLOCKS, bytes_get_u32(head + AT_BLOCKS) + chunk->blocks);
    bytes_put_u64(head + AT_LAST_TS, max_u64(ts_us, chunk->last_ts_us));
    bytes_put_u64(head + AT_SUM_SIZE, bytes_get_u64(head + AT_SUM_SIZE) + chunk->sum.size);
    bytes_put_u64(head + AT_SUM_RECORDS, bytes_get_u64(head + AT_SUM_RECORDS) + chunk->sum.records);
}

int stitch_add(struct stitch *self, struct span *chunks, const struct chunk_options *continued,
               struct span *ret_blocks)
{
    struct chunk chunk = {0};
    int error = chunk_open(&chunk, *chunks, NULL);
    if (error != 0) {
        return error;
    }
    size_t size = (size_t) chunk.data + chunk.bytes;
    INVARIANT(size <= chunks->size);
    if (continued != NULL && continues(self, &chunk, continued->is_for_gets)) {
        extend(self, &chunk);
    } else {
        self->last = self->heads.size;
        buf_append(&self->heads, buf_span(&chunk.head));
        bytes_put_u32(self->heads.data + self->last + AT_DATA, chunk.bytes);
    }
    self->next = chunk.last + 1;
    *ret_blocks = span_make(chunks->data + chunk.data, chunk.bytes);
    *chunks = span_make(chunks->data + size, chunks->size - size);
    chunk_close(&chunk);
    return 0;
}

void stitch_finish(struct stitch *self)
{
    size_t data = self->heads.size;
    for (size_t at = 0, size = 0; at < self->heads.size; at += size) {
        uint8_t *head = self->heads.data + at;
        uint32_t bytes = bytes_get_u32(head + AT_DATA);
        INVARIANT(chunk_head_bytes(span_make(head, self->heads.size - at), &size) == 0);
        chunk_put_position(head, size, data - at);
        data += bytes;
    }
}
