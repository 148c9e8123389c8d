/* Kafka's batches cannot span 2^31 offsets, but removed records can. */
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/core/records.h"
#include "tests/lib/test.h"

static void expect_batch(struct kafka_in *all, int64_t first, int64_t last)
{
    struct kafka_in in = {0};
    int64_t base = 0;
    int64_t last_delta = 0;
    KAFKA_READ(all, GET(I64, &base), GET_BYTES(BYTES, &in.rest));
    KAFKA_READ(&in, SKIP(I32), SKIP(I8), SKIP(I32), SKIP(I16), GET(I32, &last_delta));
    ck_assert_int_eq(base, first);
    ck_assert_int_eq(base + last_delta, last);
}

TEST(a_long_gap_ends_a_batch)
{
    const int64_t far = INT64_C(1) << 32;
    const uint64_t skips[] = {0, 4, (uint64_t) far - 6};
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    LOCAL_BUF(out);
    pb_append_varint(&meta, READ_OK__BASE_OFFSET, 1);
    for (size_t i = 0; i < 3; i++) {
        pb_append_varint(&meta, READ_OK__SKIPS, skips[i]);
        batch_append(&batch, span_of("x"), span_of(""), span_of(""), span_of(""));
    }
    struct kafka_page page = kafka_page_make(buf_span(&meta), buf_span(&batch), false);
    ck_assert_int_eq(kafka_records_write(page, &out).records, 3);
    kafka_records_write_gap(far + 1, 2 * far, 0, false, &out);
    struct kafka_in in = {.rest = buf_span(&out)};
    expect_batch(&in, 0, 5);
    expect_batch(&in, far, far);
    expect_batch(&in, 2 * far - INT32_MAX, 2 * far - 1);
    ck_assert_uint_eq(in.rest.size, 0);
}
