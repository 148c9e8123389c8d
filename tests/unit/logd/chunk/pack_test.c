/* pack: makes an object from the chunks that have the records of a stream. */
#include "logd/chunk/pack.h"

#include <string.h>

#include "common/base/rand.h"
#include "common/chunk/chunk.h"
#include "common/chunk/writer.h"
#include "common/wire/batch.h"
#include "tests/lib/test.h"

enum { RECORDS = 1000, BYTES = 1000 };

static const struct uuid STREAM = {{1}};

/* Store a chunk with the records [first, end). Each has its offset and the time offset / 10. */
static void add(struct chunks *chunks, uint64_t first, uint64_t end)
{
    struct chunk_options options = {.stream = STREAM};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    struct buf bytes CLOSED_BY(buf_release) = {0};
    uint64_t payload[BYTES / sizeof(uint64_t)] = {0};
    while (first < end) {
        struct buf batch CLOSED_BY(buf_release) = {0};
        uint64_t base = first;
        do {
            payload[0] = first++;
            batch_append(&batch, span_make(payload, sizeof(payload)), span_make(NULL, 0),
                         span_make(NULL, 0), span_make(NULL, 0));
        } while (first < end && first % 10 != 0);
        ck_assert_int_eq(
            chunk_writer_add(writer, base, (uint32_t) (first - base), base / 10, buf_span(&batch)),
            0);
    }
    ck_assert_int_eq(chunk_writer_finish(writer, &bytes), 0);
    ck_assert_int_eq(chunks_add(chunks, buf_span(&bytes), 0), 0);
}

static void ignore(void *ud)
{
    (void) ud;
}

/* Check that a chunk has the records [next, end), each once. */
static void check(struct span bytes, uint64_t next, uint64_t end)
{
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct chunk_block block = {0};
    ck_assert_int_eq(chunk_open(&chunk, bytes, NULL), 0);
    while (chunk_block_next(&chunk, &block)) {
        struct buf content CLOSED_BY(buf_release) = {0};
        struct chunk_records records;
        struct chunk_batch batch;
        struct span stored = span_make(bytes.data + block.position, block.bytes);
        ck_assert_int_eq(chunk_read(&chunk, &block, stored, &content, &records), 0);
        while (chunk_batch_next(&records, &batch) == 1) {
            struct batch_record record;
            ck_assert_uint_eq(batch.base, next);
            while (batch_next(&batch.batch, &record) == 1) {
                ck_assert_int_eq(memcmp(record.payload.data, &next, sizeof(next)), 0);
                ck_assert_uint_eq(batch.ts_us, next / 10);
                next++;
            }
        }
    }
    ck_assert_uint_eq(next, end);
}

/* Chunks with repaired records overlap older ones. */
TEST(an_object_has_each_record_once_however_the_chunks_overlap)
{
    struct chunks *chunks CLOSED_BY(chunks_close) = NULL;
    struct chunk_options options = {.stream = STREAM};
    struct prng prng;
    prng_init(&prng, 1);
    ck_assert_int_eq(chunks_open(test_folder(), NULL, &chunks), 0);
    add(chunks, 1, RECORDS);
    for (unsigned i = 0; i < 20; i++) {
        uint64_t from = 1 + prng_below(&prng, 10);
        struct pack *pack CLOSED_BY(pack_destroy) = pack_new(chunks, &STREAM, &options, from);
        struct slice content CLOSED_BY(slice_release) = {0};
        struct chunk_object object;
        pack_fill(pack, UINT64_MAX, UINT64_MAX);
        ck_assert_int_eq(pack_start(pack, ignore, NULL), 0);
        ck_assert_int_eq(pack_take(pack, &content, &object), 0);
        ck_assert_uint_eq(object.first, from);
        ck_assert_uint_eq(object.last, RECORDS - 1);
        check(content.bytes, from, RECORDS);
        uint64_t first = 10 + prng_below(&prng, RECORDS - 20);
        add(chunks, first, first + 1 + prng_below(&prng, RECORDS - first));
    }
}
