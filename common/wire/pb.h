/* pb: reads and writes the protobuf wire format in place: tags, varints, lengths. Readers check all
 * bounds. Nothing is allocated. */
#ifndef COMMON_WIRE_PB_H
#define COMMON_WIRE_PB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum pb_type { PB_VARINT = 0, PB_FIXED64 = 1, PB_BYTES = 2, PB_FIXED32 = 5 };

struct pb_field {
    uint32_t number;
    enum pb_type type;
    uint64_t value;    /* the value of varint and fixed fields */
    struct span bytes; /* the content of PB_BYTES */
};

enum {
    PB_VARINT_SIZE_MAX = 10,
    PB_TAG_SIZE_MAX = 5,
    PB_LENGTH_SIZE_MAX = 5,
    PB_NUMBER_MAX = (1 << 29) - 1,
};

/* The bytes before a field's value, as one number. */
#define PB_TAG(number, type) ((number) << 3 | (type))

/* Read the next field and advance *rest. Returns 1 for a field; 0 at the end; or ERR_PROTOCOL for
 * malformed bytes: then *rest is unchanged. Also malformed: groups, field number 0 or over
 * PB_NUMBER_MAX, varints over 10 bytes or 64 bits, tags and lengths over 5 bytes, lengths past the
 * end. Varints may have needless bytes, as in protobuf. */
int pb_next(struct span *rest, struct pb_field *ret_field);

/* Read one number of a packed field, and advance *rest. Returns false if there is none. */
bool pb_take_varint(struct span *rest, uint64_t *ret_value);

/* Read fields of a message into variables:
 *
 *     int error = PB_READ(bytes, PB_TO(START__OFFSET, &offset), PB_TO(START__TS_US, &ts_us));
 *
 * If a field is repeated, the last one counts. A field of another type than its variable is
 * skipped, like an unknown one. Variables of absent fields do not change. A span points into the
 * message; its data is not NULL if the field was there. Returns 0, or ERR_PROTOCOL if malformed. */
#define PB_READ(message, ...)                                                                      \
    pb_read((message), (const struct pb_target[]){__VA_ARGS__},                                    \
            sizeof((const struct pb_target[]){__VA_ARGS__}) / sizeof(struct pb_target))
#define PB_TO(field, variable) ((struct pb_target){(field), PB_KIND(variable), (variable)})
#define PB_KIND(variable)                                                                          \
    _Generic((variable), uint64_t *: PB_TO_U64, uint32_t *: PB_TO_U32, bool *: PB_TO_BOOL,         \
             struct span *: PB_TO_SPAN)
enum pb_kind { PB_TO_U64, PB_TO_U32, PB_TO_BOOL, PB_TO_SPAN };
struct pb_target {
    uint32_t number;
    enum pb_kind kind;
    void *to;
};
int pb_read(struct span message, const struct pb_target *targets, size_t count);

/* Find the last field of this number and type in a message; empty or 0 if there is none. The search
 * ends at a malformed field. */
struct span pb_find_bytes(struct span message, uint32_t number);
uint64_t pb_find_varint(struct span message, uint32_t number);

/* Read the next item of a repeated field of bytes or messages, and advance *rest. Returns false at
 * the end, and at a malformed field. */
bool pb_next_bytes(struct span *rest, uint32_t number, struct span *ret_bytes);

/* Are these bytes UTF-8 without a NUL? Every language can read such a protobuf string. */
bool pb_is_text(struct span bytes);

/* pb_put_* write to `out`, which must have room for 10 bytes per varint. They return the new
 * position. */
static inline size_t pb_varint_size(uint64_t value)
{
    unsigned bits = 64 - (unsigned) __builtin_clzll(value | 1);
    return (bits + 6) / 7;
}
uint8_t *pb_put_varint(uint8_t *out, uint64_t value);
uint8_t *pb_put_tag(uint8_t *out, uint32_t number, enum pb_type type);

/* Append a field to a buf. */
void pb_append_varint(struct buf *out, uint32_t number, uint64_t value);
void pb_append_fixed64(struct buf *out, uint32_t number, uint64_t value);
void pb_append_bytes(struct buf *out, uint32_t number, struct span bytes);

/* Append a field, usually a message, whose bytes are written between pb_begin and pb_end. Such
 * fields may be nested. pb_end gets what pb_begin returned. */
size_t pb_begin(struct buf *out, uint32_t number);
void pb_end(struct buf *out, size_t begin);

#endif
