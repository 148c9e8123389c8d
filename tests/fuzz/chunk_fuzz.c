/* chunk_fuzz: a valid chunk with some bytes changed, opened and read. It must never crash, read
 * past its blocks or allocate what the limits forbid. An encrypted chunk must never return other
 * records than were written, also with correct checksums.
 * Input: a byte of flags, then patches: position (2 bytes, little-endian), count (1 byte), that
 * many bytes. With FLAG_RAW the input after the flags is the chunk. */
#include "common/chunk/chunk.h"

#include <string.h>
#include <zstd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/chunk/private.h"
#include "common/chunk/writer.h"
#include "common/packed/packed.h"
#include "common/wire/batch.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    FLAG_RAW = 1,
    FLAG_ENCRYPTED = 2,
    FLAG_REPAIRED = 4, /* after patching, the checksums are corrected: forged, not damaged */
    FLAG_RANDOM = 8,   /* random payloads are stored uncompressed, so patches reach the content */
    FLAG_BLANKS = 16,  /* every second batch is a blank */
    FLAG_PACKED = 32,  /* three of four batches are packed */
    FIRST = 10,
    BATCHES = 12,
    CONTENT_MAX = 1 << 20, /* larger blocks are not read, for speed */
};

static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";

/* Replace the batch by a packed one. */
static void pack(uint8_t count, struct buf *batch)
{
    LOCAL_BUF(kafka);
    uint8_t compressed[256];
    for (uint8_t i = 0; i < count; i++) {
        const uint8_t record[] = {14, 0, 0, (uint8_t) (2 * i), 1, 2, 'v', 0};
        buf_append(&kafka, span_make(record, sizeof(record)));
    }
    size_t size = ZSTD_compress(compressed, sizeof(compressed), kafka.data, kafka.size, 1);
    struct packed_source source = {PACKED_ZSTD, count, 1, span_make(compressed, size)};
    buf_reset(batch);
    INVARIANT(packed_make(&source, size, CONTENT_MAX, &kafka, batch));
}

/* Every third batch is followed by a gap. */
static void build(const uint8_t *key, uint8_t flags, struct buf *out)
{
    bool is_random = (flags & FLAG_RANDOM) != 0;
    bool has_blanks = (flags & FLAG_BLANKS) != 0;
    struct prng random;
    prng_init(&random, 1);
    struct chunk_options options = {.key = key, .key_id = {{key != NULL}}};
    struct chunk_writer *writer = chunk_writer_new(&options);
    uint64_t base = FIRST;
    for (uint8_t i = 0; i < BATCHES; i++) {
        struct buf batch = {0};
        for (uint8_t record = 0; record <= i; record++) {
            uint8_t payload[2 * BATCHES];
            for (size_t at = 0; at < sizeof(payload); at++) {
                payload[at] = (uint8_t) (is_random ? prng_next(&random) : (uint64_t) 'a' + i);
            }
            batch_append(&batch, span_make(payload, (size_t) i + record), span_make(NULL, 0),
                         span_make(NULL, 0), span_make(NULL, 0));
        }
        if ((flags & FLAG_PACKED) != 0 && i % 4 != 3) {
            pack((uint8_t) (i + 1), &batch);
        }
        batch.size = has_blanks && i % 2 == 1 ? 0 : batch.size;
        INVARIANT(chunk_writer_add(writer, base, i + 1U, 100 + i, buf_span(&batch)) == 0);
        base += i + 1U + (i % 3 == 2 ? 5 : 0);
        buf_release(&batch);
    }
    INVARIANT(chunk_writer_finish(writer, out) == 0);
    chunk_writer_destroy(&writer);
}

static void patch(struct buf *chunk, const uint8_t *data, size_t size)
{
    while (size >= 3) {
        size_t at = bytes_get_u16(data);
        size_t count = data[2];
        data += 3;
        size -= 3;
        count = count < size ? count : size;
        for (size_t i = 0; i < count && at + i < chunk->size; i++) {
            chunk->data[at + i] = data[i];
        }
        data += count;
        size -= count;
    }
}

static void repair(struct buf *chunk)
{
    size_t head = 0;
    if (chunk_head_bytes(buf_span(chunk), &head) != 0 || head > chunk->size) {
        return;
    }
    size_t position = head;
    for (size_t at = CHUNK_HEADER_BYTES; at < head; at += ENTRY_SIZE) {
        uint32_t size = bytes_get_u32(chunk->data + at + ENTRY_BYTES);
        if (size > chunk->size - position) {
            break;
        }
        bytes_put_u32(chunk->data + at + ENTRY_CRC,
                      crc32c_extend(0, span_make(chunk->data + position, size)));
        position += size;
    }
    bytes_put_u32(chunk->data + AT_CRC,
                  crc32c_extend(0, span_make(chunk->data + AT_DATA, head - AT_DATA)));
}

/* Reads the records of a block. Returns false if it is damaged. */
static bool read_block(const struct chunk *chunk, const struct chunk_block *block,
                       struct span bytes, bool unpacks, struct buf *content)
{
    struct chunk_records records;
    struct chunk_batch batch;
    uint64_t next = block->first;
    int more = 1;
    if (block->raw_bytes > CONTENT_MAX || block->position + (size_t) block->bytes > bytes.size ||
        chunk_read_stored(chunk, block, span_make(bytes.data + block->position, block->bytes),
                          content, &records) != 0) {
        return false;
    }
    INVARIANT(content->size == block->raw_bytes);
    if (unpacks && chunk_unpack(content, &records) != 0) {
        return false;
    }
    while ((more = chunk_batch_next(&records, &batch)) == 1) {
        INVARIANT(batch.base == next && batch.count > 0);
        INVARIANT(batch.batch.size == 0 ||
                  (batch.batch.data >= content->data &&
                   batch.batch.data + batch.batch.size <= content->data + content->size));
        INVARIANT(!batch_is_packed(batch.batch) || (chunk->has_packed && !unpacks));
        next += batch.count;
    }
    INVARIANT(more == ERR_CORRUPT || next == block->first + block->records);
    return more == 0;
}

static void look(struct span bytes, const struct buf *original, const uint8_t *key)
{
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    struct buf content = {0};
    int error = chunk_open(&chunk, bytes, key);
    if (error != 0) {
        INVARIANT(error == ERR_CORRUPT || error == ERR_BAD_FORMAT);
        return;
    }
    INVARIANT(chunk.first <= chunk.last && chunk.first_ts_us <= chunk.last_ts_us);
    if (key != NULL) {
        INVARIANT(memcmp(original->data + AT_VERSION, bytes.data + AT_VERSION,
                         chunk.head.size - AT_VERSION) == 0);
    }
    uint64_t end = chunk.data;
    while (chunk_block_next(&chunk, &block)) {
        struct chunk_block found;
        INVARIANT(block.position == end);
        end += block.bytes;
        INVARIANT(chunk_find_offset(&chunk, block.first, &found) && found.number == block.number);
        INVARIANT(chunk_find_time(&chunk, block.ts_us, &found) && found.number <= block.number);
        bool is_read = read_block(&chunk, &block, bytes, false, &content);
        INVARIANT(!read_block(&chunk, &block, bytes, true, &content) || is_read);
        if (is_read && key != NULL) {
            INVARIANT(memcmp(original->data + block.position, bytes.data + block.position,
                             block.bytes) == 0);
        }
    }
    INVARIANT(end == chunk.data + (uint64_t) chunk.bytes);
    buf_release(&content);
    chunk_close(&chunk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf original = {0};
    struct buf chunk = {0};
    if (size == 0) {
        return 0;
    }
    const uint8_t *key = (data[0] & FLAG_ENCRYPTED) != 0 ? KEY : NULL;
    if ((data[0] & FLAG_RAW) != 0) {
        key = NULL;
        buf_append(&chunk, span_make(data + 1, size - 1));
    } else {
        build(key, data[0], &original);
        buf_append(&chunk, buf_span(&original));
        patch(&chunk, data + 1, size - 1);
    }
    if ((data[0] & FLAG_REPAIRED) != 0) {
        repair(&chunk);
    }
    look(buf_span(&chunk), &original, key);
    buf_release(&chunk);
    buf_release(&original);
    return 0;
}
