/* codec: see the header. Must never trust a length. */
#include "frontd/kafka/core/codec.h"

#include "common/base/minmax.h"
#include "common/wire/pb.h"

enum { UUID_SIZE = 16 };

static bool is_present(const struct kafka_field *field, int16_t version)
{
    return version >= field->since && (field->before == 0 || version < field->before);
}

/* The size of a number, or of a length in versions that are not flexible. */
static size_t size_of(enum kafka_kind kind)
{
    static const uint8_t sizes[] = {
        [KAFKA_I8] = 1,    [KAFKA_I16] = 2,    [KAFKA_I32] = 4,      [KAFKA_I64] = 8,
        [KAFKA_ARRAY] = 4, [KAFKA_STRING] = 2, [KAFKA_NULLABLE] = 2, [KAFKA_BYTES] = 4,
    };
    return sizes[kind];
}

/* --- reading --- */

struct span kafka_take(struct kafka_in *in, uint64_t size)
{
    in->is_bad |= size > in->rest.size;
    if (in->is_bad) {
        return (struct span){0};
    }
    struct span taken = span_make(in->rest.data, size);
    in->rest = span_make(in->rest.data + size, in->rest.size - size);
    return taken;
}

static uint64_t take_unsigned(struct kafka_in *in)
{
    uint64_t value = 0;
    in->is_bad |= !pb_take_varint(&in->rest, &value);
    return in->is_bad ? 0 : value;
}

static int64_t take_number(struct kafka_in *in, size_t size)
{
    struct span bytes = kafka_take(in, size);
    uint64_t value = bytes.size != 0 && bytes.data[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < bytes.size; i++) {
        value = value << 8 | bytes.data[i];
    }
    return (int64_t) value;
}

static int64_t take_length(struct kafka_in *in, enum kafka_kind kind)
{
    int64_t length =
        in->is_flexible ? (int64_t) (take_unsigned(in) - 1) : take_number(in, size_of(kind));
    in->is_bad |= length < -1 || length > (int64_t) in->rest.size ||
                  (size_of(kind) == 2 && length > INT16_MAX);
    if (kind == KAFKA_ARRAY && !in->is_bad && length > 0) {
        in->items += (uint32_t) length;
        in->is_bad = in->items > KAFKA_ITEMS_MAX;
    }
    return in->is_bad ? 0 : length;
}

struct span kafka_take_numbers(struct kafka_in *in, size_t size)
{
    int64_t count = take_length(in, KAFKA_BYTES);
    return kafka_take(in, count > 0 ? (uint64_t) count * size : 0);
}

static void skip_tags(struct kafka_in *in)
{
    for (uint64_t left = take_unsigned(in); left != 0 && !in->is_bad; left--) {
        (void) take_unsigned(in);
        (void) kafka_take(in, take_unsigned(in));
    }
}

void kafka_read(struct kafka_in *in, const struct kafka_field *fields, size_t count)
{
    for (const struct kafka_field *field = fields; field < fields + count; field++) {
        struct span bytes = {0};
        int64_t number = 0;
        if (!is_present(field, in->version)) {
            continue;
        }
        if (field->kind <= KAFKA_I64) {
            number = take_number(in, size_of(field->kind));
        } else if (field->kind == KAFKA_UUID) {
            bytes = kafka_take(in, UUID_SIZE);
        } else if (field->kind != KAFKA_TAGS) {
            number = take_length(in, field->kind);
            if (field->kind != KAFKA_ARRAY && number >= 0) {
                bytes = kafka_take(in, (uint64_t) number);
            }
        } else if (in->is_flexible) {
            skip_tags(in);
        }
        if (field->to_number != NULL) {
            *field->to_number = number;
        }
        if (field->to_bytes != NULL) {
            *field->to_bytes = bytes;
        }
    }
}

/* --- writing --- */

uint8_t *kafka_put_varint(uint8_t *at, int64_t value)
{
    return pb_put_varint(at, (uint64_t) value << 1 ^ (value < 0 ? UINT64_MAX : 0));
}

void kafka_put_number(uint8_t *at, size_t size, int64_t value)
{
    for (size_t i = 0; i < size; i++) {
        at[i] = (uint8_t) ((uint64_t) value >> 8 * (size - 1 - i));
    }
}

/* Write a number or a length. Returns its size. */
static size_t put_head(const struct kafka_out *out, uint8_t *at, enum kafka_kind kind,
                       int64_t value)
{
    if (out->is_flexible && kind > KAFKA_I64) {
        return (size_t) (pb_put_varint(at, (uint64_t) (value + 1)) - at);
    }
    kafka_put_number(at, size_of(kind), value);
    return size_of(kind);
}

void kafka_write(struct kafka_out *out, const struct kafka_field *fields, size_t count)
{
    static const uint8_t zeros[UUID_SIZE] = {0};
    for (const struct kafka_field *field = fields; field < fields + count; field++) {
        struct span bytes = field->bytes;
        int64_t number = field->number;
        if (!is_present(field, out->version)) {
            continue;
        }
        if (field->kind == KAFKA_TAGS) {
            bytes = span_make(zeros, out->is_flexible);
        } else if (field->kind == KAFKA_UUID) {
            bytes.data = bytes.size == UUID_SIZE ? bytes.data : zeros;
            bytes.size = UUID_SIZE;
        } else {
            if (field->kind > KAFKA_TAGS) {
                bytes.size = min_u64(bytes.size, size_of(field->kind) == 2 ? INT16_MAX : INT32_MAX);
                number =
                    field->kind == KAFKA_NULLABLE && bytes.data == NULL ? -1 : (int64_t) bytes.size;
            }
            uint8_t *at = buf_reserve(&out->bytes, PB_VARINT_SIZE_MAX);
            buf_advance(&out->bytes, put_head(out, at, field->kind, number));
        }
        buf_append(&out->bytes, bytes);
    }
}

size_t kafka_begin_array(const struct kafka_out *out)
{
    return out->bytes.size;
}

void kafka_end_array(struct kafka_out *out, size_t begin, int64_t count)
{
    uint8_t head[PB_VARINT_SIZE_MAX];
    size_t size = put_head(out, head, KAFKA_ARRAY, count);
    (void) buf_reserve(&out->bytes, size);
    memmove(out->bytes.data + begin + size, out->bytes.data + begin, out->bytes.size - begin);
    memcpy(out->bytes.data + begin, head, size);
    buf_advance(&out->bytes, size);
}
