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
/* Append all fields of a message, also unknown ones, except those with this number. */
void pb_append_without(struct buf *out, struct span message, uint32_t number);

/* Append a field, usually a message, whose bytes are written between pb_begin and pb_end. Such
 * fields may be nested. pb_end gets what pb_begin returned. */
size_t pb_begin(struct buf *out, uint32_t number);
void pb_end(struct buf *out, size_t begin);

#endif
