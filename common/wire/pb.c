/* pb: reads and writes the protobuf wire format in place. Owns nothing and allocates nothing. Every
 * byte may come from a peer: no reader may read past the given end, or accept more than protobuf-c,
 * which reads the same bytes later. */
#include "common/wire/pb.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/json.h"

/* Read a varint of at most `size_max` bytes. Returns the position after it, or NULL. */
static const uint8_t *varint_read(const uint8_t *at, const uint8_t *end, unsigned size_max,
                                  uint64_t *ret_value)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < size_max && at != end; i++) {
        uint8_t byte = *at++;
        value |= (uint64_t) (byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            if (i == PB_VARINT_SIZE_MAX - 1 && byte > 1) {
                return NULL; /* more than 64 bits */
            }
            *ret_value = value;
            return at;
        }
    }
    return NULL;
}

/* Read the value after a tag, for all types except a short PB_BYTES. */
static const uint8_t *value_read(const uint8_t *at, const uint8_t *end, struct pb_field *field)
{
    switch (field->type) {
    case PB_VARINT:
        return varint_read(at, end, PB_VARINT_SIZE_MAX, &field->value);
    case PB_FIXED64:
        if (end - at < 8) {
            return NULL;
        }
        field->value = bytes_get_u64(at);
        return at + 8;
    case PB_FIXED32:
        if (end - at < 4) {
            return NULL;
        }
        field->value = bytes_get_u32(at);
        return at + 4;
    case PB_BYTES: {
        uint64_t size = 0;
        at = varint_read(at, end, PB_LENGTH_SIZE_MAX, &size);
        if (at == NULL || size > (uint64_t) (end - at)) {
            return NULL;
        }
        field->bytes = span_make(at, (size_t) size);
        return at + size;
    }
    default:
        return NULL; /* groups (3, 4), and types that do not exist (6, 7) */
    }
}

bool pb_take_varint(struct span *rest, uint64_t *ret_value)
{
    if (rest->size == 0) {
        return false;
    }
    const uint8_t *end = rest->data + rest->size;
    const uint8_t *at = varint_read(rest->data, end, PB_VARINT_SIZE_MAX, ret_value);
    if (at != NULL) {
        *rest = span_make(at, (size_t) (end - at));
    }
    return at != NULL;
}

int pb_next(struct span *rest, struct pb_field *ret_field)
{
    if (rest->size == 0) {
        return 0;
    }
    const uint8_t *at = rest->data;
    const uint8_t *end = at + rest->size;
    uint64_t tag = *at++;
    if (tag >= 0x80) {
        at = varint_read(rest->data, end, PB_TAG_SIZE_MAX, &tag);
        if (at == NULL || tag > UINT32_MAX) {
            return ERR_PROTOCOL;
        }
    }
    struct pb_field field = {.number = (uint32_t) (tag >> 3), .type = (enum pb_type)(tag & 7)};
    if (field.number == 0) {
        return ERR_PROTOCOL;
    }
    if (field.type == PB_BYTES && at != end && *at < 0x80) {
        size_t size = *at++;
        if (size > (size_t) (end - at)) {
            return ERR_PROTOCOL;
        }
        field.bytes = span_make(at, size);
        at += size;
    } else {
        at = value_read(at, end, &field);
        if (at == NULL) {
            return ERR_PROTOCOL;
        }
    }
    *ret_field = field;
    *rest = span_make(at, (size_t) (end - at));
    return 1;
}

/* Are these eight bytes ASCII without a NUL? */
static bool text_is_plain(const uint8_t *at)
{
    static const uint64_t ones = UINT64_C(0x0101010101010101);
    static const uint64_t tops = UINT64_C(0x8080808080808080);
    uint64_t word = bytes_load_u64(at);
    return ((word | (word - ones)) & tops) == 0;
}

bool pb_is_text(struct span bytes)
{
    while (bytes.size != 0) {
        size_t step = 8;
        if (bytes.size < 8 || !text_is_plain(bytes.data)) {
            step = bytes.data[0] < 0x80 ? bytes.data[0] != 0 : utf8_size(bytes);
        }
        if (step == 0) {
            return false;
        }
        bytes = span_after(bytes, step);
    }
    return true;
}

uint8_t *pb_put_varint(uint8_t *out, uint64_t value)
{
    while (value >= 0x80) {
        *out++ = (uint8_t) (value | 0x80);
        value >>= 7;
    }
    *out++ = (uint8_t) value;
    return out;
}

uint8_t *pb_put_tag(uint8_t *out, uint32_t number, enum pb_type type)
{
    return pb_put_varint(out, (uint64_t) number << 3 | (uint64_t) type);
}

void pb_append_varint(struct buf *out, uint32_t number, uint64_t value)
{
    uint8_t *start = buf_reserve(out, (size_t) PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX);
    uint8_t *at = pb_put_varint(pb_put_tag(start, number, PB_VARINT), value);
    buf_advance(out, (size_t) (at - start));
}

void pb_append_fixed64(struct buf *out, uint32_t number, uint64_t value)
{
    uint8_t *start = buf_reserve(out, (size_t) PB_TAG_SIZE_MAX + 8);
    uint8_t *at = pb_put_tag(start, number, PB_FIXED64);
    bytes_put_u32(at, (uint32_t) value); /* gcc makes a loop of bytes_put_u64 */
    bytes_put_u32(at + 4, (uint32_t) (value >> 32));
    buf_advance(out, (size_t) (at - start) + 8);
}

void pb_append_bytes(struct buf *out, uint32_t number, struct span bytes)
{
    uint8_t *start = buf_reserve(out, (size_t) PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX + bytes.size);
    uint8_t *at = pb_put_varint(pb_put_tag(start, number, PB_BYTES), bytes.size);
    span_copy(at, bytes);
    buf_advance(out, (size_t) (at - start) + bytes.size);
}

size_t pb_begin(struct buf *out, uint32_t number)
{
    uint8_t *start = buf_reserve(out, PB_TAG_SIZE_MAX + 1);
    uint8_t *at = pb_put_tag(start, number, PB_BYTES);
    buf_advance(out, (size_t) (at - start) + 1); /* most lengths take one byte */
    return out->size;
}

void pb_end(struct buf *out, size_t begin)
{
    size_t size = out->size - begin;
    size_t more = pb_varint_size(size) - 1;
    if (more != 0) {
        (void) buf_reserve(out, more);
        buf_advance(out, more);
        memmove(out->data + begin + more, out->data + begin, size);
    }
    (void) pb_put_varint(out->data + begin - 1, size);
}

void pb_append_without(struct buf *out, struct span message, uint32_t number)
{
    struct pb_field field;
    for (struct span at = message; pb_next(&message, &field) == 1; at = message) {
        if (field.number != number) {
            buf_append(out, span_make(at.data, at.size - message.size));
        }
    }
}
