/* The cache of unpacked batches. */
#include "common/wire/batch.h"
#include "logd/records/unpacked.h"
#include "tests/unit/common/packed/sample.h"

static int read_page(struct unpacked *cache, uint64_t stream, uint64_t offset, uint64_t bytes,
                     const struct stored **stored)
{
    return unpacked_read(cache, stream, (struct unpacked_ask){offset, UINT32_MAX, bytes}, stored);
}

TEST(unpacked_serves_more_readers_than_it_can_keep_whole_batches_for)
{
    enum { STREAMS = 60, RECORDS = 600, ROUNDS = 5 };
    struct prng lot;
    uint64_t unpackings = 0;
    prng_init(&lot, test_seed());
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, RECORDS, 5000, SAMPLE_MS);
    struct payload *bytes CLOSED_BY(payload_unref) = payload_copy(buf_span(&sample.packed));
    struct unpacked *cache CLOSED_BY(unpacked_destroy) = unpacked_new(1000, &unpackings);
    const struct stored packed = {1, RECORDS, 1, {bytes, payload_span(bytes)}};
    struct span wanted;
    struct span got;
    uint32_t count;
    for (uint32_t i = 0; i < STREAMS * ROUNDS; i++) {
        const struct stored *plain = &packed;
        uint32_t offset = 1 + i / STREAMS;
        ck_assert_int_eq(read_page(cache, i % STREAMS, offset, 1, &plain), 0);
        uint32_t skip = offset - (uint32_t) plain->base;
        ck_assert(batch_slice(buf_span(&sample.plain), offset - 1, 1, 1, &wanted, &count) == 0);
        ck_assert(batch_slice(plain->batch.bytes, skip, 1, 1, &got, &count) == 0);
        ck_assert(span_equal(got, wanted));
    }
    ck_assert(unpackings == STREAMS && unpacked_bytes(cache) < STREAMS * sample.plain.size);

    const struct stored *whole = &packed;
    ck_assert_int_eq(unpacked_get(cache, 0, &whole), 0);
    ck_assert(span_equal(whole->batch.bytes, buf_span(&sample.plain)));
    for (unsigned i = 0; i < UNPACKED_AGE_MAX; i++) {
        unpacked_age(cache);
    }
    ck_assert_uint_eq(unpacked_bytes(cache), 0);
}

TEST(unpacked_shares_its_room_among_the_readers_of_large_batches)
{
    enum { STREAMS = 60, RECORDS = 600, PAGE_BYTES = 64 << 10, ROUNDS = 5 };
    struct prng lot;
    uint64_t unpackings = 0;
    prng_init(&lot, 1);
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, RECORDS, 5000, SAMPLE_MS);
    struct payload *bytes CLOSED_BY(payload_unref) = payload_copy(buf_span(&sample.packed));
    struct unpacked *cache CLOSED_BY(unpacked_destroy) = unpacked_new(1000, &unpackings);
    const struct stored packed = {1, RECORDS, 1, {bytes, payload_span(bytes)}};
    uint32_t done[STREAMS] = {0};
    struct span page;
    uint32_t count;
    for (uint32_t i = 0; i < STREAMS * ROUNDS; i++) {
        const struct stored *plain = &packed;
        uint32_t offset = 1 + done[i % STREAMS];
        ck_assert_int_eq(read_page(cache, i % STREAMS, offset, PAGE_BYTES, &plain), 0);
        uint32_t skip = offset - (uint32_t) plain->base;
        ck_assert(batch_slice(plain->batch.bytes, skip, RECORDS, PAGE_BYTES, &page, &count) == 0);
        done[i % STREAMS] += count;
    }
    ck_assert_uint_eq(unpackings, STREAMS);
    ck_assert_uint_lt(unpacked_bytes(cache), STREAMS * sample.plain.size);
}

/* The records differ only in their times. */
static struct sample sample_of_zeros(uint32_t count)
{
    static const uint8_t zeros[SAMPLE_VALUE_MAX];
    struct sample self = {0};
    LOCAL_BUF(kafka);
    LOCAL_BUF(compressed);
    for (uint32_t i = 0; i < count; i++) {
        LOCAL_BUF(record);
        buf_append_byte(&record, 0);
        sample_number(&record, i); /* time */
        sample_number(&record, i); /* offset */
        sample_bytes(&record, span_of("key"));
        sample_bytes(&record, span_make(zeros, sizeof(zeros)));
        sample_number(&record, 0); /* headers */
        sample_bytes(&kafka, buf_span(&record));
    }
    sample_compress(PACKED_LZ4, buf_span(&kafka), &compressed);
    struct packed_source source = {.codec = PACKED_LZ4,
                                   .count = count,
                                   .first_ms = SAMPLE_MS,
                                   .records = buf_span(&compressed)};
    ck_assert(packed_make(&source, compressed.size, SIZE_MAX, &kafka, &self.packed));
    ck_assert_int_eq(packed_unpack(buf_span(&self.packed), &kafka, &self.plain), 0);
    return self;
}

TEST(unpacked_unpacks_once_for_many_readers_of_batches_that_compress_well)
{
    enum { STREAMS = 24, RECORDS = 200, PAGE_BYTES = 100 << 10 };
    uint64_t unpackings = 0;
    struct sample sample CLOSED_BY(sample_release) = sample_of_zeros(RECORDS);
    struct payload *bytes CLOSED_BY(payload_unref) = payload_copy(buf_span(&sample.packed));
    struct unpacked *cache CLOSED_BY(unpacked_destroy) = unpacked_new(1000, &unpackings);
    const struct stored packed = {1, RECORDS, 1, {bytes, payload_span(bytes)}};
    uint32_t done[STREAMS] = {0};
    struct span wanted;
    struct span page;
    uint32_t count;
    for (uint32_t i = 0, ended = 0; ended < STREAMS; i = (i + 1) % STREAMS) {
        if (done[i] == RECORDS) {
            continue;
        }
        const struct stored *plain = &packed;
        ck_assert_int_eq(read_page(cache, i, 1 + done[i], PAGE_BYTES, &plain), 0);
        uint32_t skip = 1 + done[i] - (uint32_t) plain->base;
        ck_assert(batch_slice(plain->batch.bytes, skip, RECORDS, PAGE_BYTES, &page, &count) == 0);
        ck_assert(
            batch_slice(buf_span(&sample.plain), done[i], count, PAGE_BYTES, &wanted, &count) == 0);
        ck_assert(span_equal(page, wanted));
        done[i] += count;
        ended += done[i] == RECORDS;
    }
    ck_assert_uint_eq(unpackings, STREAMS);
}

TEST(unpacked_unpacks_at_most_twice_for_groups_that_look_ahead_and_go_back)
{
    enum { STREAMS = 24, RECORDS = 200, ROUNDS = 6 };
    uint64_t unpackings = 0;
    struct sample sample CLOSED_BY(sample_release) = sample_of_zeros(RECORDS);
    struct payload *bytes CLOSED_BY(payload_unref) = payload_copy(buf_span(&sample.packed));
    struct unpacked *cache CLOSED_BY(unpacked_destroy) = unpacked_new(1000, &unpackings);
    const struct stored packed = {1, RECORDS, 1, {bytes, payload_span(bytes)}};
    for (uint32_t i = 0; i < STREAMS * ROUNDS; i++) {
        const uint64_t offsets[] = {1 + i / STREAMS, RECORDS / 2, RECORDS};
        for (size_t j = 0; j < 3; j++) {
            const struct stored *plain = &packed;
            ck_assert_int_eq(read_page(cache, i % STREAMS, offsets[j], 1, &plain), 0);
            ck_assert(plain->base == offsets[j] && plain->count == 1);
        }
    }
    ck_assert_uint_le(unpackings, (uint64_t) 2 * STREAMS);
    ck_assert_uint_eq(unpacked_total(cache), unpackings * sample.plain.size);
}
