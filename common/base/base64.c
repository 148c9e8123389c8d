/* base64: see the header. */
#include "common/base/base64.h"

#define LETTERS_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

enum { INVALID = 64 };

static void encode(struct buf *out, struct span bytes, const char *digits, bool is_padded)
{
    for (size_t i = 0; i < bytes.size; i += 3) {
        size_t left = bytes.size - i;
        uint32_t group = (uint32_t) bytes.data[i] << 16 |
                         (left > 1 ? (uint32_t) bytes.data[i + 1] << 8 : 0) |
                         (left > 2 ? bytes.data[i + 2] : 0);
        const char four[] = {digits[group >> 18], digits[group >> 12 & 63],
                             left > 1 ? digits[group >> 6 & 63] : '=',
                             left > 2 ? digits[group & 63] : '='};
        buf_append(out, span_make(four, is_padded || left > 2 ? sizeof(four) : left + 1));
    }
}

void base64_encode(struct buf *out, struct span bytes)
{
    encode(out, bytes, LETTERS_AND_DIGITS "+/", true);
}

void base64url_encode(struct buf *out, struct span bytes)
{
    encode(out, bytes, LETTERS_AND_DIGITS "-_", false);
}

static uint32_t value_of(enum base64_alphabet alphabet, uint8_t digit)
{
    bool is_standard = (alphabet & BASE64_STANDARD) != 0;
    bool is_url = (alphabet & BASE64_URL) != 0;
    return digit >= 'A' && digit <= 'Z'                                ? digit - 'A'
           : digit >= 'a' && digit <= 'z'                              ? digit - 'a' + 26
           : digit >= '0' && digit <= '9'                              ? digit - '0' + 52
           : (is_standard && digit == '+') || (is_url && digit == '-') ? 62
           : (is_standard && digit == '/') || (is_url && digit == '_') ? 63
                                                                       : INVALID;
}

bool base64_decode_to(enum base64_alphabet alphabet, struct span text, uint8_t *out,
                      size_t *ret_size)
{
    while (text.size != 0 && text.data[text.size - 1] == '=') {
        text.size--;
    }
    uint32_t bits = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint32_t value = value_of(alphabet, text.data[i]);
        if (value == INVALID) {
            return false;
        }
        bits = bits << 6 | value;
        if (i % 4 != 0) {
            *out++ = (uint8_t) (bits >> (6 - 2 * (i % 4)));
        }
    }
    *ret_size = text.size * 3 / 4;
    return text.size % 4 != 1; /* a single digit is less than a byte */
}

bool base64_decode_as(enum base64_alphabet alphabet, struct span text, struct buf *out)
{
    size_t size = 0;
    if (!base64_decode_to(alphabet, text, buf_reserve(out, text.size), &size)) {
        return false;
    }
    buf_advance(out, size);
    return true;
}

struct span base64_decode(struct span text, struct buf *out)
{
    (void) base64_decode_as(BASE64_EITHER, text, out); /* the caller checks the size */
    return buf_span(out);
}
