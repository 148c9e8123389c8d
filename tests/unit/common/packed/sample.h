/* sample: random records as a Kafka producer writes them, and as they must be read. */
#ifndef TESTS_UNIT_COMMON_PACKED_SAMPLE_H
#define TESTS_UNIT_COMMON_PACKED_SAMPLE_H

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include "common/base/rand.h"
#include "common/packed/packed.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/record_size.h"
#include "tests/lib/test.h"

enum { SAMPLE_KEYS = 20, SAMPLE_MS = 1000, SAMPLE_VALUE_MAX = 20000 };

struct sample {
    struct buf packed;
    struct buf plain;
};

static inline void sample_release(struct sample *self)
{
    buf_release(&self->packed);
    buf_release(&self->plain);
}

static inline void sample_compress(unsigned codec, struct span bytes, struct buf *out)
{
    size_t size = 2 * bytes.size + 1024;
    uint8_t *to = buf_reserve(out, size);
    if (codec == PACKED_GZIP) {
        z_stream stream = {.next_in = bytes.data,
                           .avail_in = (uInt) bytes.size,
                           .next_out = to,
                           .avail_out = (uInt) size};
        ck_assert_int_eq(deflateInit2(&stream, 1, Z_DEFLATED, 16 + MAX_WBITS, 8, 0), Z_OK);
        ck_assert_int_eq(deflate(&stream, Z_FINISH), Z_STREAM_END);
        size = stream.total_out;
        ck_assert_int_eq(deflateEnd(&stream), Z_OK);
    } else if (codec == PACKED_SNAPPY) {
        ck_assert(snappy_compress((const char *) bytes.data, bytes.size, (char *) to, &size) == 0);
    } else if (codec == PACKED_LZ4) {
        LZ4F_preferences_t wishes = {.frameInfo.blockMode = LZ4F_blockIndependent};
        size = LZ4F_compressFrame(to, size, bytes.data, bytes.size, &wishes);
    } else {
        size = ZSTD_compress(to, size, bytes.data, bytes.size, 1);
    }
    buf_advance(out, size);
}

static inline void sample_number(struct buf *out, int64_t value)
{
    uint8_t *at = buf_reserve(out, PB_VARINT_SIZE_MAX);
    uint64_t zigzag = (uint64_t) (value < 0 ? -2 * value - 1 : 2 * value);
    buf_advance(out, (size_t) (pb_put_varint(at, zigzag) - at));
}

static inline void sample_bytes(struct buf *out, struct span bytes)
{
    sample_number(out, bytes.data != NULL ? (int64_t) bytes.size : -1);
    buf_append(out, bytes);
}

/* Sometimes null or empty. */
static inline struct span sample_vary(struct prng *lot, struct span usual)
{
    uint64_t kind = prng_below(lot, 12);
    return kind == 0 ? (struct span){0} : kind == 1 ? span_of("") : usual;
}

static inline void sample_record(struct prng *lot, const struct packed_source *source,
                                 size_t value_max, struct buf *kafka, struct buf *plain)
{
    static uint8_t text[SAMPLE_VALUE_MAX];
    const char name[] = {'k', '.', (char) ('a' + prng_below(lot, SAMPLE_KEYS))};
    struct span key = sample_vary(lot, span_make(name, sizeof(name)));
    struct span value = sample_vary(lot, span_make(text, prng_below(lot, value_max)));
    int64_t delta_ms = (int64_t) prng_below(lot, SAMPLE_MS) - SAMPLE_MS / 2;
    int64_t headers = (int64_t) prng_below(lot, 3);
    LOCAL_BUF(own);
    for (size_t i = 0; i < value.size / 3; i += sizeof(uint64_t)) {
        uint64_t noise = prng_next(lot);
        memcpy(text + i, &noise, sizeof(noise));
    }
    buf_append_byte(&own, 0);
    sample_number(&own, delta_ms);
    sample_number(&own, source->count);
    sample_bytes(&own, key);
    sample_bytes(&own, value);
    sample_number(&own, headers);
    size_t record = pb_begin(plain, RECORD_BATCH__RECORDS);
    if (value.size != 0) {
        pb_append_bytes(plain, RECORD__PAYLOAD, value);
    }
    if (key.data != NULL) {
        pb_append_bytes(plain, RECORD__KEY, key);
    }
    for (; headers != 0; headers--) {
        struct span content = sample_vary(lot, span_make(text, prng_below(lot, 150)));
        size_t header = pb_begin(plain, RECORD__HEADERS);
        sample_bytes(&own, span_of("name"));
        sample_bytes(&own, content);
        pb_append_bytes(plain, HEADER__NAME, span_of("name"));
        if (content.data != NULL) {
            pb_append_bytes(plain, HEADER__VALUE, content);
        }
        pb_end(plain, header);
    }
    pb_append_varint(plain, RECORD__EVENT_MS, (uint64_t) (source->first_ms + delta_ms));
    if (value.data == NULL) {
        pb_append_varint(plain, RECORD__IS_NULL, 1);
    }
    pb_end(plain, record);
    sample_bytes(kafka, buf_span(&own));
}

/* The keys are "k.a", "k.b" and so on. The times lie around `first_ms`, within SAMPLE_MS. */
static inline struct sample sample_make(struct prng *lot, uint64_t count, size_t value_max,
                                        uint64_t first_ms)
{
    struct sample self = {0};
    struct packed_source source = {.codec = 1 + (unsigned) prng_below(lot, PACKED_ZSTD),
                                   .first_ms = (int64_t) first_ms};
    LOCAL_BUF(kafka);
    LOCAL_BUF(unsized);
    LOCAL_BUF(compressed);
    for (; source.count < count; source.count++) {
        sample_record(lot, &source, value_max, &kafka, &unsized);
    }
    sample_compress(source.codec, buf_span(&kafka), &compressed);
    source.records = buf_span(&compressed);
    ck_assert(packed_make(&source, compressed.size, 4 << 20, &kafka, &self.packed));
    if (compressed.size < unsized.size) {
        record_sizes_share(buf_span(&unsized), compressed.size, &self.plain);
    } else {
        buf_set(&self.plain, buf_span(&unsized));
    }
    return self;
}

#endif
