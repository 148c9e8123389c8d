/* chunk: what the writer was given can be read at every offset and time; damaged, forged and
 * foreign chunks are refused; the example in Python reads the same. */
#include "common/chunk/chunk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/chunk/check.h"
#include "common/chunk/key.h"
#include "common/chunk/private.h"
#include "common/chunk/writer.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/lib/files.h"

static const uint8_t KEY[CHUNK_KEY_BYTES] = "0123456789abcdef0123456789ABCDE";
static const uint8_t OTHER_KEY[CHUNK_KEY_BYTES] = "another key";

static struct chunk_options options_with(const uint8_t *key)
{
    struct chunk_options options = {.stream = {{7, 7, 7}}, .key = key};
    options.key_id.bytes[0] = key != NULL ? 9 : 0;
    return options;
}

/* The batch that record `base` begins; its size and content follow from the offset. */
static void add(struct chunk_writer *writer, uint64_t base, uint32_t count, uint64_t ts_us,
                size_t payload_bytes)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    char *payload = mem_new(payload_bytes + 32);
    for (uint32_t i = 0; i < count; i++) {
        int size =
            snprintf(payload, payload_bytes + 32, "record %llu ", (unsigned long long) (base + i));
        if ((size_t) size < payload_bytes) {
            memset(payload + size, 'a' + (int) (base % 26), payload_bytes - (size_t) size);
            size = (int) payload_bytes;
        }
        batch_append(&batch, span_make(payload, (size_t) size), span_make(NULL, 0),
                     span_make(NULL, 0), span_make(NULL, 0));
    }
    mem_free(payload);
    ck_assert_int_eq(chunk_writer_add(writer, base, count, ts_us, buf_span(&batch)), 0);
}

static void finish(struct chunk_writer **writer, struct buf *out)
{
    ck_assert_int_eq(chunk_writer_finish(*writer, out), 0);
    chunk_writer_destroy(writer);
}

/* 1,000 batches of one to three records from offset 100 on, at times 1000, 1010 and so on. Returns
 * the offset after the last one. */
static uint64_t make(const uint8_t *key, size_t payload_bytes, struct buf *out)
{
    struct chunk_options options = options_with(key);
    struct chunk_writer *writer = chunk_writer_new(&options);
    uint64_t base = 100;
    for (uint32_t i = 0; i < 1000; i++) {
        add(writer, base, 1 + i % 3, 1000 + i / 2 * 10, payload_bytes);
        base += 1 + i % 3;
    }
    finish(&writer, out);
    return base;
}

static int read_block(const struct chunk *chunk, const struct buf *bytes,
                      const struct chunk_block *block, struct buf *content,
                      struct chunk_records *records)
{
    ck_assert_uint_le(block->position + block->bytes, bytes->size);
    return chunk_read(chunk, block, span_make(bytes->data + block->position, block->bytes), content,
                      records);
}

/* Read all records. Returns their number, and the first error. */
static uint64_t read_all(const struct chunk *chunk, const struct buf *bytes, int *ret_error)
{
    struct buf content CLOSED_BY(buf_release) = {0};
    struct chunk_block block = {0};
    struct chunk_records records;
    struct chunk_batch batch;
    uint64_t count = 0;
    *ret_error = 0;
    while (*ret_error == 0 && chunk_block_next(chunk, &block)) {
        *ret_error = read_block(chunk, bytes, &block, &content, &records);
        int more = *ret_error == 0 ? 1 : 0;
        while (more == 1 && (more = chunk_batch_next(&records, &batch)) == 1) {
            struct batch_record record;
            for (uint64_t i = 0; batch_next(&batch.batch, &record) == 1; i++) {
                char expected[40];
                int size = snprintf(expected, sizeof(expected), "record %llu ",
                                    (unsigned long long) (batch.base + i));
                ck_assert_uint_ge(record.payload.size, (size_t) size);
                ck_assert_int_eq(memcmp(record.payload.data, expected, (size_t) size), 0);
                count++;
            }
        }
        *ret_error = *ret_error == 0 ? more : *ret_error;
    }
    return count;
}

static void reads_back(const uint8_t *key)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    size_t head = 0;
    int error = 0;
    uint64_t end = make(key, 700, &bytes);
    ck_assert_int_eq(chunk_head_bytes(span_make(bytes.data, CHUNK_HEADER_BYTES), &head), 0);
    ck_assert_int_eq(chunk_open(&chunk, span_make(bytes.data, head), key), 0);
    ck_assert_uint_eq(chunk.first, 100);
    ck_assert_uint_eq(chunk.last, end - 1);
    ck_assert_uint_eq(chunk.first_ts_us, 1000);
    ck_assert_uint_eq(chunk.last_ts_us, 5990);
    ck_assert_uint_eq(chunk.data, head);
    ck_assert_uint_eq(chunk.data + chunk.bytes, bytes.size);
    ck_assert_uint_eq(chunk.stream.bytes[2], 7);
    ck_assert_uint_gt(chunk.blocks, 5);
    ck_assert_uint_eq(read_all(&chunk, &bytes, &error), end - 100);
    ck_assert_int_eq(error, 0);
    struct uuid id = chunk_key_id(buf_span(&bytes));
    ck_assert_int_eq(uuid_is_nil(&id), key == NULL);
}

TEST(a_chunk_returns_the_records_that_were_written)
{
    reads_back(NULL);
}

TEST(an_encrypted_chunk_returns_the_records_that_were_written)
{
    reads_back(KEY);
}

/* Add a whole chunk, as chunk_writer_finish made it. */
static int join(struct chunk_writer *writer, const struct buf *bytes, const uint8_t *key,
                uint64_t from)
{
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    ck_assert_int_eq(chunk_open(&chunk, buf_span(bytes), key), 0);
    return chunk_writer_join(writer, &chunk,
                             span_make(bytes->data + chunk.data, bytes->size - chunk.data), from,
                             UINT64_MAX);
}

/* Join a chunk from `from` on with the next one. */
static void joins(const uint8_t *key, const uint8_t *new_key, uint64_t from)
{
    struct buf first CLOSED_BY(buf_release) = {0};
    struct buf second CLOSED_BY(buf_release) = {0};
    struct buf joined CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_options options = options_with(key);
    int error = 0;
    uint64_t end = make(key, 700, &first);
    struct chunk_writer *writer = chunk_writer_new(&options);
    add(writer, end + 5, 3, 7000, 10); /* five records before it are missing */
    finish(&writer, &second);
    options = options_with(new_key);
    writer = chunk_writer_new(&options);
    ck_assert_int_eq(join(writer, &first, key, from), 0);
    ck_assert_int_eq(join(writer, &second, key, end), 0);
    ck_assert_int_eq(join(writer, &second, key, end), ERR_BAD_REQUEST);
    finish(&writer, &joined);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&joined), new_key), 0);
    ck_assert_uint_eq(chunk.first, from > 100 ? from : 100);
    ck_assert_uint_eq(chunk.last, end + 7);
    ck_assert_uint_eq(chunk.last_ts_us, 7000);
    ck_assert_uint_eq(read_all(&chunk, &joined, &error), end - chunk.first + 3);
    ck_assert_uint_eq(chunk.sum.records, end - chunk.first + 3);
    ck_assert_int_eq(error, 0);
}

TEST(chunks_are_joined_and_encrypted_without_losing_a_record)
{
    joins(NULL, KEY, 0);
    joins(KEY, NULL, 0);
    joins(KEY, OTHER_KEY, 0);
    for (uint64_t from = 100; from < 600; from += 41) {
        joins(NULL, KEY, from);
    }
}

TEST(a_damaged_chunk_cannot_be_joined)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk_options options = options_with(KEY);
    struct chunk_writer *writer = chunk_writer_new(&options);
    (void) make(NULL, 700, &bytes);
    bytes.data[bytes.size - 10] ^= 1;
    ck_assert_int_eq(join(writer, &bytes, NULL, 0), ERR_CORRUPT);
    chunk_writer_destroy(&writer);
}

TEST(each_offset_and_time_is_found)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct buf content CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block;
    struct chunk_records records;
    struct chunk_batch batch;
    uint64_t end = make(NULL, 700, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), NULL), 0);
    for (uint64_t offset = 0; offset < end; offset += 7) {
        ck_assert(chunk_find_offset(&chunk, offset, &block));
        ck_assert(offset < 100 ? block.number == 1 : block.first <= offset);
        ck_assert_uint_gt(block.first + block.records, offset);
    }
    ck_assert(!chunk_find_offset(&chunk, end, &block));
    uint64_t newest = 0;
    for (uint64_t ts_us = 995; ts_us <= 5990; ts_us += 5) {
        /* The first record with this time or a later one is in this block or begins the next. */
        ck_assert(chunk_find_time(&chunk, ts_us, &block));
        ck_assert(block.number == 1 || block.ts_us < ts_us);
        ck_assert_int_eq(read_block(&chunk, &bytes, &block, &content, &records), 0);
        while (chunk_batch_next(&records, &batch) == 1) {
            newest = batch.ts_us;
        }
        ck_assert(newest >= ts_us || (chunk_block_next(&chunk, &block) && block.ts_us >= ts_us));
    }
    ck_assert(!chunk_find_time(&chunk, 5991, &block));
}

/* Else logd would refuse the records that follow when a stream is restored. */
TEST(a_copied_head_is_not_newer_than_the_next_record)
{
    static const struct uuid OTHER = {{8}};
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block = {0};
    make(KEY, 700, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), 0);
    while (chunk_block_next(&chunk, &block)) {
        struct buf head CLOSED_BY(buf_release) = {0};
        struct chunk copy CLOSED_BY(chunk_close) = {0};
        uint64_t end = block.first + block.records;
        ck_assert_int_eq(chunk_copy_head(&chunk, &OTHER, end, &head), 0);
        ck_assert_int_eq(chunk_open(&copy, buf_span(&head), NULL), 0);
        ck_assert_uint_eq(copy.last, end - 1);
        ck_assert_uint_ge(copy.last_ts_us, block.ts_us);
        struct chunk_block next = block;
        if (chunk_block_next(&chunk, &next)) {
            ck_assert_uint_le(copy.last_ts_us, next.ts_us);
        } else {
            ck_assert_uint_eq(copy.last_ts_us, chunk.last_ts_us);
        }
    }
    ck_assert_uint_gt(chunk.blocks, 3);
}

TEST(times_are_kept_for_each_batch)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct buf content CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block = {0};
    struct chunk_records records;
    struct chunk_batch batch;
    struct chunk_options options = options_with(NULL);
    struct chunk_writer *writer = chunk_writer_new(&options);
    add(writer, 1, 2, 50, 0);
    add(writer, 3, 1, 50, 0);
    add(writer, 4, 5, 60, 0);
    finish(&writer, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), NULL), 0);
    ck_assert(chunk_block_next(&chunk, &block));
    ck_assert_int_eq(read_block(&chunk, &bytes, &block, &content, &records), 0);
    ck_assert_int_eq(chunk_batch_next(&records, &batch), 1);
    ck_assert(batch.base == 1 && batch.count == 3 && batch.ts_us == 50);
    ck_assert_int_eq(chunk_batch_next(&records, &batch), 1);
    ck_assert(batch.base == 4 && batch.count == 5 && batch.ts_us == 60);
    ck_assert_int_eq(chunk_batch_next(&records, &batch), 0);
}

TEST(damaged_records_may_be_left_out)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block;
    struct chunk_options options = options_with(KEY);
    struct chunk_writer *writer = chunk_writer_new(&options);
    int error = 0;
    add(writer, 1, 5, 10, 0);
    add(writer, 9, 1, 11, 0);
    finish(&writer, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), 0);
    ck_assert(chunk_find_offset(&chunk, 6, &block));
    ck_assert_uint_eq(block.first, 9);
    ck_assert_uint_eq(read_all(&chunk, &bytes, &error), 6);
    ck_assert_int_eq(error, 0);
}

TEST(batches_that_do_not_follow_are_refused)
{
    struct chunk_options options = options_with(NULL);
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    add(writer, 5, 5, 10, 0);
    ck_assert_int_eq(chunk_writer_add(writer, 9, 1, 10, span_of("x")), ERR_BAD_REQUEST);
    ck_assert_int_eq(chunk_writer_add(writer, 10, 1, 9, span_of("x")), ERR_BAD_REQUEST);
    ck_assert_int_eq(chunk_writer_add(writer, 10, 0, 10, span_of("x")), ERR_BAD_REQUEST);
    ck_assert_int_eq(chunk_writer_add(writer, UINT64_MAX, 1, 10, span_of("x")), ERR_BAD_REQUEST);
    ck_assert_int_eq(chunk_writer_add(writer, 10, 1, 10, span_make("x", (32 << 20) + 1)),
                     ERR_TOO_LARGE);
}

TEST(a_chunk_is_full_at_8_mib_also_if_nothing_can_be_compressed)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_options options = options_with(KEY);
    struct chunk_writer *writer = chunk_writer_new(&options);
    struct prng random;
    uint64_t base = 0;
    int error = 0;
    enum { PAYLOAD_BYTES = 300000 };
    char *payload = mem_new(PAYLOAD_BYTES);
    prng_init(&random, 5);
    for (size_t i = 0; i < PAYLOAD_BYTES; i++) {
        payload[i] = (char) prng_next(&random);
    }
    while (!chunk_writer_is_full(writer)) {
        struct buf batch CLOSED_BY(buf_release) = {0};
        int size = snprintf(payload, 40, "record %llu ", (unsigned long long) base);
        payload[size] = 'x';
        batch_append(&batch, span_make(payload, PAYLOAD_BYTES), span_make(NULL, 0),
                     span_make(NULL, 0), span_make(NULL, 0));
        ck_assert_int_eq(chunk_writer_add(writer, base++, 1, 1, buf_span(&batch)), 0);
    }
    mem_free(payload);
    finish(&writer, &bytes);
    ck_assert_uint_gt(bytes.size, 8 << 20);
    ck_assert_uint_lt(bytes.size, 9 << 20);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), 0);
    ck_assert_uint_eq(read_all(&chunk, &bytes, &error), base);
    ck_assert_int_eq(error, 0);
}

TEST(a_flipped_bit_is_found_wherever_it_is)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    uint64_t end = make(NULL, 10, &bytes);
    for (size_t at = 0; at < bytes.size; at += at < 300 ? 1 : 97) {
        struct chunk chunk CLOSED_BY(chunk_close) = {0};
        bytes.data[at] ^= 4;
        int error = chunk_open(&chunk, buf_span(&bytes), NULL);
        if (error == 0) {
            ck_assert_uint_lt(read_all(&chunk, &bytes, &error), end - 100);
        }
        ck_assert(error == ERR_CORRUPT || (error == ERR_BAD_FORMAT && at < CHUNK_HEADER_BYTES));
        bytes.data[at] ^= 4;
    }
}

/* Correct the checksums of a changed chunk, as an attacker could. */
static void forge_checksums(struct buf *bytes)
{
    size_t head = 0;
    ck_assert_int_eq(chunk_head_bytes(buf_span(bytes), &head), 0);
    size_t position = head;
    for (size_t at = CHUNK_HEADER_BYTES; at < head; at += ENTRY_SIZE) {
        uint32_t size = bytes_get_u32(bytes->data + at + ENTRY_BYTES);
        bytes_put_u32(bytes->data + at + ENTRY_CRC,
                      crc32c_extend(0, span_make(bytes->data + position, size)));
        position += size;
    }
    bytes_put_u32(bytes->data + AT_CRC,
                  crc32c_extend(0, span_make(bytes->data + AT_DATA, head - AT_DATA)));
}

TEST(an_encrypted_chunk_cannot_be_forged)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    (void) make(KEY, 10, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), OTHER_KEY), ERR_CORRUPT);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), NULL), ERR_CORRUPT);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), 0);

    /* a block: its checksum in the index changes, too, and so the head's tag is wrong */
    struct chunk_block block = {0};
    ck_assert(chunk_block_next(&chunk, &block));
    bytes.data[block.position + 5] ^= 1;
    forge_checksums(&bytes);
    chunk_close(&chunk);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), ERR_CORRUPT);
    bytes.data[block.position + 5] ^= 1;

    /* the time of the last record */
    forge_checksums(&bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), 0);
    chunk_close(&chunk);
    bytes.data[AT_LAST_TS + 2] ^= 1;
    forge_checksums(&bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), ERR_CORRUPT);

    /* a whole chunk without encryption */
    buf_reset(&bytes);
    (void) make(NULL, 10, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), KEY), ERR_CORRUPT);
}

TEST(the_same_records_are_encrypted_differently_each_time)
{
    struct buf one CLOSED_BY(buf_release) = {0};
    struct buf two CLOSED_BY(buf_release) = {0};
    (void) make(KEY, 10, &one);
    (void) make(KEY, 10, &two);
    ck_assert_uint_eq(one.size, two.size);
    ck_assert_int_ne(memcmp(one.data + AT_SALT, two.data + AT_SALT, SALT_BYTES), 0);
    ck_assert_int_ne(memcmp(one.data + one.size - 500, two.data + two.size - 500, 400), 0);
}

/* The time that `make` gives this record. */
static uint64_t time_of(uint64_t offset)
{
    /* Three batches have six records; two batches have the same time. */
    uint64_t i = offset - 100;
    uint64_t batch = i / 6 * 3 + (i % 6 >= 3 ? 2 : i % 6 >= 1 ? 1 : 0);
    return 1000 + batch / 2 * 10;
}

static void write_file(const char *path, struct span content)
{
    test_write(path, content.data, content.size);
}

/* Run the example, with the Python that has Debian's packages. Returns the number of lines that are
 * as expected, or -1 if it fails. */
static int python_reads(const struct buf *bytes, const char *key)
{
    char path[600];
    char command[2100];
    char line[200];
    int count = 0;
    bool is_right = true;
    uint64_t offset = 100;
    (void) snprintf(path, sizeof(path), "%s/chunk", test_folder());
    write_file(path, buf_span(bytes));
    (void) snprintf(command, sizeof(command), "/usr/bin/python3 examples/read_chunk.py %s %s 2>&1",
                    path, key);
    FILE *output = popen(command, "re"); // NOLINT(cert-env33-c)
    ck_assert_ptr_nonnull(output);
    while (fgets(line, sizeof(line), output) != NULL) {
        char expected[200];
        (void) snprintf(expected, sizeof(expected), "%llu %llu record %llu \n",
                        (unsigned long long) offset, (unsigned long long) time_of(offset),
                        (unsigned long long) offset);
        if (strcmp(line, expected) != 0 && is_right) {
            (void) fprintf(stderr, "python: %sexpected: %s", line, expected);
            is_right = false;
        }
        offset++;
        count++;
    }
    return pclose(output) == 0 && is_right ? count : -1;
}

TEST(the_python_example_reads_chunks)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    char key[2 * CHUNK_KEY_BYTES + 1];
    for (size_t i = 0; i < CHUNK_KEY_BYTES; i++) {
        (void) snprintf(key + 2 * i, 3, "%02x", KEY[i]);
    }
    uint64_t end = make(NULL, 0, &bytes);
    ck_assert_int_eq(python_reads(&bytes, ""), (int) (end - 100));
    buf_reset(&bytes);
    (void) make(KEY, 0, &bytes);
    ck_assert_int_eq(python_reads(&bytes, key), (int) (end - 100));
}

TEST(the_python_example_reads_objects_of_the_store_with_the_master_key)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct buf state CLOSED_BY(buf_release) = {0};
    struct buf keys CLOSED_BY(buf_release) = {0};
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    char files[1300];
    char keys_path[600];
    char state_path[600];
    const struct chunk_options options = options_with(KEY);
    ck_assert_int_eq(chunk_key_wrap(OTHER_KEY, &options.key_id, KEY, wrapped), 0);
    pb_append_bytes(&state, STREAM_HEAD__KEY_ID, uuid_span(&options.key_id));
    pb_append_bytes(&state, STREAM_HEAD__WRAPPED, span_make(wrapped, sizeof(wrapped)));
    for (size_t i = 0; i < 2 * CHUNK_KEY_BYTES; i++) { /* a wrong key, then the right one */
        buf_printf(&keys, "%02x%s", i < CHUNK_KEY_BYTES ? KEY[i] : OTHER_KEY[i - CHUNK_KEY_BYTES],
                   i % CHUNK_KEY_BYTES == CHUNK_KEY_BYTES - 1 ? "\n" : "");
    }
    (void) snprintf(keys_path, sizeof(keys_path), "%s/keys", test_folder());
    (void) snprintf(state_path, sizeof(state_path), "%s/state", test_folder());
    write_file(keys_path, buf_span(&keys));
    write_file(state_path, buf_span(&state));
    (void) snprintf(files, sizeof(files), "%s %s", keys_path, state_path);
    uint64_t end = make(KEY, 0, &bytes);
    ck_assert_int_eq(python_reads(&bytes, files), (int) (end - 100));
}

/* Three chunks with ten records each, in one file. */
static void make_three(const uint8_t *key, struct buf *out)
{
    struct chunk_options options = options_with(key);
    struct buf chunks[3] = {{0}, {0}, {0}};
    for (uint64_t i = 0; i < 3; i++) {
        struct chunk_writer *writer = chunk_writer_new(&options);
        for (uint64_t record = 0; record < 10; record++) {
            uint64_t offset = 100 + i * 10 + record;
            add(writer, offset, 1, time_of(offset), 0);
        }
        finish(&writer, &chunks[i]);
    }
    ck_assert_int_eq(chunk_join(chunks, 3, out), 0);
    for (size_t i = 0; i < 3; i++) {
        buf_release(&chunks[i]);
    }
}

TEST(a_file_may_have_several_chunks)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    make_three(NULL, &bytes);
    ck_assert_int_eq(python_reads(&bytes, ""), 30);
    buf_reset(&bytes);
    make_three(KEY, &bytes);
    size_t at = 0;
    for (uint64_t i = 0; i < 3; i++) {
        struct chunk chunk CLOSED_BY(chunk_close) = {0};
        struct buf rest = {.data = bytes.data + at, .size = bytes.size - at};
        int error = 0;
        ck_assert_int_eq(chunk_open(&chunk, buf_span(&rest), KEY), 0);
        ck_assert_uint_eq(chunk.first, 100 + i * 10);
        ck_assert_uint_eq(read_all(&chunk, &rest, &error), 10);
        ck_assert_int_eq(error, 0);
        at += chunk.head.size;
    }
}

/* --- checking a file --- */

struct checked {
    const struct buf *file;
    unsigned intact;
    unsigned damaged;
    uint64_t offset; /* of the last damaged block */
};

static int get_bytes(void *ud, uint64_t position, size_t size, struct buf *out)
{
    const struct checked *self = ud;
    uint64_t left = position < self->file->size ? self->file->size - position : 0;
    buf_append(out, span_make(self->file->data + position, size < left ? size : (size_t) left));
    return 0;
}

static void count_block(void *ud, const struct uuid *stream, const struct chunk_block *block,
                        bool is_intact)
{
    struct checked *self = ud;
    ck_assert_uint_eq(stream->bytes[0], 7);
    *(is_intact ? &self->intact : &self->damaged) += 1;
    self->offset = is_intact ? self->offset : block->first;
}

static int check(const struct buf *file, struct checked *ret_checked)
{
    *ret_checked = (struct checked){.file = file};
    return chunk_check(&(struct chunk_check){get_bytes, count_block, ret_checked});
}

TEST(each_damaged_byte_of_a_file_is_found)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct checked checked;
    size_t heads = 0;
    make_three(NULL, &bytes);
    ck_assert_int_eq(chunk_heads_bytes(buf_span(&bytes), &heads), 0);
    ck_assert_int_eq(check(&bytes, &checked), 0);
    ck_assert_uint_eq(checked.intact, 3);
    ck_assert_uint_eq(checked.damaged, 0);
    for (size_t at = 0; at < bytes.size; at++) {
        bytes.data[at] ^= 0x10;
        int error = check(&bytes, &checked);
        ck_assert_msg(at < heads ? error != 0 : error == 0 && checked.damaged == 1, "byte %zu", at);
        bytes.data[at] ^= 0x10;
    }
    size_t size = bytes.size;
    bytes.size--; /* cut short */
    ck_assert_int_eq(check(&bytes, &checked), 0);
    ck_assert_uint_eq(checked.damaged, 1);
    ck_assert_uint_eq(checked.offset, 120);
    bytes.size = heads; /* all blocks are in the object store */
    ck_assert_int_eq(check(&bytes, &checked), 0);
    ck_assert_uint_eq(checked.damaged + checked.intact, 0);
    bytes.size = size;
}

TEST(blanks_stand_for_removed_records_and_survive_joining)
{
    LOCAL_BUF(bytes);
    LOCAL_BUF(joined);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_options options = options_with(NULL);
    struct chunk_writer *writer = chunk_writer_new(&options);
    uint64_t offset = 102;
    int error = 0;
    ck_assert_int_eq(chunk_writer_add(writer, 1, 50, 0, (struct span){0}), 0);
    ck_assert_int_eq(chunk_writer_add(writer, 51, 49, 0, (struct span){0}), 0);
    add(writer, 100, 1, time_of(100), 0);
    add(writer, 101, 1, time_of(101), 0);
    for (; offset < UINT64_C(5) << 30; offset += CHUNK_BLANK_MAX) {
        ck_assert_int_eq(chunk_writer_add(writer, offset, CHUNK_BLANK_MAX, 0, (struct span){0}), 0);
    }
    finish(&writer, &bytes);
    ck_assert_int_eq(python_reads(&bytes, ""), 2);
    writer = chunk_writer_new(&options);
    ck_assert_int_eq(join(writer, &bytes, NULL, 70), 0);
    add(writer, offset, 3, time_of(101), 0);
    finish(&writer, &joined);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&joined), NULL), 0);
    ck_assert(chunk.has_blanks && chunk.first == 70 && chunk.last == offset + 2);
    ck_assert_uint_eq(read_all(&chunk, &joined, &error), 5);
    ck_assert_int_eq(error, 0);
}

TEST(a_chunk_for_gets_has_small_blocks_and_without_blanks_the_old_version)
{
    LOCAL_BUF(bytes);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_writer *writer = chunk_writer_new(&(struct chunk_options){.is_for_gets = true});
    int error = 0;
    add(writer, 1, 1000, 5, 200);
    finish(&writer, &bytes);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&bytes), NULL), 0);
    ck_assert_uint_eq(bytes_get_u16(bytes.data + AT_VERSION), 1);
    for (struct chunk_block block = {0}; chunk_block_next(&chunk, &block);) {
        ck_assert_uint_le(block.raw_bytes, 17 << 10);
    }
    ck_assert_uint_eq(read_all(&chunk, &bytes, &error), 1000);
}
