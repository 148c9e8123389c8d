/* json_reader: see the header. Decoded text is never longer than its JSON, so it is written over
 * it. Never allocates. */
#include "common/base/json_reader.h"

#include <string.h>

#include "common/base/base64.h"
#include "common/base/hex.h"
#include "common/base/json.h"

static const char bad_json[] = "it is not a JSON object";

/* Note the problem and move to the end, so that every loop ends. */
bool parser_fail(struct parser *self, const char *problem)
{
    self->problem = self->problem != NULL ? self->problem : problem;
    self->at += self->end - self->at;
    return false;
}

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte != 0 && strchr(bytes, byte) != NULL;
}

void parser_space(struct parser *self)
{
    while (self->at < self->end &&
           (*self->at == ' ' || *self->at == '\t' || *self->at == '\r' || *self->at == '\n')) {
        self->at++;
    }
}

/* Skip spaces, then take this byte if it is next. */
bool parser_take(struct parser *self, char byte)
{
    parser_space(self);
    if (self->at == self->end || *self->at != (uint8_t) byte) {
        return false;
    }
    self->at++;
    return true;
}

bool parser_expect(struct parser *self, char byte)
{
    return parser_take(self, byte) || parser_fail(self, bad_json);
}

/* --- strings --- */

/* Take four hexadecimal digits. */
static uint32_t take_hex(struct parser *self)
{
    uint32_t value = 0;
    for (int i = 0; i < 4; i++) {
        int digit = self->at < self->end ? hex_value(*self->at) : -1;
        if (digit < 0) {
            (void) parser_fail(self, "\\u must be followed by four hexadecimal digits");
            return 0;
        }
        value = value << 4 | (uint32_t) digit;
        self->at++;
    }
    return value;
}

/* Decode what follows "\u" and write it as UTF-8. */
static uint8_t *take_character(struct parser *self, uint8_t *out)
{
    uint32_t code = take_hex(self);
    if (code >= 0xd800 && code < 0xdc00 && self->end - self->at >= 2 && self->at[0] == '\\' &&
        self->at[1] == 'u') {
        self->at += 2;
        uint32_t low = take_hex(self);
        code = low >= 0xdc00 && low < 0xe000 ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
                                             : 0xd800;
    }
    if (code >= 0xd800 && code < 0xe000) {
        (void) parser_fail(self, "\\ud800 to \\udfff are valid only in pairs");
        return out;
    }
    return out + utf8_put(out, code);
}

static uint8_t *take_escape(struct parser *self, uint8_t *out)
{
    static const char letters[] = "\"\\/bfnrt";
    static const char bytes[] = "\"\\/\b\f\n\r\t";
    uint8_t letter = self->at < self->end ? *self->at++ : 0;
    const char *found = letter != 0 ? strchr(letters, letter) : NULL;
    if (found != NULL) {
        *out = (uint8_t) bytes[found - letters];
        return out + 1;
    }
    if (letter == 'u') {
        return take_character(self, out);
    }
    (void) parser_fail(self, "a text has an unknown escape sequence");
    return out;
}

/* The end of the bytes that stand for themselves. */
static uint8_t *find_special(uint8_t *from, const uint8_t *end)
{
    while (from < end && *from != '"' && *from != '\\') {
        from++;
    }
    return from;
}

struct text parser_text(struct parser *self)
{
    if (!parser_expect(self, '"')) {
        return (struct text){0};
    }
    uint8_t *start = self->at;
    uint8_t *out = start;
    while (self->at < self->end) {
        uint8_t *special = find_special(self->at, self->end);
        size_t plain = (size_t) (special - self->at);
        if (out != self->at) {
            memmove(out, self->at, plain);
        }
        out += plain;
        self->at = special;
        if (special == self->end) {
            break;
        }
        self->at++;
        if (*special == '"') {
            return (struct text){start, (size_t) (out - start)};
        }
        out = take_escape(self, out);
    }
    (void) parser_fail(self, "a text does not end: is the line cut off?");
    return (struct text){0};
}

struct text parser_base64(struct parser *self)
{
    struct text text = parser_text(self);
    if (!base64_decode_to(BASE64_STANDARD, span_make(text.data, text.size), text.data,
                          &text.size)) {
        (void) parser_fail(self, "a text is not base64, or is cut off");
        return (struct text){0};
    }
    return text;
}

/* --- objects --- */

/* Skip any value. Brackets need only be balanced: the value is not used. */
void parser_skip(struct parser *self)
{
    unsigned depth = 0;
    do {
        parser_space(self);
        if (self->at == self->end) {
            (void) parser_fail(self, bad_json);
        } else if (*self->at == '"') {
            (void) parser_text(self);
        } else if (*self->at == '[' || *self->at == '{') {
            depth++;
            self->at++;
        } else if (depth > 0 && (*self->at == ']' || *self->at == '}')) {
            depth--;
            self->at++;
        } else if (depth > 0 && (*self->at == ',' || *self->at == ':')) {
            self->at++;
        } else {
            uint8_t *start = self->at;
            while (self->at < self->end && !is_one_of(*self->at, ",:]}[{\" \t\r\n")) {
                self->at++;
            }
            if (self->at == start) {
                (void) parser_fail(self, bad_json);
            }
        }
    } while (depth > 0 && self->problem == NULL);
}

/* Take the name of the next field. `is_first`: no comma comes before it. Returns false at the end
 * of the object. */
bool parser_next_field(struct parser *self, bool is_first, struct text *ret_name)
{
    if (parser_take(self, '}') || (!is_first && !parser_expect(self, ','))) {
        return false;
    }
    *ret_name = parser_text(self);
    return parser_expect(self, ':');
}
