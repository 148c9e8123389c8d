/* amqp_codec: see the header. Owns nothing. Must never trust a length, nor recurse without a
 * limit. */
#include "common/gateways/amqp_codec.h"

#include "common/base/minmax.h"

enum { HAS_LENGTH = -1, UNKNOWN_TYPE = -2 };

const char *amqp_code_name(enum amqp_code code)
{
    static const struct {
        enum amqp_code code;
        const char *name;
    } rows[] = {
        {AMQP_NO_ROUTE, "NO_ROUTE"},
        {AMQP_CONNECTION_FORCED, "CONNECTION_FORCED"},
        {AMQP_ACCESS_REFUSED, "ACCESS_REFUSED"},
        {AMQP_NOT_FOUND, "NOT_FOUND"},
        {AMQP_RESOURCE_LOCKED, "RESOURCE_LOCKED"},
        {AMQP_PRECONDITION_FAILED, "PRECONDITION_FAILED"},
        {AMQP_FRAME_ERROR, "FRAME_ERROR"},
        {AMQP_SYNTAX_ERROR, "SYNTAX_ERROR"},
        {AMQP_COMMAND_INVALID, "COMMAND_INVALID"},
        {AMQP_CHANNEL_ERROR, "CHANNEL_ERROR"},
        {AMQP_UNEXPECTED_FRAME, "UNEXPECTED_FRAME"},
        {AMQP_RESOURCE_ERROR, "RESOURCE_ERROR"},
        {AMQP_NOT_ALLOWED, "NOT_ALLOWED"},
        {AMQP_NOT_IMPLEMENTED, "NOT_IMPLEMENTED"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].code == code) {
            return rows[i].name;
        }
    }
    return "INTERNAL_ERROR";
}

/* --- reading --- */

struct span amqp_read_bytes(struct amqp_reader *self, size_t size)
{
    self->has_failed |= size > self->rest.size;
    if (self->has_failed || size == 0) {
        return span_of("");
    }
    struct span bytes = span_make(self->rest.data, size);
    self->rest = span_after(self->rest, size);
    return bytes;
}

uint64_t amqp_read_number(struct amqp_reader *self, size_t size)
{
    struct span bytes = amqp_read_bytes(self, size);
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

struct span amqp_read_short(struct amqp_reader *self)
{
    return amqp_read_bytes(self, amqp_read_number(self, 1));
}

struct span amqp_read_long(struct amqp_reader *self)
{
    return amqp_read_bytes(self, amqp_read_number(self, 4));
}

struct span amqp_read_table(struct amqp_reader *self)
{
    struct span table = amqp_read_long(self);
    self->has_failed |= !amqp_table_is_valid(table);
    return self->has_failed ? span_of("") : table;
}

static int size_of_type(uint8_t type)
{
    switch (type) {
    case 'V':
        return 0;
    case 't':
    case 'b':
    case 'B':
        return 1;
    case 's':
    case 'u':
        return 2;
    case 'I':
    case 'i':
    case 'f':
        return 4;
    case 'D':
        return 5;
    case 'l':
    case 'L':
    case 'd':
    case 'T':
        return 8;
    case 'S':
    case 'x':
    case 'F':
    case 'A':
        return HAS_LENGTH;
    default:
        return UNKNOWN_TYPE;
    }
}

static bool value_take(struct amqp_reader *reader, struct span *ret_rest,
                       struct amqp_value *ret_value)
{
    uint8_t type = (uint8_t) amqp_read_number(reader, 1);
    int size = size_of_type(type);
    struct span bytes = size < 0 ? amqp_read_long(reader) : amqp_read_bytes(reader, (size_t) size);
    if (reader->has_failed || size == UNKNOWN_TYPE) {
        return false;
    }
    *ret_value = (struct amqp_value){type, bytes};
    *ret_rest = reader->rest;
    return true;
}

bool amqp_array_next(struct span *rest, struct amqp_value *ret_value)
{
    return rest->size != 0 && value_take(&(struct amqp_reader){.rest = *rest}, rest, ret_value);
}

bool amqp_table_next(struct span *rest, struct span *ret_name, struct amqp_value *ret_value)
{
    struct amqp_reader reader = {.rest = *rest};
    *ret_name = amqp_read_short(&reader);
    return !reader.has_failed && value_take(&reader, rest, ret_value);
}

bool amqp_table_is_valid(struct span table)
{
    struct amqp_value open[AMQP_NESTING_MAX]; /* what is left of each */
    size_t depth = 0;
    open[depth++] = (struct amqp_value){'F', table};
    while (depth != 0) {
        struct amqp_value *top = &open[depth - 1];
        struct amqp_value value;
        struct span name;
        if (top->bytes.size == 0) {
            depth--;
        } else if (top->type == 'F' ? !amqp_table_next(&top->bytes, &name, &value)
                                    : !amqp_array_next(&top->bytes, &value)) {
            return false;
        } else if (value.type == 'F' || value.type == 'A') {
            if (depth == AMQP_NESTING_MAX) {
                return false;
            }
            open[depth++] = value;
        }
    }
    return true;
}

struct amqp_value amqp_table_find(struct span table, struct span name)
{
    struct amqp_value value;
    for (struct span found; amqp_table_next(&table, &found, &value);) {
        if (span_equal(found, name)) {
            return value;
        }
    }
    return (struct amqp_value){0, span_of("")};
}

bool amqp_value_integer(struct amqp_value value, int64_t *ret_number)
{
    if (value.type == 0 || strchr("bsIlLBui", value.type) == NULL || value.bytes.size == 0) {
        return false;
    }
    bool is_negative = strchr("Bui", value.type) == NULL && value.bytes.data[0] > INT8_MAX;
    uint64_t number = is_negative ? UINT64_MAX : 0;
    for (size_t i = 0; i < value.bytes.size; i++) {
        number = number << 8 | value.bytes.data[i];
    }
    *ret_number = (int64_t) number;
    return true;
}

/* --- writing --- */

static void number_write(uint8_t *at, size_t size, uint64_t number)
{
    for (; size != 0; number >>= 8) {
        at[--size] = (uint8_t) number;
    }
}

void amqp_put_number(struct buf *out, size_t size, uint64_t number)
{
    number_write(buf_reserve(out, size), size, number);
    buf_advance(out, size);
}

void amqp_put_short(struct buf *out, struct span text)
{
    text.size = min_u64(text.size, AMQP_SHORT_MAX);
    buf_append_byte(out, (uint8_t) text.size);
    buf_append(out, text);
}

void amqp_put_long(struct buf *out, struct span bytes)
{
    amqp_put_number(out, 4, bytes.size);
    buf_append(out, bytes);
}

void amqp_put_value(struct buf *array, struct amqp_value value)
{
    buf_append_byte(array, value.type);
    if (size_of_type(value.type) == HAS_LENGTH) {
        amqp_put_number(array, 4, value.bytes.size);
    }
    buf_append(array, value.bytes);
}

void amqp_put_field(struct buf *table, struct span name, struct amqp_value value)
{
    amqp_put_short(table, name);
    amqp_put_value(table, value);
}

void amqp_put_text_field(struct buf *table, const char *name, struct span text)
{
    amqp_put_field(table, span_of(name), (struct amqp_value){'S', text});
}

void amqp_put_integer_field(struct buf *table, const char *name, int64_t number)
{
    amqp_put_short(table, span_of(name));
    buf_append_byte(table, 'l');
    amqp_put_number(table, 8, (uint64_t) number);
}

void amqp_put_bool_field(struct buf *table, const char *name, bool is_true)
{
    uint8_t byte = is_true;
    amqp_put_field(table, span_of(name), (struct amqp_value){'t', span_make(&byte, 1)});
}

size_t amqp_frame_begin(struct buf *out, enum amqp_frame_type type, uint16_t channel)
{
    amqp_put_number(out, AMQP_FRAME_HEAD, (uint64_t) type << 48 | (uint64_t) channel << 32);
    return out->size;
}

void amqp_frame_end(struct buf *out, size_t begin)
{
    number_write(out->data + begin - 4, 4, out->size - begin);
    buf_append_byte(out, AMQP_FRAME_END);
}
