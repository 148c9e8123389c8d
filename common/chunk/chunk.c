/* chunk: see the header. Owns a copy of the head. Must never trust a size or an offset that was not
 * checked in chunk_open. */
#include "common/chunk/chunk.h"

#include <openssl/crypto.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/chunk/private.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"

int chunk_head_bytes(struct span header, size_t *ret_bytes)
{
    if (header.size < CHUNK_HEADER_BYTES || memcmp(header.data, CHUNK_MAGIC, AT_CRC) != 0 ||
        chunk_features(header.data) > (WITH_BLANKS | WITH_PACKED) ||
        header.data[AT_CODEC] != CODEC_ZSTD || header.data[AT_CIPHER] > CIPHER_AES_256_GCM) {
        return ERR_BAD_FORMAT;
    }
    uint32_t blocks = bytes_get_u32(header.data + AT_BLOCKS);
    if (blocks == 0 || blocks > CHUNK_BLOCKS_MAX) {
        return ERR_BAD_FORMAT;
    }
    *ret_bytes = CHUNK_HEADER_BYTES + (size_t) blocks * ENTRY_SIZE;
    return 0;
}

int chunk_heads_bytes(struct span header, size_t *ret_bytes)
{
    size_t first = 0;
    int error = chunk_head_bytes(header, &first);
    if (error != 0) {
        return error;
    }
    *ret_bytes = bytes_get_u32(header.data + AT_DATA);
    return *ret_bytes >= first && *ret_bytes <= CHUNK_HEADS_BYTES_MAX ? 0 : ERR_BAD_FORMAT;
}

bool chunk_may_have_blanks(struct span header)
{
    size_t size = 0;
    return chunk_head_bytes(header, &size) != 0 || (chunk_features(header.data) & WITH_BLANKS) != 0;
}

/* A CRC takes in four bytes by XOR with its state. So the last four can undo any change before. */
struct uuid chunk_disowned_id(const struct uuid *stream)
{
    struct span word = span_of("RAILDISOWNED");
    struct uuid id = {0};
    span_copy(id.bytes, word);
    bytes_put_u32(id.bytes + word.size, bytes_get_u32(stream->bytes + word.size) ^
                                            crc32c_extend(0, span_make(stream->bytes, word.size)) ^
                                            crc32c_extend(0, word));
    return id;
}

struct uuid chunk_key_id(struct span header)
{
    struct uuid id;
    INVARIANT(header.size >= CHUNK_HEADER_BYTES);
    memcpy(id.bytes, header.data + AT_KEY_ID, sizeof(id.bytes));
    return id;
}

/* Do the blocks follow each other, and have possible sizes? */
static bool index_is_valid(struct chunk *self)
{
    struct chunk_block block = {0};
    uint64_t next = 0;
    uint64_t ts_us = 0;
    uint64_t bytes = 0;
    uint32_t tag_bytes = self->is_encrypted ? TAG_BYTES : 0;
    while (chunk_block_next(self, &block)) {
        if (block.records == 0 || block.first < next || block.first > UINT64_MAX - block.records ||
            block.ts_us < ts_us || block.raw_bytes == 0 ||
            block.raw_bytes > CHUNK_BLOCK_BYTES_MAX || block.bytes <= tag_bytes ||
            block.bytes - tag_bytes > block.raw_bytes) {
            return false;
        }
        bytes += block.bytes;
        if (bytes > CHUNK_BYTES_MAX) {
            return false;
        }
        if (block.number == 1) {
            self->first = block.first;
            self->first_ts_us = block.ts_us;
        }
        next = block.first + block.records;
        ts_us = block.ts_us;
    }
    self->last = next - 1;
    self->bytes = (uint32_t) bytes;
    return ts_us <= self->last_ts_us;
}

static struct chunk_sum read_sum(const struct chunk *self)
{
    uint64_t records = bytes_get_u64(self->head.data + AT_SUM_RECORDS);
    if (records != 0) {
        return (struct chunk_sum){bytes_get_u64(self->head.data + AT_SUM_SIZE), records - 1, false};
    }
    struct chunk_sum sum = {.is_encoded = true};
    for (struct chunk_block block = {0}; chunk_block_next(self, &block);) {
        sum.size += block.raw_bytes;
        sum.records += block.records;
    }
    return sum;
}

/* Check the tag and derive the key of this chunk. */
static int authenticate(struct chunk *self, const uint8_t *stream_key)
{
    const uint8_t *head = self->head.data;
    uint8_t nothing = 0;
    chunk_derive_key(stream_key, head + AT_SALT, self->key);
    return chunk_decrypt(self->key, 0, span_make(head + AT_VERSION, self->head.size - AT_VERSION),
                         span_make(&nothing, 0), head + AT_TAG, &nothing);
}

int chunk_open(struct chunk *self, struct span heads, const uint8_t *key)
{
    size_t size = 0;
    int error = chunk_head_bytes(heads, &size);
    if (error != 0) {
        return error;
    }
    struct span head = span_make(heads.data, size);
    if (heads.size < size ||
        crc32c_extend(0, span_make(head.data + AT_DATA, size - AT_DATA)) !=
            bytes_get_u32(head.data + AT_CRC) ||
        head.data[AT_CIPHER] != (key != NULL ? CIPHER_AES_256_GCM : CIPHER_NONE)) {
        return ERR_CORRUPT;
    }
    *self = (struct chunk){.data = bytes_get_u32(head.data + AT_DATA),
                           .blocks = bytes_get_u32(head.data + AT_BLOCKS),
                           .last_ts_us = bytes_get_u64(head.data + AT_LAST_TS),
                           .key_id = chunk_key_id(head),
                           .has_blanks = (chunk_features(head.data) & WITH_BLANKS) != 0,
                           .has_packed = (chunk_features(head.data) & WITH_PACKED) != 0,
                           .is_encrypted = key != NULL};
    memcpy(self->stream.bytes, head.data + AT_STREAM, sizeof(self->stream.bytes));
    if (self->data < size || self->data > UINT32_MAX - CHUNK_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    if (buf_try_reserve(&self->head, size) == NULL) {
        return ERR_NO_MEMORY;
    }
    buf_append(&self->head, head);
    self->sum = read_sum(self);
    error = key != NULL ? authenticate(self, key) : 0;
    if (error == 0 && !index_is_valid(self)) {
        error = ERR_CORRUPT;
    }
    if (error != 0) {
        chunk_close(self);
    }
    return error;
}

void chunk_close(struct chunk *self)
{
    buf_release(&self->head);
    OPENSSL_cleanse(self->key, sizeof(self->key));
    *self = (struct chunk){0};
}

bool chunk_block_next(const struct chunk *self, struct chunk_block *block)
{
    if (block->number >= self->blocks) {
        return false;
    }
    const uint8_t *entry =
        self->head.data + CHUNK_HEADER_BYTES + (size_t) block->number * ENTRY_SIZE;
    uint32_t position = block->number == 0 ? self->data : block->position + block->bytes;
    *block = (struct chunk_block){.number = block->number + 1,
                                  .records = bytes_get_u32(entry + ENTRY_RECORDS),
                                  .first = bytes_get_u64(entry + ENTRY_FIRST),
                                  .ts_us = bytes_get_u64(entry + ENTRY_TS),
                                  .position = position,
                                  .bytes = bytes_get_u32(entry + ENTRY_BYTES),
                                  .raw_bytes = bytes_get_u32(entry + ENTRY_RAW_BYTES),
                                  .crc = bytes_get_u32(entry + ENTRY_CRC)};
    return true;
}

bool chunk_find_offset(const struct chunk *self, uint64_t offset, struct chunk_block *ret_block)
{
    *ret_block = (struct chunk_block){0};
    while (chunk_block_next(self, ret_block)) {
        if (offset < ret_block->first + ret_block->records) {
            return true;
        }
    }
    return false;
}

bool chunk_find_time(const struct chunk *self, uint64_t ts_us, struct chunk_block *ret_block)
{
    struct chunk_block block = {0};
    if (ts_us > self->last_ts_us) {
        return false;
    }
    while (chunk_block_next(self, &block) && (block.number == 1 || block.ts_us < ts_us)) {
        *ret_block = block;
    }
    return true;
}

int chunk_read_stored(const struct chunk *self, const struct chunk_block *block, struct span stored,
                      struct buf *content, struct chunk_records *ret_records)
{
    if (stored.size != block->bytes || crc32c_extend(0, stored) != block->crc) {
        return ERR_CORRUPT;
    }
    int error = chunk_decode(self->is_encrypted ? self->key : NULL, block->number, stored,
                             block->raw_bytes, content);
    if (error != 0) {
        return error;
    }
    *ret_records = (struct chunk_records){.next = block->first,
                                          .count = block->records,
                                          .times = buf_span(content),
                                          .ts_us = block->ts_us,
                                          .has_packed = self->has_packed};
    struct chunk_block_view view;
    error = chunk_block_view_read(buf_span(content), &view);
    ret_records->batch = view.batch;
    ret_records->blanks = self->has_blanks ? view.blanks : (struct span){0};
    return error != 0 ? ERR_CORRUPT : 0;
}

/* The next time, and the number of the first record that has it. Returns false if there is none. */
static bool time_next(struct span *times, uint32_t *ret_after, uint64_t *ret_ts_us)
{
    struct pb_field field;
    if (pb_next(times, &field) != 1 || field.number != CHUNK_BLOCK__TIMES ||
        field.type != PB_BYTES) {
        return false;
    }
    struct time_mark_view mark;
    int error = time_mark_view_read(field.bytes, &mark);
    *ret_after = mark.after;
    *ret_ts_us = mark.ts_us;
    return error == 0;
}

/* Do exactly so many records follow, all plain or as one packed batch? */
static bool find_records(const struct chunk_records *records, uint32_t count,
                         struct chunk_batch *batch)
{
    struct span rest = records->batch;
    struct packed_summary summary;
    if (records->has_packed && packed_take(&rest, &summary)) {
        batch->batch = span_make(records->batch.data, records->batch.size - rest.size);
        batch->count = summary.count;
    } else if (batch_slice(records->batch, 0, count, UINT64_MAX, &batch->batch, &batch->count) !=
               0) {
        return false;
    }
    return batch->count == count;
}

/* Take the next records that have the same time, but at most `count`. */
static int take_records(struct chunk_records *records, uint32_t count, struct chunk_batch *batch)
{
    uint32_t after = 0;
    uint64_t ts_us = 0;
    struct span later = records->times;
    bool has_time = time_next(&later, &after, &ts_us);
    if (has_time && after == records->stored) {
        records->times = later;
        records->ts_us = ts_us;
        has_time = time_next(&later, &after, &ts_us);
    } else if (records->stored == 0) {
        return ERR_CORRUPT;
    }
    if (has_time && (after <= records->stored || after > records->count)) {
        return ERR_CORRUPT;
    }
    count = has_time ? (uint32_t) min_u64(count, after - records->stored) : count;
    if (!find_records(records, count, batch)) {
        return ERR_CORRUPT;
    }
    size_t size = batch->batch.size;
    records->batch = span_make(batch->batch.data + size, records->batch.size - size);
    records->stored += count;
    return 0;
}

int chunk_batch_next(struct chunk_records *records, struct chunk_batch *ret_batch)
{
    uint32_t left = records->count - records->done;
    if (left == 0) {
        return records->batch.size == 0 && records->blanks.size == 0 ? 0 : ERR_CORRUPT;
    }
    struct chunk_batch batch = {.base = records->next};
    struct span blanks = records->blanks;
    uint64_t passed = records->stored - records->blank_stored;
    uint64_t before = passed + left; /* the records between the last blank and the next one */
    uint64_t count = 0;
    if (blanks.size != 0 &&
        (!pb_take_varint(&blanks, &before) || !pb_take_varint(&blanks, &count) || count == 0 ||
         count > min_u64(left, CHUNK_BLANK_MAX) || before - passed > left - count)) {
        return ERR_CORRUPT;
    }
    if (before == passed) {
        batch.count = (uint32_t) count;
        batch.batch = span_make(records->batch.data, 0);
        records->blanks = blanks;
        records->blank_stored = records->stored;
    } else if (take_records(records, (uint32_t) (before - passed), &batch) != 0) {
        return ERR_CORRUPT;
    }
    batch.ts_us = records->ts_us;
    records->next += batch.count;
    records->done += batch.count;
    *ret_batch = batch;
    return 1;
}

int chunk_batch_cut(struct chunk_batch *self, uint64_t from, uint64_t end)
{
    from = max_u64(from, self->base);
    end = min_u64(end, self->base + self->count);
    uint32_t count = from < end ? (uint32_t) (end - from) : 0;
    uint32_t taken = 0;
    struct span skipped;
    if (count == 0) {
        self->batch.size = 0;
    }
    if (self->batch.size != 0 && from > self->base) {
        if (batch_slice(self->batch, 0, (uint32_t) (from - self->base), UINT64_MAX, &skipped,
                        &taken) != 0 ||
            skipped.size == self->batch.size) {
            return ERR_CORRUPT;
        }
        self->batch = span_make(skipped.data + skipped.size, self->batch.size - skipped.size);
    }
    if (self->batch.size != 0 && end < self->base + self->count &&
        (batch_slice(self->batch, 0, count, UINT64_MAX, &self->batch, &taken) != 0 ||
         taken != count)) {
        return ERR_CORRUPT;
    }
    self->base = from;
    self->count = count;
    return 0;
}
