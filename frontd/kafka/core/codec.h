/* codec: reads and writes Kafka's messages in all versions. A message is a table of fields, each
 * with the versions that have it. The codec knows how flexible versions encode lengths and tags.
 *
 *     KAFKA_READ(in, GET_BYTES(STRING, &group), GET(I32, &rebalance_ms, .since = 1),
 *                SKIP(I64, .since = 2, .before = 5), GET(ARRAY, &count));
 *     for (int64_t i = 0; i < count && !in->is_bad; i++) {
 *         KAFKA_READ(in, GET_BYTES(STRING, &name), SKIP(TAGS));
 *     }
 *     KAFKA_WRITE(out, PUT(I32, 0, .since = 1), PUT_BYTES(STRING, group), PUT_TAGS());
 *
 * Each struct in an array ends with TAGS. The variable of an absent field does not change. */
#ifndef FRONTD_KAFKA_CORE_CODEC_H
#define FRONTD_KAFKA_CORE_CODEC_H

#include "common/base/buf.h"

enum { KAFKA_ITEMS_MAX = 100000 }; /* of all arrays of a request together */

enum kafka_kind {
    /* numbers: variables are int64_t */
    KAFKA_I8, /* also booleans */
    KAFKA_I16,
    KAFKA_I32,
    KAFKA_I64,
    KAFKA_ARRAY, /* the number of items, which follow; -1: null */
    KAFKA_TAGS,  /* tagged fields: all are skipped, and none is written */
    /* bytes: variables are spans. Null is read as a span whose data is NULL */
    KAFKA_STRING,   /* such a span is written as the empty string */
    KAFKA_NULLABLE, /* a string; such a span is written as null */
    KAFKA_BYTES,    /* such a span is written as empty */
    KAFKA_UUID,     /* an empty span is written as zeros */
};

struct kafka_field {
    enum kafka_kind kind;
    int16_t since;  /* the first version that has the field */
    int16_t before; /* the first version that no longer has it; 0: none */
    int64_t number;
    struct span bytes;
    int64_t *to_number;
    struct span *to_bytes;
};

/* A copy remembers a position, so a request can be read twice. */
struct kafka_in {
    struct span rest;
    int16_t version;
    bool is_flexible;
    bool is_bad; /* something was malformed: from then on, numbers are 0 and spans are empty */
    uint32_t items;
};

struct kafka_out {
    struct buf bytes;
    int16_t version;
    bool is_flexible;
};

#define GET(what, ...)                                                                             \
    {                                                                                              \
        .kind = KAFKA_##what, .to_number = __VA_ARGS__                                             \
    }
#define GET_BYTES(what, ...)                                                                       \
    {                                                                                              \
        .kind = KAFKA_##what, .to_bytes = __VA_ARGS__                                              \
    }
#define SKIP(...)                                                                                  \
    {                                                                                              \
        .kind = KAFKA_##__VA_ARGS__                                                                \
    }
#define PUT(what, ...)                                                                             \
    {                                                                                              \
        .kind = KAFKA_##what, .number = __VA_ARGS__                                                \
    }
#define PUT_BYTES(what, ...)                                                                       \
    {                                                                                              \
        .kind = KAFKA_##what, .bytes = __VA_ARGS__                                                 \
    }
#define PUT_TAGS(...)                                                                              \
    {                                                                                              \
        .kind = KAFKA_TAGS, __VA_ARGS__                                                            \
    }

#define KAFKA_FIELDS(...)                                                                          \
    (const struct kafka_field[]){__VA_ARGS__},                                                     \
        sizeof((const struct kafka_field[]){__VA_ARGS__}) / sizeof(struct kafka_field)
#define KAFKA_READ(in, ...)   kafka_read((in), KAFKA_FIELDS(__VA_ARGS__))
#define KAFKA_WRITE(out, ...) kafka_write((out), KAFKA_FIELDS(__VA_ARGS__))

/* Spans point into the request. No array has more items than bytes are left. */
void kafka_read(struct kafka_in *in, const struct kafka_field *fields, size_t count);
void kafka_write(struct kafka_out *out, const struct kafka_field *fields, size_t count);

/* For an array whose length is not known yet: write its items between these two calls. Arrays may
 * be nested. kafka_end_array gets what kafka_begin_array returned. */
size_t kafka_begin_array(const struct kafka_out *out);
void kafka_end_array(struct kafka_out *out, size_t begin, int64_t count);

/* The parts of records. */
struct span kafka_take(struct kafka_in *in, uint64_t size);
/* Take an array of numbers of this size. They do not count for KAFKA_ITEMS_MAX. */
struct span kafka_take_numbers(struct kafka_in *in, size_t size);
/* Writes at most 10 bytes, and returns the position after them. */
uint8_t *kafka_put_varint(uint8_t *at, int64_t value);
/* Overwrite `size` bytes with a big-endian number. */
void kafka_put_number(uint8_t *at, size_t size, int64_t value);

#endif
