/* json: see the header. */
#include "common/base/json.h"

#include "common/base/bytes.h"

size_t utf8_size(struct span text)
{
    uint8_t lead = text.data[0];
    size_t size = lead < 0x80                   ? 1
                  : lead >= 0xc2 && lead < 0xe0 ? 2
                  : lead >= 0xe0 && lead < 0xf0 ? 3
                  : lead >= 0xf0 && lead < 0xf5 ? 4
                                                : 0;
    if (size == 0 || size > text.size) {
        return 0;
    }
    for (size_t i = 1; i < size; i++) {
        if ((text.data[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    if ((lead == 0xe0 && text.data[1] < 0xa0) || (lead == 0xed && text.data[1] > 0x9f) ||
        (lead == 0xf0 && text.data[1] < 0x90) || (lead == 0xf4 && text.data[1] > 0x8f)) {
        return 0;
    }
    return size;
}

/* Each byte of a word has this value. */
#define EACH(byte) (UINT64_C(0x0101010101010101) * (byte))

size_t utf8_put(uint8_t *out, uint32_t code)
{
    static const uint8_t firsts[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    out[0] = (uint8_t) (firsts[more] | code >> (6 * more));
    for (unsigned i = 1; i <= more; i++) {
        out[i] = (uint8_t) (0x80 | (code >> (6 * (more - i)) & 0x3f));
    }
    return more + 1;
}

bool utf8_is_valid(struct span text)
{
    while (text.size > 0) {
        if (text.size >= 8 && (bytes_load_u64(text.data) & EACH(0x80)) == 0) {
            text = span_after(text, 8);
            continue;
        }
        size_t size = utf8_size(text);
        if (size == 0) {
            return false;
        }
        text = span_after(text, size);
    }
    return true;
}

/* How many bytes at the beginning are ASCII and stand for themselves. */
static size_t plain_size(struct span text)
{
    size_t size = 0;
    for (; size + 8 <= text.size; size += 8) {
        /* If all bytes are plain, none of these sums and differences has a high bit. */
        uint64_t word = bytes_load_u64(text.data + size);
        if (((word | (word + EACH(1)) | (word - EACH(0x20)) | ((word ^ EACH('"')) - EACH(1)) |
              ((word ^ EACH('\\')) - EACH(1))) &
             EACH(0x80)) != 0) {
            break;
        }
    }
    while (size < text.size && text.data[size] >= 0x20 && text.data[size] < 0x7f &&
           text.data[size] != '"' && text.data[size] != '\\') {
        size++;
    }
    return size;
}

void json_unsigned(struct buf *out, uint64_t number)
{
    uint8_t digits[20];
    size_t at = sizeof(digits);
    do {
        digits[--at] = (uint8_t) ('0' + number % 10);
        number /= 10;
    } while (number != 0);
    buf_append(out, span_make(digits + at, sizeof(digits) - at));
}

void json_quoted(struct buf *out, struct span text)
{
    buf_append_byte(out, '"');
    while (text.size != 0) {
        size_t plain = plain_size(text);
        buf_append(out, span_make(text.data, plain));
        text = span_after(text, plain);
        if (text.size == 0) {
            break;
        }
        size_t size = utf8_size(text);
        uint8_t byte = text.data[0];
        if (size == 0) {
            buf_append_text(out, "\\ufffd"); /* invalid in JSON: the replacement character */
            size = 1;
        } else if (byte == '"' || byte == '\\') {
            buf_append_byte(out, '\\');
            buf_append_byte(out, byte);
        } else if (byte < 0x20 || byte == 0x7f) {
            static const char hex[] = "0123456789abcdef"; /* printf is too slow for large records */
            const char escaped[] = {'\\', 'u', '0', '0', hex[byte >> 4], hex[byte & 15]};
            buf_append(out, span_make(escaped, sizeof(escaped)));
        } else {
            buf_append(out, span_make(text.data, size));
        }
        text = span_after(text, size);
    }
    buf_append_byte(out, '"');
}
