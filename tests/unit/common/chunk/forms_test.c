/* Chunks with packed batches, plain ones and blanks: each way to copy them keeps records and form. */
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/chunk/stitch.h"
#include "common/wire/batch.h"
#include "tests/lib/files.h"
#include "tests/unit/common/packed/sample.h"

enum { BATCHES = 60, RECORDS = 40 };
enum form { PACKED, PLAIN, BLANK };

static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";

/* The samples stay until the test ends. */
static struct sample sample_of(uint64_t number)
{
    static struct sample samples[BATCHES];
    if (samples[number].packed.size == 0) {
        struct prng lot;
        prng_init(&lot, test_seed() * BATCHES + number);
        samples[number] = sample_make(&lot, RECORDS, 1000, SAMPLE_MS);
    }
    return samples[number];
}

static enum form form_of(uint64_t number)
{
    return number % 7 == 5 ? BLANK : number % 7 == 2 ? PLAIN : PACKED;
}

/* Neighbours often have the same time. */
static void write_batches(uint64_t begin, uint64_t end, struct buf *out)
{
    struct chunk_writer *writer = chunk_writer_new(&(struct chunk_options){0});
    for (uint64_t i = begin; i < end; i++) {
        struct sample sample = sample_of(i);
        struct span forms[] = {buf_span(&sample.packed), buf_span(&sample.plain), {0}};
        ck_assert_int_eq(chunk_writer_add(writer, 1 + i * RECORDS, RECORDS,
                                          form_of(i) == BLANK ? 0 : 1 + i / 4, forms[form_of(i)]),
                         0);
    }
    ck_assert_int_eq(chunk_writer_finish(writer, out), 0);
    chunk_writer_destroy(&writer);
}

static void check_batch(struct chunk_batch batch, bool is_stored)
{
    uint64_t number = (batch.base - 1) / RECORDS;
    struct sample sample = sample_of(number);
    bool is_packed = is_stored && form_of(number) == PACKED && batch.count == RECORDS;
    struct chunk_batch wanted = {1 + number * RECORDS, RECORDS, 1 + number / 4,
                                 buf_span(is_packed ? &sample.packed : &sample.plain)};
    ck_assert_int_eq(chunk_batch_cut(&wanted, batch.base, batch.base + batch.count), 0);
    ck_assert(form_of(number) == BLANK
                  ? batch.batch.size == 0
                  : span_equal(batch.batch, wanted.batch) && batch.ts_us == wanted.ts_us);
}

static void check_chunk(const struct buf *file, const uint8_t *key, uint64_t first, uint64_t end)
{
    LOCAL_BUF(content);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    ck_assert_int_eq(chunk_open(&chunk, buf_span(file), key), 0);
    ck_assert(chunk.has_packed && chunk.has_blanks);
    for (int is_stored = 0; is_stored < 2; is_stored++) {
        uint64_t next = first;
        for (struct chunk_block block = {0}; chunk_block_next(&chunk, &block);) {
            struct chunk_records records;
            struct span stored = span_make(file->data + block.position, block.bytes);
            ck_assert_int_eq((is_stored ? chunk_read_stored : chunk_read)(&chunk, &block, stored,
                                                                          &content, &records),
                             0);
            for (struct chunk_batch batch; chunk_batch_next(&records, &batch) == 1;
                 next += batch.count) {
                ck_assert_uint_eq(batch.base, next);
                check_batch(batch, is_stored);
            }
        }
        ck_assert_uint_eq(next, end);
    }
}

TEST(packed_batches_are_copied_into_a_block_without_compression)
{
    LOCAL_BUF(file);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block = {0};
    write_batches(0, 2, &file);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&file), NULL), 0);
    ck_assert(chunk_block_next(&chunk, &block));
    ck_assert_uint_eq(block.bytes, block.raw_bytes);
    ck_assert(chunk.has_packed && !chunk.has_blanks);
}

TEST(packed_batches_stay_packed_in_an_encrypted_copy_unless_they_are_cut)
{
    enum { FROM = 10, END = (BATCHES - 3) * RECORDS - 10 };
    LOCAL_BUF(file);
    LOCAL_BUF(copy);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    write_batches(0, BATCHES, &file);
    check_chunk(&file, NULL, 1, 1 + BATCHES * RECORDS);
    struct chunk_writer *writer =
        chunk_writer_new(&(struct chunk_options){.key = KEY, .key_id = {{1}}});
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&file), NULL), 0);
    ck_assert_int_eq(chunk_writer_join(writer, &chunk,
                                       span_make(file.data + chunk.data, chunk.bytes), FROM, END),
                     0);
    ck_assert_int_eq(chunk_writer_finish(writer, &copy), 0);
    chunk_writer_destroy(&writer);
    check_chunk(&copy, KEY, FROM, END);
}

TEST(stitched_chunks_are_like_one_that_was_written_at_once)
{
    LOCAL_BUF(parts);
    LOCAL_BUF(blocks);
    LOCAL_BUF(file);
    const struct chunk_options options = {0};
    struct stitch stitch = {0};
    struct chunk whole CLOSED_BY(chunk_close) = {0};
    struct chunk stitched CLOSED_BY(chunk_close) = {0};
    for (uint64_t i = 0; i < BATCHES; i += 2) {
        write_batches(i, i + 2, &parts);
    }
    for (struct span rest = buf_span(&parts), more; rest.size != 0; buf_append(&blocks, more)) {
        ck_assert_int_eq(stitch_add(&stitch, &rest, blocks.size != 0 ? &options : NULL, &more), 0);
    }
    stitch_finish(&stitch);
    buf_append(&stitch.heads, buf_span(&blocks));
    check_chunk(&stitch.heads, NULL, 1, 1 + BATCHES * RECORDS);
    write_batches(0, BATCHES, &file);
    ck_assert_int_eq(chunk_open(&whole, buf_span(&file), NULL), 0);
    ck_assert_int_eq(chunk_open(&stitched, buf_span(&stitch.heads), NULL), 0);
    ck_assert_uint_eq(stitched.sum.size, whole.sum.size);
    ck_assert_uint_eq(stitched.sum.records, whole.sum.records);
    ck_assert_uint_eq(stitched.last_ts_us, whole.last_ts_us);
    buf_release(&stitch.heads);
}

/* The example replaces what is no text. */
static struct span only_ascii(struct buf *text)
{
    size_t size = 0;
    for (size_t i = 0; i < text->size; i++) {
        text->data[size] = text->data[i];
        size += text->data[i] < 128;
    }
    return span_make(text->data, size);
}

TEST(the_python_example_reads_packed_batches)
{
    LOCAL_BUF(file);
    LOCAL_BUF(wanted);
    write_batches(0, BATCHES, &file);
    for (unsigned i = 0; i < BATCHES; i++) {
        struct sample sample = sample_of(i);
        struct span rest = buf_span(&sample.plain);
        struct batch_record record;
        for (unsigned n = 1; form_of(i) != BLANK && batch_next(&rest, &record) == 1; n++) {
            buf_printf(&wanted, "%u %u ", i * RECORDS + n, 1 + i / 4);
            buf_append(&wanted, record.payload);
            buf_append_byte(&wanted, '\n');
        }
    }
    const char *path = STR_FORMAT(600, "%s/chunk", test_folder());
    test_write(path, file.data, file.size);
    const char *command = STR_FORMAT(700, "/usr/bin/python3 examples/read_chunk.py %s", path);
    FILE *output = popen(command, "re"); // NOLINT(cert-env33-c)
    ck_assert_ptr_nonnull(output);
    buf_reset(&file);
    buf_advance(&file, fread(buf_reserve(&file, 3 * wanted.size), 1, 3 * wanted.size, output));
    ck_assert_int_eq(pclose(output), 0);
    ck_assert(span_equal(only_ascii(&file), only_ascii(&wanted)));
}
