/* Packed batches: both forms have the same records, and whatever is doubtful stays plain. */
#include <stdlib.h>

#include "common/base/err.h"
#include "common/packed/codecs.h"
#include "common/wire/batch.h"
#include "tests/unit/common/packed/sample.h"

enum { LIMIT = 1 << 20 };

static struct span from_hex(const char *text, struct buf *out)
{
    buf_reset(out);
    for (; *text != '\0'; text += 2) {
        buf_append_byte(out, (uint8_t) strtoul((char[]){text[0], text[1], '\0'}, NULL, 16));
    }
    return buf_span(out);
}

/* Such bytes are on disks. Never change them. */
static const char *const STORED[] = {
    ("126501010200000001000000170000001f0000001b000000120000000800000006000000e803000000000000e5030"
     "00000000000e8030000000000001f8b08000000000002039363606060cae62a4bcc294d6562ca60e4616065626464"
     "000098430dce17000000"),
    ("126701020200000001000000170000001f0000001b000000120000000800000006000000e803000000000000e5030"
     "00000000000e80300000000000082534e415050590000000001000000010000001917581e000000026b0a76616c75"
     "65020268010c000502010100"),
    ("126001030200000001000000170000001f0000001b000000120000000800000006000000e803000000000000e5030"
     "00000000000e80300000000000004224d18604082170000801e000000026b0a76616c7565020268010c0005020101"
     "0000000000"),
    ("125a01040200000001000000170000001f0000001b000000120000000800000006000000e803000000000000e5030"
     "00000000000e80300000000000028b52ffd2017b900001e000000026b0a76616c7565020268010c000502010100"),
};
static const char PLAIN[] = "0a140a0576616c75651a016b22030a016830e80750050a0730e50738015002";

TEST(packed_batches_of_version_1_give_the_same_bytes_for_ever)
{
    LOCAL_BUF(stored);
    LOCAL_BUF(plain);
    for (unsigned i = 0; i < PACKED_ZSTD; i++) {
        struct span batch = from_hex(STORED[i], &stored);
        ck_assert_int_eq(packed_to_plain(&batch, &plain), 0);
        ck_assert(span_equal(batch, from_hex(PLAIN, &stored)));
    }
}

TEST(packed_batch_with_a_wrong_summary_or_without_its_end_is_corrupt)
{
    enum { BEFORE_RECORDS = 60 };
    LOCAL_BUF(stored);
    LOCAL_BUF(room);
    LOCAL_BUF(plain);
    for (unsigned i = 0; i < PACKED_ZSTD; i++) {
        struct span batch = from_hex(STORED[i], &stored);
        for (size_t at = 0; at < BEFORE_RECORDS; at++) {
            stored.data[at] ^= 0x10;
            ck_assert_int_eq(packed_unpack(batch, &room, &plain), ERR_CORRUPT);
            stored.data[at] ^= 0x10;
        }
        while (--batch.size > 2) {
            stored.data[1]--;
            ck_assert_int_eq(packed_unpack(batch, &room, &plain), ERR_CORRUPT);
        }
        ck_assert_uint_eq(plain.size, 0);
    }
}

TEST(packed_batch_has_the_records_and_the_measure_of_the_plain_one)
{
    struct prng lot;
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    uint32_t wrong;
    LOCAL_BUF(plain);
    prng_init(&lot, test_seed());
    for (unsigned i = 0; i < 300; i++) {
        uint64_t count = 1 + prng_below(&lot, i % 3 == 0 ? 2 : 150);
        struct sample sample CLOSED_BY(sample_release) =
            sample_make(&lot, count, i % 10 == 0 ? SAMPLE_VALUE_MAX : i, 16384);
        struct span batch = buf_span(&sample.packed);
        struct batch_measure told = batch_measure(batch);
        struct batch_measure real = batch_measure(buf_span(&sample.plain));
        ck_assert(told.size == real.size && told.event_ms == real.event_ms);
        ck_assert(told.has_keys == real.has_keys && told.has_untimed == real.has_untimed);
        ck_assert_uint_eq(batch_plain_bytes(batch), sample.plain.size);
        ck_assert_int_eq(batch_check(batch, &limits, &summary, &wrong), ERR_PROTOCOL);
        ck_assert_int_eq(packed_to_plain(&batch, &plain), 0);
        ck_assert(span_equal(batch, buf_span(&sample.plain)));
    }
}

/* For one record. Returns 1 if it is packed, 0 if it stays plain, or the error. */
static int try_both(unsigned codec, const struct buf *records, size_t size_max)
{
    struct packed_source source = {.codec = codec, .count = 1, .records = buf_span(records)};
    const char *problem;
    LOCAL_BUF(room);
    LOCAL_BUF(out);
    if (packed_make(&source, records->size, size_max, &room, &out)) {
        return 1;
    }
    ck_assert_uint_eq(out.size, 0);
    return packed_convert(&source, size_max, &room, &out, &problem);
}

TEST(packed_records_are_those_that_every_consumer_reads_alike)
{
    static const struct {
        const char *record;
        int result;
    } cases[] = {
        {"0c000000010100", 1},
        {"0c010000010100", 0},                  /* an attribute */
        {"0c000100010100", 0},                  /* no time */
        {"0c000002010100", 0},                  /* the number 1 */
        {"100000000101020101", 0},              /* a header without a name */
        {"160000808080808000010100", 0},        /* a number of six bytes */
        {"0c00000001010000", ERR_PROTOCOL},     /* a byte follows */
        {"0c000000011000", ERR_PROTOCOL},       /* the value is cut */
        {"0c000000030100", ERR_PROTOCOL},       /* the length -2 */
        {"1200000001010202ff01", ERR_PROTOCOL}, /* a name that is no text */
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        LOCAL_BUF(record);
        LOCAL_BUF(bytes);
        sample_compress(PACKED_LZ4, from_hex(cases[i].record, &record), &bytes);
        ck_assert_msg(try_both(PACKED_LZ4, &bytes, LIMIT) == cases[i].result, "case %zu", i);
    }
}

static struct span record_of_zeros(size_t size, struct buf *out)
{
    LOCAL_BUF(own);
    (void) from_hex("00000001", &own);
    sample_number(&own, (int64_t) size);
    memset(buf_reserve(&own, size + 1), 0, size + 1);
    buf_advance(&own, size + 1);
    sample_bytes(out, buf_span(&own));
    return buf_span(out);
}

TEST(packed_batches_have_one_frame_of_independent_blocks)
{
    LOCAL_BUF(whole);
    LOCAL_BUF(bytes);
    struct span record = record_of_zeros(200000, &whole);
    buf_advance(&bytes, LZ4F_compressFrame(buf_reserve(&bytes, LIMIT), LIMIT, record.data,
                                           record.size, NULL));
    ck_assert_int_eq(try_both(PACKED_LZ4, &bytes, LIMIT), 0);
    for (unsigned codec = PACKED_GZIP; codec <= PACKED_ZSTD; codec++) {
        buf_reset(&bytes);
        sample_compress(codec, span_make(record.data, 100), &bytes);
        sample_compress(codec, span_after(record, 100), &bytes);
        ck_assert_int_eq(try_both(codec, &bytes, LIMIT), codec == PACKED_SNAPPY ? ERR_PROTOCOL : 0);
    }
}

TEST(packed_lz4_has_no_empty_block)
{
    static const char *const blocks[] = {"", "00000080", "0100000000"};
    LOCAL_BUF(bytes);
    LOCAL_BUF(more);
    for (size_t i = 0; i < sizeof(blocks) / sizeof(*blocks); i++) {
        (void) from_hex("04224d18604082", &bytes);
        buf_append(&bytes, from_hex(blocks[i], &more));
        buf_append(&bytes, from_hex("070000800c00000001010000000000", &more));
        ck_assert_int_eq(try_both(PACKED_LZ4, &bytes, LIMIT), i == 0);
    }
    buf_reset(&more);
    struct span record = record_of_zeros(200000, &more);
    for (unsigned i = 0; i < 8; i++) { /* the optional fields are no blocks */
        LZ4F_preferences_t wishes = {.frameInfo = {.blockMode = LZ4F_blockIndependent,
                                                   .contentChecksumFlag = i & 1,
                                                   .blockChecksumFlag = i >> 1 & 1,
                                                   .contentSize = (i >> 2) * record.size}};
        buf_reset(&bytes);
        buf_advance(&bytes, LZ4F_compressFrame(buf_reserve(&bytes, LIMIT), LIMIT, record.data,
                                               record.size, &wishes));
        ck_assert_int_eq(try_both(PACKED_LZ4, &bytes, LIMIT), 1);
    }
}

TEST(packed_zstd_refers_to_nothing_beyond_its_window)
{
    enum { NOISE = 1000, DISTANCE = 450000, AT_WINDOW = 5 };
    struct prng lot;
    LOCAL_BUF(whole);
    LOCAL_BUF(bytes);
    struct span record = record_of_zeros(900000, &whole);
    prng_init(&lot, 1);
    for (size_t i = NOISE; i < NOISE + NOISE; i++) {
        whole.data[i] = whole.data[i + DISTANCE] = (uint8_t) prng_next(&lot);
    }
    sample_compress(PACKED_ZSTD, record, &bytes);
    ck_assert_uint_eq(bytes.data[AT_WINDOW], (19 - 10) << 3);
    ck_assert_int_eq(try_both(PACKED_ZSTD, &bytes, LIMIT), 1);
    bytes.data[AT_WINDOW] = (17 - 10) << 3;
    ck_assert_int_ne(try_both(PACKED_ZSTD, &bytes, LIMIT), 1);
}

TEST(packed_batches_unpack_within_their_limits)
{
    for (unsigned codec = PACKED_GZIP; codec <= PACKED_ZSTD; codec++) {
        LOCAL_BUF(record);
        LOCAL_BUF(bytes);
        size_t size = codec == PACKED_ZSTD ? PACKED_PLAIN_BYTES_MAX : LIMIT;
        sample_compress(codec, record_of_zeros(size, &record), &bytes);
        ck_assert_int_eq(try_both(codec, &bytes, size), ERR_TOO_LARGE);
        ck_assert_int_eq(try_both(codec, &bytes, size + 100), size == LIMIT);
    }
}

TEST(packed_codecs_report_a_lack_of_memory)
{
    LOCAL_BUF(room);
    ck_assert_int_eq(codecs_decompress(PACKED_LZ4, span_of("x"), SIZE_MAX, &room, NULL),
                     ERR_NO_MEMORY);
}
