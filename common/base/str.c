/* str: reads numbers from text, and makes text from outside safe to print. */
#include "common/base/str.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/invariant.h"

struct str_unit {
    const char *name; /* the unit in lower case */
    uint64_t factor;
};

int str_to_u64(struct span text, uint64_t *ret_value)
{
    uint64_t value = 0;
    if (text.size == 0) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte < '0' || byte > '9') {
            return ERR_BAD_FORMAT;
        }
        if (__builtin_mul_overflow(value, (uint64_t) 10, &value) ||
            __builtin_add_overflow(value, (uint64_t) (byte - '0'), &value)) {
            return ERR_BAD_FORMAT;
        }
    }
    *ret_value = value;
    return 0;
}

/* Multiply by a fraction such as ".25". Rounds up, because 0 often means "no limit". */
static uint64_t str_part_of(uint64_t whole, struct span fraction)
{
    uint64_t part = 0;
    for (size_t i = fraction.size; i > 1; i--) {
        part = (part + whole * (uint64_t) (fraction.data[i - 1] - '0') + 9) / 10;
    }
    return part;
}

/* Read one number with its unit from the front of `text`. Remove from `text` what was read, and the
 * spaces before and after it. */
static int str_take_scaled(struct span *text, const struct str_unit *units, uint64_t *ret_value)
{
    const uint8_t *at = text->data;
    const uint8_t *end = text->data + text->size;
    char name[8] = "";
    size_t size = 0;
    uint64_t value = 0;

    while (at < end && isdigit(*at)) {
        at++;
    }
    int rc = str_to_u64(span_make(text->data, (size_t) (at - text->data)), &value);
    const uint8_t *point = at;
    if (end - at > 1 && *at == '.' && isdigit(at[1])) {
        do {
            at++;
        } while (at < end && isdigit(*at));
    }
    struct span fraction = span_make(point, (size_t) (at - point));
    while (at < end && *at == ' ') {
        at++;
    }
    while (at < end && isalpha(*at) && size < sizeof(name) - 1) {
        name[size++] = (char) tolower(*at++);
    }
    while (at < end && *at == ' ') {
        at++;
    }
    while (rc == 0 && strcmp(units->name, name) != 0) {
        units++;
        rc = units->name == NULL ? ERR_BAD_FORMAT : 0;
    }
    if (rc < 0 || __builtin_mul_overflow(value, units->factor, &value) ||
        (fraction.size != 0 && units->factor == 1) ||
        __builtin_add_overflow(value, str_part_of(units->factor, fraction), ret_value)) {
        return ERR_BAD_FORMAT;
    }
    *text = span_make(at, (size_t) (end - at));
    return 0;
}

/* Read a single number, or the sum of numbers with units: "1h30m". The list of units ends with a
 * NULL. */
static int str_to_scaled(struct span text, const struct str_unit *units, uint64_t *ret_value)
{
    uint64_t sum = 0;
    if (str_to_u64(text, ret_value) == 0) {
        return 0;
    }
    do {
        uint64_t value = 0;
        if (str_take_scaled(&text, units, &value) < 0 || __builtin_add_overflow(sum, value, &sum)) {
            return ERR_BAD_FORMAT;
        }
    } while (text.size != 0);
    *ret_value = sum;
    return 0;
}

int str_to_size(struct span text, uint64_t *ret_bytes)
{
    static const struct str_unit units[] = {
        {"b", 1},
        {"k", UINT64_C(1) << 10},
        {"kb", UINT64_C(1) << 10},
        {"ki", UINT64_C(1) << 10},
        {"kib", UINT64_C(1) << 10},
        {"m", UINT64_C(1) << 20},
        {"mb", UINT64_C(1) << 20},
        {"mi", UINT64_C(1) << 20},
        {"mib", UINT64_C(1) << 20},
        {"g", UINT64_C(1) << 30},
        {"gb", UINT64_C(1) << 30},
        {"gi", UINT64_C(1) << 30},
        {"gib", UINT64_C(1) << 30},
        {"t", UINT64_C(1) << 40},
        {"tb", UINT64_C(1) << 40},
        {"ti", UINT64_C(1) << 40},
        {"tib", UINT64_C(1) << 40},
        {NULL, 0},
    };
    return str_to_scaled(text, units, ret_bytes);
}

int str_to_duration_ms(struct span text, uint64_t *ret_ms)
{
    enum {
        SECOND = 1000,
        MINUTE = 60 * SECOND,
        HOUR = 60 * MINUTE,
        DAY = 24 * HOUR,
        WEEK = 7 * DAY
    };
    static const struct str_unit units[] = {
        {"ms", 1},           {"s", SECOND},   {"sec", SECOND}, {"second", SECOND},
        {"seconds", SECOND}, {"m", MINUTE},   {"min", MINUTE}, {"minute", MINUTE},
        {"minutes", MINUTE}, {"h", HOUR},     {"hour", HOUR},  {"hours", HOUR},
        {"d", DAY},          {"day", DAY},    {"days", DAY},   {"w", WEEK},
        {"week", WEEK},      {"weeks", WEEK}, {NULL, 0},
    };
    if (text.size != 0 && memchr(text.data, 'M', text.size) != NULL) {
        return ERR_BAD_FORMAT; /* "M" could also mean months */
    }
    return str_to_scaled(text, units, ret_ms);
}

int str_to_bool(struct span text, bool *ret_value)
{
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (str_is_any_case(text, words[i])) {
            *ret_value = i % 2 == 1;
            return 0;
        }
    }
    return ERR_BAD_FORMAT;
}

/* Backslashes are escaped too, so that two different texts never look the same. */
static bool str_byte_is_plain(uint8_t byte)
{
    return byte >= 0x20 && byte < 0x7f && byte != '"' && byte != '\'' && byte != '\\';
}

/* Returns how many bytes of the text fit into `room` after escaping. *ret_used is their escaped
 * size. */
static size_t str_escape_fit(struct span text, size_t room, size_t *ret_used)
{
    size_t used = 0;
    size_t i = 0;
    while (i < text.size) {
        size_t more = str_byte_is_plain(text.data[i]) ? 1 : 4;
        if (more > room - used) {
            break;
        }
        used += more;
        i++;
    }
    *ret_used = used;
    return i;
}

struct span str_take(struct span *rest, char end)
{
    const uint8_t *found = rest->size != 0 ? memchr(rest->data, end, rest->size) : NULL;
    struct span taken = *rest;
    if (found == NULL) {
        rest->size = 0;
    } else {
        taken.size = (size_t) (found - rest->data);
        *rest = span_make(found + 1, rest->size - taken.size - 1);
    }
    return taken;
}

const char *str_escape(struct span text, char *out, size_t capacity)
{
    static const char digits[] = "0123456789abcdef";
    size_t used = 0;

    INVARIANT(capacity > 0);
    size_t room = capacity - 1;
    size_t dots = 0;
    size_t fitting = str_escape_fit(text, room, &used);
    if (fitting < text.size) {
        dots = room < 3 ? room : 3;
        fitting = str_escape_fit(text, room - dots, &used);
    }
    char *at = out;
    for (size_t i = 0; i < fitting; i++) {
        uint8_t byte = text.data[i];
        if (str_byte_is_plain(byte)) {
            *at++ = (char) byte;
        } else {
            *at++ = '\\';
            *at++ = 'x';
            *at++ = digits[byte >> 4];
            *at++ = digits[byte & 15];
        }
    }
    for (size_t i = 0; i < dots; i++) {
        *at++ = '.';
    }
    *at = '\0';
    return out;
}

int str_copy(char *out, size_t capacity, struct span text)
{
    INVARIANT(capacity > 0);
    if (text.size >= capacity) {
        out[0] = '\0';
        return ERR_TOO_LARGE;
    }
    span_copy(out, text);
    out[text.size] = '\0';
    return 0;
}

struct span str_trim(struct span text)
{
    while (text.size != 0 && text.data[0] == ' ') {
        text = span_after(text, 1);
    }
    while (text.size != 0 && text.data[text.size - 1] == ' ') {
        text.size--;
    }
    return text;
}

bool str_ends_with(const char *text, const char *end)
{
    size_t size = strlen(text);
    return size >= strlen(end) && strcmp(text + size - strlen(end), end) == 0;
}

char *str_format(char *out, size_t capacity, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(out, capacity, format, arguments);
    va_end(arguments);
    return out;
}

bool str_is_any_case(struct span text, const char *word)
{
    return text.size == strlen(word) && strncasecmp((const char *) text.data, word, text.size) == 0;
}
