/* The cache of unpacked batches. */
#include "common/wire/batch.h"
#include "logd/records/unpacked.h"
#include "tests/unit/common/packed/sample.h"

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
        ck_assert_int_eq(unpacked_get_part(cache, i % STREAMS, offset, &plain), 0);
        uint32_t skip = offset - (uint32_t) plain->base;
        ck_assert(batch_slice(buf_span(&sample.plain), offset - 1, 1, 1, &wanted, &count) == 0);
        ck_assert(batch_slice(plain->batch.bytes, skip, 1, 1, &got, &count) == 0);
        ck_assert(span_equal(got, wanted));
        unpacked_expect(cache, offset + 1);
    }
    ck_assert(unpackings == STREAMS && unpacked_bytes(cache) < STREAMS * sample.plain.size);

    const struct stored *whole = &packed;
    ck_assert_int_eq(unpacked_get(cache, 0, &whole), 0);
    ck_assert(span_equal(whole->batch.bytes, buf_span(&sample.plain)));
    unpacked_age(cache);
    unpacked_age(cache);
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
        ck_assert_int_eq(unpacked_get_part(cache, i % STREAMS, offset, &plain), 0);
        uint32_t skip = offset - (uint32_t) plain->base;
        ck_assert(batch_slice(plain->batch.bytes, skip, RECORDS, PAGE_BYTES, &page, &count) == 0);
        done[i % STREAMS] += count;
        if (skip + count < plain->count) {
            unpacked_expect(cache, offset + count);
        }
    }
    ck_assert_uint_eq(unpackings, STREAMS);
    ck_assert_uint_lt(unpacked_bytes(cache), STREAMS * sample.plain.size);
}
