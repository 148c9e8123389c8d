/* base64: see the header. OpenSSL decodes, but would pass over spaces and misplaced padding. */
#include "common/access/base64.h"

#include <ctype.h>
#include <limits.h>
#include <openssl/evp.h>

struct span base64_decode(struct span text, struct buf *out)
{
    LOCAL_SECRET(padded);
    size_t size = span_find(text, '=');
    if (size == 0 || size % 4 == 1 || size > INT_MAX / 2) {
        return buf_span(out);
    }
    struct span padding = span_make("==", (4 - size % 4) % 4);
    bool is_valid = span_begins_with(padding, span_after(text, size));
    (void) buf_reserve(&padded, size + padding.size); /* so it is never moved */
    for (size_t i = 0; is_valid && i < size; i++) {
        uint8_t digit = text.data[i] == '-' ? '+' : text.data[i] == '_' ? '/' : text.data[i];
        is_valid = isalnum(digit) || digit == '+' || digit == '/';
        buf_append_byte(&padded, digit);
    }
    buf_append(&padded, padding);
    if (is_valid &&
        EVP_DecodeBlock(buf_reserve(out, padded.size), padded.data, (int) padded.size) > 0) {
        buf_advance(out, size * 3 / 4);
    }
    return buf_span(out);
}
