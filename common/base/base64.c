/* base64: see the header. */
#include "common/base/base64.h"

#define LETTERS_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* The value of each digit plus 1; 0 for other bytes. Both alphabets have the values 0 to 61. */
/* clang-format off */
#define SHARED_VALUES                                                                              \
    ['A'] = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, \
    25, 26, ['a'] = 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45,    \
    46, 47, 48, 49, 50, 51, 52, ['0'] = 53, 54, 55, 56, 57, 58, 59, 60, 61, 62
/* clang-format on */
static const uint8_t values[][256] = {
    [BASE64_STANDARD] = {SHARED_VALUES, ['+'] = 63, ['/'] = 64},
    [BASE64_URL] = {SHARED_VALUES, ['-'] = 63, ['_'] = 64},
    [BASE64_EITHER] = {SHARED_VALUES, ['+'] = 63, ['/'] = 64, ['-'] = 63, ['_'] = 64},
};

size_t base64_encode_to(enum base64_alphabet alphabet, struct span bytes, uint8_t *out)
{
    const char *digits = alphabet == BASE64_URL ? LETTERS_AND_DIGITS "-_" : LETTERS_AND_DIGITS "+/";
    size_t size = (4 * bytes.size + 2) / 3;
    for (size_t i = 0, at = 0; at < size; i += 3) {
        uint32_t group = (uint32_t) bytes.data[i] << 16 |
                         (i + 1 < bytes.size ? (uint32_t) bytes.data[i + 1] << 8 : 0) |
                         (i + 2 < bytes.size ? bytes.data[i + 2] : 0);
        for (int shift = 18; shift >= 0 && at < size; shift -= 6) {
            out[at++] = (uint8_t) digits[group >> shift & 63];
        }
    }
    return size;
}

void base64_encode(struct buf *out, struct span bytes)
{
    buf_advance(out,
                base64_encode_to(BASE64_STANDARD, bytes, buf_reserve(out, bytes.size / 3 * 4 + 4)));
    buf_append(out, span_make("==", (3 - bytes.size % 3) % 3));
}

void base64url_encode(struct buf *out, struct span bytes)
{
    buf_advance(out, base64_encode_to(BASE64_URL, bytes, buf_reserve(out, bytes.size / 3 * 4 + 4)));
}

bool base64_decode_to(enum base64_alphabet alphabet, struct span text, uint8_t *out,
                      size_t *ret_size)
{
    while (text.size != 0 && text.data[text.size - 1] == '=') {
        text.size--;
    }
    uint32_t bits = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint32_t value = values[alphabet][text.data[i]];
        if (value == 0) {
            return false;
        }
        bits = bits << 6 | (value - 1);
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
