/* writer: see the header. Owns the chunk until it is finished. Must never use a key and a block
 * number twice: each chunk has a salt of its own, and so a key of its own. */
#include "common/chunk/writer.h"

#include <openssl/crypto.h>
#include <zstd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/chunk/private.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"

enum {
    BLOCK_BYTES = 128 << 10,     /* of records; a larger batch is a block of its own */
    GET_BLOCK_BYTES = 16 << 10,  /* with is_for_gets; larger batches are divided */
    BLOCK_PLAIN_BYTES = 1 << 20, /* of a block whose packed batches are unpacked */
    BATCH_BYTES_MAX = 32 << 20,
    TIME_BYTES_MAX = 32, /* of one time in a block */
    /* Of all blocks of a joined chunk, so that the last block, which may grow a little when a part
     * of it is compressed again, and the head have room in an object of 64 MiB. */
    JOINED_BYTES_MAX = 60 << 20,
};

/* max_age removes evicted records in whole blocks, so a block ends after a day. */
#define BLOCK_US (UINT64_C(86400) * 1000 * 1000)

struct chunk_writer {
    ZSTD_CCtx *zstd;
    int level;
    bool is_encrypted;
    bool is_for_gets;
    size_t full_bytes;
    uint8_t key[CHUNK_KEY_BYTES]; /* of this chunk */
    struct buf head;
    struct buf blocks;
    uint32_t block_count;
    uint64_t next; /* the offset after the last record */
    uint64_t last_ts_us;
    struct chunk_sum sum;
    /* the block that is being filled */
    uint32_t records;      /* including those of blanks */
    uint32_t stored;       /* without them */
    uint32_t blank_stored; /* `stored` at the last blank in `blanks` */
    uint32_t blank;        /* offsets of the blank at its end, which may still grow */
    uint64_t stored_ts_us; /* the last one in `times` */
    uint64_t oldest_ts_us; /* the first one there */
    uint64_t first;
    uint64_t first_ts_us;
    uint64_t plain_bytes; /* of `batch`, once it is unpacked */
    size_t packed_bytes;  /* the part of `batch` that is packed */
    bool ends_packed;
    struct buf times;
    struct buf blanks;
    struct buf batch;
    struct buf content;
    struct buf read_back;
};

struct chunk_writer *chunk_writer_new(const struct chunk_options *options)
{
    struct chunk_writer *self = MEM_NEW(struct chunk_writer);
    chunk_writer_reset(self, options);
    return self;
}

static struct buf emptied(struct buf buf)
{
    buf_reset(&buf);
    return buf;
}

void chunk_writer_reset(struct chunk_writer *self, const struct chunk_options *options)
{
    const struct chunk_writer kept = {.zstd = self->zstd,
                                      .head = emptied(self->head),
                                      .blocks = emptied(self->blocks),
                                      .times = emptied(self->times),
                                      .blanks = emptied(self->blanks),
                                      .batch = emptied(self->batch),
                                      .content = self->content,
                                      .read_back = self->read_back};
    *self = kept;
    INVARIANT((options->key == NULL) == uuid_is_nil(&options->key_id));
    self->level = options->level != 0 ? options->level : 1;
    self->is_encrypted = options->key != NULL;
    self->is_for_gets = options->is_for_gets;
    self->full_bytes = options->is_large ? JOINED_BYTES_MAX : FULL_BYTES;
    uint8_t header[CHUNK_HEADER_BYTES] = CHUNK_MAGIC;
    bytes_put_u16(header + AT_VERSION, VERSION);
    header[AT_CODEC] = CODEC_ZSTD;
    header[AT_CIPHER] = self->is_encrypted ? CIPHER_AES_256_GCM : CIPHER_NONE;
    memcpy(header + AT_STREAM, options->stream.bytes, sizeof(options->stream.bytes));
    memcpy(header + AT_KEY_ID, options->key_id.bytes, sizeof(options->key_id.bytes));
    if (self->is_encrypted) {
        entropy_fill(header + AT_SALT, SALT_BYTES);
        chunk_derive_key(options->key, header + AT_SALT, self->key);
    }
    buf_append(&self->head, span_make(header, sizeof(header)));
}

void chunk_writer_destroy(struct chunk_writer **self)
{
    if (*self == NULL) {
        return;
    }
    (void) ZSTD_freeCCtx((*self)->zstd);
    OPENSSL_cleanse((*self)->key, sizeof((*self)->key));
    buf_release(&(*self)->head);
    buf_release(&(*self)->blocks);
    buf_release(&(*self)->times);
    buf_release(&(*self)->blanks);
    buf_release(&(*self)->batch);
    buf_release(&(*self)->content);
    buf_release(&(*self)->read_back);
    MEM_FREE(*self);
}

/* Compress and encrypt the content to the end of the blocks. */
static int encode(struct chunk_writer *self, uint32_t number)
{
    struct span content = buf_span(&self->content);
    size_t room = ZSTD_compressBound(content.size);
    uint8_t *out = buf_try_reserve(&self->blocks, room + TAG_BYTES);
    if (self->zstd == NULL) {
        self->zstd = ZSTD_createCCtx();
    }
    if (out == NULL || self->zstd == NULL) {
        return ERR_NO_MEMORY;
    }
    bool is_packed = self->packed_bytes > content.size / 4 * 3;
    size_t size = is_packed ? content.size
                            : ZSTD_compressCCtx(self->zstd, out, room, content.data, content.size,
                                                self->level);
    if (ZSTD_isError(size) != 0 || size >= content.size) {
        memcpy(out, content.data, content.size);
        size = content.size;
    }
    if (self->is_encrypted) {
        int error = chunk_encrypt(self->key, number, span_make(out, 0), out, size, out + size);
        if (error != 0) {
            return error;
        }
        size += TAG_BYTES;
    }
    buf_advance(&self->blocks, size);
    return 0;
}

/* The stored block is complete: add it to the index. */
static void add_entry(struct chunk_writer *self, struct span stored,
                      const struct chunk_block *block)
{
    uint8_t entry[ENTRY_SIZE];
    bytes_put_u64(entry + ENTRY_FIRST, block->first);
    bytes_put_u64(entry + ENTRY_TS, block->ts_us);
    bytes_put_u32(entry + ENTRY_RECORDS, block->records);
    bytes_put_u32(entry + ENTRY_RAW_BYTES, block->raw_bytes);
    bytes_put_u32(entry + ENTRY_BYTES, (uint32_t) stored.size);
    bytes_put_u32(entry + ENTRY_CRC, crc32c_extend(0, stored));
    buf_append(&self->head, span_make(entry, sizeof(entry)));
    self->block_count++;
}

static void end_blank(struct chunk_writer *self)
{
    if (self->blank != 0) {
        uint8_t *room = buf_reserve(&self->blanks, (size_t) 2 * PB_VARINT_SIZE_MAX);
        uint8_t *count = pb_put_varint(room, self->stored - self->blank_stored);
        buf_advance(&self->blanks, (size_t) (pb_put_varint(count, self->blank) - room));
        self->blank_stored = self->stored;
        self->blank = 0;
    }
}

/* The original may be deleted soon, so a bug in the compression must show now. */
static int check_stored(struct chunk_writer *self, uint32_t number, struct span stored)
{
    int error = 0;
    if (self->is_encrypted || stored.size != self->content.size) {
        error = chunk_decode(self->is_encrypted ? self->key : NULL, number, stored,
                             (uint32_t) self->content.size, &self->read_back);
        stored = buf_span(&self->read_back);
    }
    return error == 0 && !span_equal(stored, buf_span(&self->content)) ? ERR_CORRUPT : error;
}

/* End the current block, if it has records. */
static int end_block(struct chunk_writer *self)
{
    if (self->records == 0) {
        return 0;
    }
    buf_reset(&self->content);
    if (buf_try_reserve(&self->content, self->times.size + self->batch.size + TIME_BYTES_MAX) ==
        NULL) {
        return ERR_NO_MEMORY;
    }
    buf_append(&self->content, buf_span(&self->times));
    pb_append_bytes(&self->content, CHUNK_BLOCK__BATCH, buf_span(&self->batch));
    end_blank(self);
    if (self->blanks.size != 0) {
        pb_append_bytes(&self->content, CHUNK_BLOCK__BLANKS, buf_span(&self->blanks));
        chunk_add_features(self->head.data, WITH_BLANKS);
    }
    size_t begin = self->blocks.size;
    uint32_t number = self->block_count + 1;
    uint32_t raw_bytes = (uint32_t) self->content.size;
    int error = encode(self, number);
    if (error != 0) {
        return error;
    }
    struct span stored = span_make(self->blocks.data + begin, self->blocks.size - begin);
    error = check_stored(self, number, stored);
    if (error != 0) {
        return error;
    }
    add_entry(self, stored,
              &(struct chunk_block){.first = self->first,
                                    .ts_us = self->first_ts_us,
                                    .records = self->records,
                                    .raw_bytes = raw_bytes});
    self->records = 0;
    self->stored = 0;
    self->blank_stored = 0;
    self->plain_bytes = 0;
    self->packed_bytes = 0;
    buf_reset(&self->blanks);
    buf_reset(&self->times);
    buf_reset(&self->batch);
    return 0;
}

static void add_time(struct chunk_writer *self, uint64_t ts_us)
{
    VIEW_WRITE(&self->times, chunk_block,
               WITH_MESSAGE(times, time_mark, WITH(after, self->stored), WITH(ts_us, ts_us)));
    self->stored_ts_us = ts_us;
    self->oldest_ts_us = self->stored != 0 ? self->oldest_ts_us : ts_us;
}

static int add_batch(struct chunk_writer *self, struct chunk_batch new)
{
    bool is_blank = new.batch.size == 0;
    size_t block_bytes = self->is_for_gets ? GET_BLOCK_BYTES : BLOCK_BYTES;
    uint64_t ts_us = is_blank ? max_u64(new.ts_us, self->last_ts_us) : new.ts_us;
    if (new.count == 0 || new.count > CHUNK_BLANK_MAX || new.base < self->next ||
        new.base > UINT64_MAX - new.count || ts_us < self->last_ts_us) {
        return ERR_BAD_REQUEST;
    }
    bool is_packed = batch_is_packed(new.batch);
    struct packed_summary summary = {.plain_bytes = (uint32_t) new.batch.size};
    if (is_packed && (!packed_read(new.batch, &summary) || summary.count != new.count)) {
        return ERR_BAD_REQUEST;
    }
    bool has_enough = self->batch.size + new.batch.size > block_bytes ||
                      self->plain_bytes + summary.plain_bytes > BLOCK_PLAIN_BYTES ||
                      (!self->is_for_gets && ts_us - self->oldest_ts_us > BLOCK_US);
    if (new.base != self->next || self->records + new.count > CHUNK_BLANK_MAX ||
        (!is_blank && self->stored != 0 && has_enough)) {
        int error = end_block(self);
        if (error != 0) {
            return error;
        }
    }
    if (self->records == 0) {
        self->first = new.base;
        self->first_ts_us = ts_us;
    }
    self->records += new.count;
    self->next = new.base + new.count;
    self->last_ts_us = ts_us;
    if (is_blank) {
        self->blank += new.count;
        return 0;
    }
    if (buf_try_reserve(&self->batch, new.batch.size) == NULL) {
        return ERR_NO_MEMORY;
    }
    end_blank(self);
    if (self->stored == 0 || ts_us != self->stored_ts_us || is_packed || self->ends_packed) {
        add_time(self, ts_us);
    }
    if (is_packed) {
        chunk_add_features(self->head.data, WITH_PACKED);
        self->packed_bytes += new.batch.size;
    }
    self->ends_packed = is_packed;
    self->plain_bytes += summary.plain_bytes;
    buf_append(&self->batch, new.batch);
    self->stored += new.count;
    return 0;
}

static void add_to_sum(struct chunk_writer *self, struct span batch, uint32_t count)
{
    self->sum.size += batch_measure(batch).size;
    self->sum.records += batch.size != 0 ? count : 0;
}

int chunk_writer_add(struct chunk_writer *self, uint64_t base, uint32_t count, uint64_t ts_us,
                     struct span batch)
{
    INVARIANT(!chunk_writer_is_full(self));
    struct chunk_batch part = {.base = base, .ts_us = ts_us};
    int error = max_u64(batch.size, batch_plain_bytes(batch)) > BATCH_BYTES_MAX ? ERR_TOO_LARGE : 0;
    add_to_sum(self, batch, count);
    while (error == 0 && self->is_for_gets && batch.size > GET_BLOCK_BYTES &&
           batch_slice(batch, 0, count, GET_BLOCK_BYTES, &part.batch, &part.count) == 0 &&
           part.count < count && part.batch.size < batch.size) {
        error = add_batch(self, part);
        batch = span_make(batch.data + part.batch.size, batch.size - part.batch.size);
        part.base += part.count;
        count -= part.count;
    }
    return error == 0 ? add_batch(self, (struct chunk_batch){part.base, count, ts_us, batch})
                      : error;
}

/* --- records of another chunk --- */

/* Encrypt the compressed bytes at `out`, and check that they can be decrypted. */
static int join_encrypt(struct chunk_writer *self, uint8_t *out, size_t size)
{
    struct span nothing = span_make(NULL, 0);
    uint32_t number = self->block_count + 1;
    buf_reset(&self->content);
    buf_reset(&self->read_back);
    if (buf_try_reserve(&self->content, size) == NULL ||
        buf_try_reserve(&self->read_back, size) == NULL) {
        return ERR_NO_MEMORY;
    }
    buf_append(&self->content, span_make(out, size));
    int error = chunk_encrypt(self->key, number, nothing, out, size, out + size);
    if (error == 0) {
        error = chunk_decrypt(self->key, number, nothing, span_make(out, size), out + size,
                              self->read_back.data);
    }
    buf_advance(&self->read_back, size);
    return error == 0 && !span_equal(buf_span(&self->content), buf_span(&self->read_back))
               ? ERR_CORRUPT
               : error;
}

/* Copy a stored block. Only its encryption changes. */
static int join_block(struct chunk_writer *self, const struct chunk *chunk,
                      const struct chunk_block *block, struct span stored)
{
    if (block->ts_us < self->last_ts_us) {
        return ERR_BAD_REQUEST;
    }
    if (crc32c_extend(0, stored) != block->crc) {
        return ERR_CORRUPT;
    }
    size_t size = stored.size - (chunk->is_encrypted ? TAG_BYTES : 0);
    uint8_t *out = buf_try_reserve(&self->blocks, size + TAG_BYTES);
    if (out == NULL) {
        return ERR_NO_MEMORY;
    }
    int error = 0;
    if (chunk->is_encrypted) {
        error = chunk_decrypt(chunk->key, block->number, span_make(NULL, 0),
                              span_make(stored.data, size), stored.data + size, out);
    } else {
        memcpy(out, stored.data, size);
    }
    if (error == 0 && self->is_encrypted) {
        error = join_encrypt(self, out, size);
        size += TAG_BYTES;
    }
    if (error == 0) {
        buf_advance(&self->blocks, size);
        add_entry(self, span_make(out, size), block);
        chunk_add_features(self->head.data, chunk->has_packed ? WITH_PACKED : 0);
        self->next = block->first + block->records;
        self->last_ts_us = block->ts_us;
    }
    return error;
}

/* Add a block of a chunk that is cut. The chunk's sum does not fit, so the records are measured. If
 * the block is cut too, they are compressed again. */
static int join_part(struct chunk_writer *self, const struct chunk *chunk,
                     const struct chunk_block *block, struct span stored, uint64_t from,
                     uint64_t end)
{
    LOCAL_BUF(content);
    LOCAL_BUF(plain);
    struct chunk_records records;
    struct chunk_batch batch;
    bool is_whole = block->first >= from && block->first + block->records <= end;
    int error = chunk_read_stored(chunk, block, stored, &content, &records);
    int more = error == 0 ? 1 : 0;
    while (error == 0 && (more = chunk_batch_next(&records, &batch)) == 1) {
        error = chunk_batch_cut_any(&batch, from, end, &plain);
        if (error == 0 && batch.count != 0) {
            add_to_sum(self, batch.batch, batch.count);
            error = is_whole ? 0 : add_batch(self, batch);
        }
    }
    error = error != 0 ? error : more;
    return error != 0 ? error : is_whole ? join_block(self, chunk, block, stored) : end_block(self);
}

int chunk_writer_join(struct chunk_writer *self, const struct chunk *chunk, struct span blocks,
                      uint64_t from, uint64_t end)
{
    size_t tags = self->is_encrypted ? (size_t) chunk->blocks * TAG_BYTES : 0;
    if (self->blocks.size + self->batch.size + blocks.size + tags > JOINED_BYTES_MAX ||
        self->block_count + 2 + chunk->blocks > CHUNK_BLOCKS_MAX) {
        return ERR_TOO_LARGE;
    }
    if (blocks.size != chunk->bytes || from < self->next || chunk->last < from || from >= end) {
        return ERR_BAD_REQUEST;
    }
    bool is_whole = chunk->first >= from && chunk->last < end;
    if (is_whole) {
        self->sum.size += chunk->sum.size;
        /* With one record too many, the sum counts only as an upper bound. */
        self->sum.records += chunk->sum.records + (chunk->sum.is_encoded ? 1 : 0);
    }
    int error = end_block(self);
    struct chunk_block block = {0};
    while (error == 0 && chunk_block_next(chunk, &block)) {
        struct span stored = span_make(blocks.data + (block.position - chunk->data), block.bytes);
        if (chunk->has_blanks) { /* the time of a blank may be too low */
            block.ts_us = max_u64(block.ts_us, self->last_ts_us);
            chunk_add_features(self->head.data, WITH_BLANKS);
        }
        if (block.first >= end) {
            /* no record of a whole block that was added is later */
            self->last_ts_us = block.first == end ? block.ts_us : self->last_ts_us;
            return 0;
        }
        if (is_whole) {
            error = join_block(self, chunk, &block, stored);
        } else if (block.first + block.records > from) {
            error = join_part(self, chunk, &block, stored, from, end);
        }
    }
    self->last_ts_us = max_u64(self->last_ts_us, chunk->last < end ? chunk->last_ts_us : 0);
    return error;
}

bool chunk_writer_is_full(const struct chunk_writer *self)
{
    /* One more batch may end two blocks. */
    return self->blocks.size >= self->full_bytes ||
           self->block_count + 2 > (self->is_for_gets ? GET_BLOCKS : CHUNK_BLOCKS_MAX);
}

void chunk_put_position(uint8_t *head, size_t size, size_t position)
{
    bytes_put_u32(head + AT_DATA, (uint32_t) position);
    bytes_put_u32(head + AT_CRC, crc32c_extend(0, span_make(head + AT_DATA, size - AT_DATA)));
}

static void put_sum(uint8_t *head, struct chunk_sum sum)
{
    bytes_put_u64(head + AT_SUM_SIZE, sum.size);
    bytes_put_u64(head + AT_SUM_RECORDS, sum.records + 1);
}

int chunk_writer_finish(struct chunk_writer *self, struct buf *out)
{
    int error = end_block(self);
    if (error != 0 || self->block_count == 0) {
        return error;
    }
    uint8_t *head = self->head.data;
    size_t size = self->head.size;
    bytes_put_u32(head + AT_BLOCKS, self->block_count);
    bytes_put_u64(head + AT_LAST_TS, self->last_ts_us);
    put_sum(head, self->sum);
    if (self->is_encrypted) {
        uint8_t nothing = 0;
        error = chunk_encrypt(self->key, 0, span_make(head + AT_VERSION, size - AT_VERSION),
                              &nothing, 0, head + AT_TAG);
        if (error != 0) {
            return error;
        }
    }
    chunk_put_position(head, size, size);
    if (buf_try_reserve(out, size + self->blocks.size) == NULL) {
        return ERR_NO_MEMORY;
    }
    buf_append(out, buf_span(&self->head));
    buf_append(out, buf_span(&self->blocks));
    return 0;
}

int chunk_copy_head(const struct chunk *chunk, const struct uuid *stream, uint64_t end,
                    struct buf *out)
{
    return chunk_copy_part(chunk, stream, 0, end, out);
}

int chunk_copy_part(const struct chunk *chunk, const struct uuid *stream, uint64_t first,
                    uint64_t end, struct buf *out)
{
    size_t at = out->size;
    uint32_t tag_bytes = chunk->is_encrypted ? TAG_BYTES : 0;
    struct chunk_block block = {0};
    uint32_t blocks = 0;
    bool has_block = chunk_find_offset(chunk, first, &block);
    if (!has_block || block.first >= end || first >= end) {
        return ERR_OUT_OF_RANGE;
    }
    buf_append(out, span_make(chunk->head.data, CHUNK_HEADER_BYTES));
    for (; has_block && block.first < end; has_block = chunk_block_next(chunk, &block)) {
        uint64_t from = block.first > first ? block.first : first;
        uint64_t records =
            (end - block.first < block.records ? end : block.first + block.records) - from;
        size_t place = CHUNK_HEADER_BYTES + (size_t) (block.number - 1) * ENTRY_SIZE;
        buf_append(out, span_make(chunk->head.data + place, ENTRY_SIZE));
        uint8_t *entry = out->data + out->size - ENTRY_SIZE;
        bytes_put_u64(entry + ENTRY_FIRST, from);
        bytes_put_u32(entry + ENTRY_RECORDS, (uint32_t) records);
        bytes_put_u32(entry + ENTRY_BYTES, block.bytes - tag_bytes);
        blocks++;
    }
    uint8_t *head = out->data + at;
    if (has_block) { /* no later record is older */
        bytes_put_u64(head + AT_LAST_TS, block.ts_us);
    }
    if (!chunk->sum.is_encoded) {
        put_sum(head, chunk->sum);
    }
    memset(head + AT_TAG, 0, TAG_BYTES);
    head[AT_CIPHER] = CIPHER_NONE;
    bytes_put_u32(head + AT_BLOCKS, blocks);
    memcpy(head + AT_STREAM, stream->bytes, sizeof(stream->bytes));
    memset(head + AT_KEY_ID, 0, sizeof(stream->bytes) + SALT_BYTES);
    chunk_put_position(head, out->size - at, out->size - at);
    return 0;
}

/* Append the entry of a block that is not stored. */
static void put_guess(struct buf *out, const struct chunk_block *block)
{
    uint8_t entry[ENTRY_SIZE] = {0};
    bytes_put_u64(entry + ENTRY_FIRST, block->first);
    bytes_put_u64(entry + ENTRY_TS, block->ts_us);
    bytes_put_u32(entry + ENTRY_RECORDS, block->records);
    bytes_put_u32(entry + ENTRY_RAW_BYTES, block->raw_bytes != 0 ? block->raw_bytes : 1);
    bytes_put_u32(entry + ENTRY_BYTES, 1);
    buf_append(out, span_make(entry, sizeof(entry)));
}

int chunk_guess_head(const struct chunk_object *object, const struct uuid *stream, uint64_t end,
                     struct buf *out)
{
    uint8_t header[CHUNK_HEADER_BYTES] = CHUNK_MAGIC;
    uint64_t last = object->last < end ? object->last : end - 1;
    uint64_t records = last - object->first + 1;
    uint64_t blocks = 1 + object->raw_bytes / BLOCK_BYTES + records / CHUNK_BLANK_MAX;
    if (object->first == 0 || object->first > last) {
        return ERR_OUT_OF_RANGE;
    }
    blocks = blocks < records ? blocks : records;
    if (blocks > CHUNK_BLOCKS_MAX || records / blocks >= INT32_MAX ||
        object->raw_bytes / blocks > CHUNK_BLOCK_BYTES_MAX) {
        return ERR_OUT_OF_RANGE;
    }
    size_t at = out->size;
    bytes_put_u16(header + AT_VERSION, VERSION);
    header[AT_CODEC] = CODEC_ZSTD;
    bytes_put_u32(header + AT_BLOCKS, (uint32_t) blocks);
    bytes_put_u64(header + AT_LAST_TS, object->last_ts_us);
    /* With one record more than the object can have, the sum is only an upper bound. */
    put_sum(header, (struct chunk_sum){object->raw_bytes, object->last - object->first + 2, false});
    memcpy(header + AT_STREAM, stream->bytes, sizeof(stream->bytes));
    buf_append(out, span_make(header, sizeof(header)));
    uint64_t first = object->first;
    for (uint64_t i = 1; i <= blocks; i++) {
        uint64_t next = object->first + records * i / blocks;
        put_guess(out, &(struct chunk_block){.first = first,
                                             .ts_us = object->last_ts_us, /* never too early */
                                             .records = (uint32_t) (next - first),
                                             .raw_bytes = (uint32_t) (object->raw_bytes / blocks)});
        first = next;
    }
    chunk_put_position(out->data + at, out->size - at, out->size - at);
    return 0;
}

/* Let `open` grow by the next block, or append its entry and go on with that block. Removed records
 * have no bytes here. */
static void merge_block(struct buf *index, struct chunk_block *open, const struct chunk_block *next)
{
    bool fits = open->raw_bytes == 0
                    ? next->raw_bytes == 0
                    : next->raw_bytes != 0 && next->ts_us - open->ts_us <= BLOCK_US &&
                          open->raw_bytes + next->raw_bytes <= BLOCK_BYTES;
    if (fits && open->first + open->records == next->first &&
        (uint64_t) open->records + next->records <= CHUNK_BLANK_MAX) {
        open->records += next->records;
        open->raw_bytes += next->raw_bytes;
        return;
    }
    if (open->records != 0) {
        put_guess(index, open);
    }
    *open = *next;
}

int chunk_join_heads(const struct chunk_stretch *parts, size_t count,
                     const struct offset_set *removed, struct buf *out)
{
    LOCAL_BUF(head);
    struct chunk_block open = {0};
    struct chunk_sum sum = {0};
    uint64_t ts_us = 0; /* the time of a blank may be lower than that of the records before it */
    buf_append(&head, span_make(parts[0].chunk.head.data, CHUNK_HEADER_BYTES));
    for (const struct chunk_stretch *part = parts; part < parts + count; part++) {
        struct chunk_block block;
        for (bool has = chunk_find_offset(&part->chunk, part->first, &block);
             has && block.first < part->end; has = chunk_block_next(&part->chunk, &block)) {
            uint64_t end = min_u64(block.first + block.records, part->end);
            struct chunk_block next = {.first = max_u64(block.first, part->first)};
            next.records = (uint32_t) (end - next.first);
            next.raw_bytes = offset_set_skip(removed, next.first) < end ? block.raw_bytes : 0;
            next.ts_us = ts_us = max_u64(ts_us, block.ts_us);
            merge_block(&head, &open, &next);
        }
        ts_us = max_u64(ts_us, part->last_ts_us);
        if (offset_set_skip(removed, part->first) < part->end) {
            sum.size += part->chunk.sum.size;
            sum.records += part->chunk.sum.records;
        }
        chunk_add_features(head.data, chunk_features(part->chunk.head.data));
    }
    put_guess(&head, &open);
    size_t blocks = (head.size - CHUNK_HEADER_BYTES) / ENTRY_SIZE;
    if (blocks > CHUNK_BLOCKS_MAX) {
        return ERR_TOO_LARGE;
    }
    bytes_put_u32(head.data + AT_BLOCKS, (uint32_t) blocks);
    bytes_put_u64(head.data + AT_LAST_TS, ts_us);
    if (!parts[0].chunk.sum.is_encoded) {
        put_sum(head.data, sum);
    }
    chunk_put_position(head.data, head.size, head.size);
    buf_append(out, buf_span(&head));
    return 0;
}

static size_t head_of(const struct buf *chunk)
{
    size_t size = 0;
    INVARIANT(chunk_head_bytes(buf_span(chunk), &size) == 0);
    return size;
}

int chunk_join(const struct buf *chunks, size_t count, struct buf *out)
{
    size_t size = 0;
    size_t data = 0; /* position of the next chunk's blocks, from the first head on */
    for (size_t i = 0; i < count; i++) {
        size += chunks[i].size;
        data += head_of(&chunks[i]);
    }
    if (buf_try_reserve(out, size) == NULL) {
        return ERR_NO_MEMORY;
    }
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        size_t head = head_of(&chunks[i]);
        buf_append(out, span_make(chunks[i].data, head));
        chunk_put_position(out->data + out->size - head, head, data - at);
        at += head;
        data += chunks[i].size - head;
    }
    for (size_t i = 0; i < count; i++) {
        size_t head = head_of(&chunks[i]);
        buf_append(out, span_make(chunks[i].data + head, chunks[i].size - head));
    }
    return 0;
}
