/* amqp_text: see the header. Owns nothing. What it writes is stored, so it must always read that
 * back. Must write only valid UTF-8 without control characters. */
#include "common/gateways/amqp_text.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "common/base/hex.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/words.h"

enum { NUMBER_TEXT_MAX = 40 };

static const struct type {
    const char *name;
    uint8_t code;
    uint8_t integer_size; /* 0: it is no integer */
} types[] = {
    {"longstr", 'S', 0}, {"signedint", 'I', 4},     {"long", 'l', 8},
    {"long", 'L', 8},    {"byte", 'b', 1},          {"unsignedbyte", 'B', 1},
    {"short", 's', 2},   {"unsignedshort", 'u', 2}, {"unsignedint", 'i', 4},
    {"bool", 't', 0},    {"float", 'f', 0},         {"double", 'd', 0},
    {"decimal", 'D', 0}, {"timestamp", 'T', 0},     {"binary", 'x', 0},
    {"table", 'F', 0},   {"array", 'A', 0},         {"void", 'V', 0},
};
enum { TYPE_COUNT = sizeof(types) / sizeof(types[0]) };

const char *amqp_text_type(uint8_t type)
{
    size_t at = 0;
    while (at + 1 < TYPE_COUNT && types[at].code != type) {
        at++;
    }
    return types[at].name;
}

/* The type of "short:3"; or NULL. */
static const struct type *type_of_prefix(struct span word)
{
    size_t colon = span_find(word, ':');
    for (size_t i = 0; colon != word.size && i < TYPE_COUNT; i++) {
        if (span_is(span_make(word.data, colon), types[i].name)) {
            return &types[i];
        }
    }
    return NULL;
}

/* --- values --- */

static struct amqp_value value_of_bits(uint8_t type, size_t size, uint64_t bits, uint8_t room[8])
{
    for (size_t i = 0; i < size; i++) {
        room[i] = (uint8_t) (bits >> 8 * (size - 1 - i));
    }
    return (struct amqp_value){type, span_make(room, size)};
}

static struct amqp_value value_of_integer(int64_t number, uint8_t room[8])
{
    bool is_small = number >= INT32_MIN && number <= INT32_MAX;
    return value_of_bits(is_small ? 'I' : 'l', is_small ? 4 : 8, (uint64_t) number, room);
}

union real {
    uint64_t bits;
    uint32_t few_bits;
    double wide;
    float narrow;
};

static uint64_t bits_of(struct amqp_value value)
{
    return amqp_read_number(&(struct amqp_reader){.rest = value.bytes}, value.bytes.size);
}

static double real_of(struct amqp_value value)
{
    const union real all = {.bits = bits_of(value)};
    const union real half = {.few_bits = (uint32_t) all.bits};
    return value.type == 'd' ? all.wide : (double) half.narrow;
}

struct amqp_value amqp_value_plain(struct amqp_value value, uint8_t room[8])
{
    int64_t number;
    switch (value.type) {
    case 'S':
    case 'x':
        return (struct amqp_value){'S', value.bytes};
    case 't':
        return value_of_bits('t', 1, bits_of(value) != 0, room);
    case 'f':
        return value_of_bits('d', 8, (union real){.wide = real_of(value)}.bits, room);
    case 'T':
        return value_of_integer((int64_t) bits_of(value), room);
    default:
        return amqp_value_integer(value, &number) ? value_of_integer(number, room) : value;
    }
}

bool amqp_values_equal(struct amqp_value a, struct amqp_value b)
{
    uint8_t rooms[2][8];
    a = amqp_value_plain(a, rooms[0]);
    b = amqp_value_plain(b, rooms[1]);
    return a.type == b.type && span_equal(a.bytes, b.bytes);
}

/* --- words that stand for numbers --- */

static bool integer_read(struct span word, int64_t *ret_number)
{
    bool is_negative = span_begins_with(word, span_of("-"));
    uint64_t size = 0;
    if (str_to_u64(span_after(word, is_negative), &size) != 0 ||
        size > (uint64_t) INT64_MAX + is_negative) {
        return false;
    }
    *ret_number = (int64_t) (is_negative ? 0 - size : size);
    return true;
}

static bool real_read(struct span word, double *ret_number)
{
    char text[NUMBER_TEXT_MAX];
    char *end = NULL;
    if (str_copy(text, sizeof(text), word) != 0 || strchr(text, '.') == NULL ||
        strspn(text, "0123456789.e+-") != word.size) {
        return false;
    }
    *ret_number = strtod(text, &end);
    return *end == '\0';
}

/* What a word without quotes and without a type stands for. */
static struct amqp_value value_of_word(struct span word, uint8_t room[8])
{
    int64_t number;
    union real real;
    if (integer_read(word, &number)) {
        return value_of_integer(number, room);
    }
    if (real_read(word, &real.wide)) {
        return value_of_bits('d', 8, real.bits, room);
    }
    if (span_is(word, "true") || span_is(word, "false")) {
        return value_of_bits('t', 1, span_is(word, "true"), room);
    }
    return span_is(word, "null") ? (struct amqp_value){'V', span_of("")}
                                 : (struct amqp_value){'S', word};
}

/* --- writing --- */

static void put_quoted(struct buf *out, struct span word)
{
    buf_append_byte(out, '"');
    for (size_t size; word.size != 0; word = span_after(word, size != 0 ? size : 1)) {
        size = words_plain_size(word);
        if (size == 0) {
            buf_printf(out, "\\x%02x", word.data[0]);
        } else {
            buf_append_text(out, word.data[0] == '"' || word.data[0] == '\\' ? "\\" : "");
            buf_append(out, span_make(word.data, size));
        }
    }
    buf_append_byte(out, '"');
}

static bool ends_word(uint8_t byte)
{
    return byte <= ' ' || byte == '=' || byte == '"';
}

void amqp_text_put_word(struct buf *out, struct span word)
{
    struct span rest = word;
    for (size_t size = 1; size != 0 && rest.size != 0 && !ends_word(rest.data[0]);) {
        size = rest.data[0] < 0x7f ? 1 : words_plain_size(rest); /* the call is slow for ASCII */
        rest = span_after(rest, size);
    }
    if (word.size == 0 || rest.size != 0) {
        put_quoted(out, word);
    } else {
        buf_append(out, word);
    }
}

/* With the fewest digits that give it back, and always with a point. */
static void put_real(struct buf *out, double number)
{
    char text[NUMBER_TEXT_MAX];
    for (int digits = 15; digits <= 17; digits++) {
        union real back = {
            .wide = strtod(str_format(text, sizeof(text), "%.*g", digits, number), NULL)};
        if (back.bits == (union real){.wide = number}.bits) {
            break;
        }
    }
    int size = (int) strcspn(text, ".e");
    buf_printf(out, "%.*s%s%s", size, text, text[size] == '.' ? "" : ".0", text + size);
}

void amqp_value_show(struct buf *out, struct amqp_value value)
{
    uint8_t room[8];
    int64_t number;
    value = amqp_value_plain(value, room);
    if (value.type == 'S') {
        buf_append(out, value.bytes);
    } else if (amqp_value_integer(value, &number)) {
        buf_printf(out, "%" PRId64, number);
    } else if (value.type == 'd') {
        put_real(out, real_of(value));
    } else if (value.type == 't') {
        buf_append_text(out, bits_of(value) != 0 ? "true" : "false");
    } else {
        buf_append_text(out, value.type == 'V'       ? "undefined"
                             : value.bytes.size == 0 ? "[]"
                                                     : "...");
    }
}

static void put_value(struct buf *out, struct amqp_value value)
{
    uint8_t room[8];
    int64_t number;
    if (value.type == 'S') {
        bool is_clear =
            value_of_word(value.bytes, room).type == 'S' && type_of_prefix(value.bytes) == NULL;
        (is_clear ? amqp_text_put_word : put_quoted)(out, value.bytes);
    } else if (value.type == 'V') {
        buf_append_text(out, "null");
    } else if (amqp_value_integer(value, &number)) {
        if (value_of_integer(number, room).type != value.type) {
            buf_printf(out, "%s:", amqp_text_type(value.type));
        }
        amqp_value_show(out, value);
    } else if (value.type == 't' || (value.type == 'd' && isfinite(real_of(value)))) {
        amqp_value_show(out, value);
    } else {
        buf_printf(out, "%s:", amqp_text_type(value.type));
        hex_append(out, value.bytes);
    }
}

void amqp_text_put_table(struct buf *out, struct span table)
{
    struct amqp_value value;
    for (struct span name; amqp_table_next(&table, &name, &value);) {
        amqp_text_put_word(out, name);
        buf_append_byte(out, '=');
        put_value(out, value);
        buf_append_text(out, table.size != 0 ? " " : "");
    }
}

/* --- reading --- */

static const char *take_quoted(struct span *rest, struct buf *word)
{
    for (size_t at = 1; at < rest->size; at++) {
        uint8_t byte = rest->data[at];
        struct span next = span_after(*rest, at + 1);
        if (byte == '"') {
            *rest = next;
            return NULL;
        }
        if (byte == '\\' && next.size != 0 && (next.data[0] == '"' || next.data[0] == '\\')) {
            byte = rest->data[++at];
        } else if (byte == '\\') {
            if (next.size < 3 || next.data[0] != 'x' ||
                !hex_read(span_make(next.data + 1, 2), &byte, 1)) {
                return "in quotes, a backslash must begin \\\", \\\\ or \\xNN";
            }
            at += 3;
        }
        buf_append_byte(word, byte);
    }
    return "the closing quote is missing";
}

static const char *take_word(struct span *rest, struct buf *word)
{
    size_t size = 0;
    if (span_begins_with(*rest, span_of("\""))) {
        return take_quoted(rest, word);
    }
    while (size < rest->size && !ends_word(rest->data[size])) {
        size++;
    }
    buf_append(word, span_make(rest->data, size));
    *rest = span_after(*rest, size);
    return size == 0 ? "a word is missing; write an empty one as \"\"" : NULL;
}

const char *amqp_text_take_word(struct span *rest, struct buf *word)
{
    const char *problem = take_word(rest, word);
    if (problem == NULL && rest->size != 0 && rest->data[0] > ' ') {
        return "a word with '=' or a quote must be in quotes";
    }
    *rest = text_trim(*rest);
    return problem;
}

/* Returns false if the text after the colon does not suit the type. */
static bool put_typed(struct buf *table, const struct type *type, struct span text)
{
    uint8_t room[8];
    int64_t number = 0;
    int64_t kept = 0;
    if (type->integer_size != 0) {
        bool is_number = integer_read(text, &number);
        struct amqp_value value =
            value_of_bits(type->code, type->integer_size, (uint64_t) number, room);
        amqp_put_value(table, value);
        return is_number && amqp_value_integer(value, &kept) && kept == number;
    }
    LOCAL_BUF(bytes);
    size_t begin = table->size;
    if (!hex_read(text, buf_reserve(&bytes, text.size + 1), text.size / 2)) {
        return false;
    }
    struct amqp_value value = {type->code, span_make(bytes.data, text.size / 2)};
    amqp_put_value(table, value);
    struct span written = span_after(buf_span(table), begin);
    return amqp_array_next(&written, &value) && written.size == 0;
}

static const char *take_field(struct span *rest, struct buf *table)
{
    LOCAL_BUF(word);
    uint8_t room[8];
    const char *problem = take_word(rest, &word);
    if (problem != NULL || !span_begins_with(*rest, span_of("="))) {
        return problem != NULL ? problem : "an argument must have the form NAME=VALUE";
    }
    if (word.size > AMQP_SHORT_MAX) {
        return "the name of an argument has more than 255 bytes";
    }
    amqp_put_short(table, buf_span(&word));
    buf_reset(&word);
    *rest = span_after(*rest, 1);
    bool is_quoted = span_begins_with(*rest, span_of("\""));
    problem = amqp_text_take_word(rest, &word);
    struct span text = buf_span(&word);
    const struct type *type = is_quoted ? NULL : type_of_prefix(text);
    if (type == NULL) {
        amqp_put_value(table,
                       is_quoted ? (struct amqp_value){'S', text} : value_of_word(text, room));
    } else if (!put_typed(table, type, span_after(text, strlen(type->name) + 1))) {
        return "a value does not suit its type; if it is a text, put it in quotes";
    }
    return problem;
}

const char *amqp_text_read_table(struct span text, struct buf *table)
{
    for (text = text_trim(text); text.size != 0;) {
        size_t begin = table->size;
        const char *problem = take_field(&text, table);
        if (problem == NULL && !amqp_table_is_valid(span_after(buf_span(table), begin))) {
            problem = "a table or an array is malformed";
        }
        if (problem != NULL) {
            table->size = begin;
            return problem;
        }
    }
    return NULL;
}
