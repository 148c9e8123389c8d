/* text: see the header. Does no I/O. */
#include "common/base/text.h"

#include "common/base/json.h"
#include "common/base/str.h"

enum {
    HIGH_FIRST = 0xd800, /* in UTF-16, a character beyond 16 bits has a high and a low half */
    LOW_FIRST = 0xdc00,
    LOW_END = 0xe000,
    CODE_MAX = 0x10ffff,
    REPLACEMENT = 0xfffd,
};

struct text_encoding text_encoding_of(struct span start)
{
    static const struct {
        const char *mark;
        struct text_encoding encoding;
    } marked[] = {
        {"\xef\xbb\xbf", {"UTF-8", 1, false, 3}}, {"\xff\xfe\0\0", {"UTF-32", 4, false, 4}},
        {"\0\0\xfe\xff", {"UTF-32", 4, true, 4}}, {"\xff\xfe", {"UTF-16", 2, false, 2}},
        {"\xfe\xff", {"UTF-16", 2, true, 2}},
    };
    for (size_t i = 0; i < sizeof(marked) / sizeof(marked[0]); i++) {
        size_t size = marked[i].encoding.mark_size;
        if (start.size >= size && memcmp(start.data, marked[i].mark, size) == 0) {
            return marked[i].encoding;
        }
    }
    if (start.size >= 2 && (start.data[0] == 0) != (start.data[1] == 0)) {
        return (struct text_encoding){"UTF-16", 2, start.data[0] == 0, 0};
    }
    return (struct text_encoding){"UTF-8", 1, false, 0};
}

static uint32_t unit_at(const struct text_encoding *encoding, const uint8_t *at)
{
    uint32_t unit = 0;
    for (size_t i = 0; i < encoding->unit; i++) {
        unit = unit << 8 | at[encoding->is_big_endian ? i : encoding->unit - 1 - i];
    }
    return unit;
}

static void append_character(struct buf *out, uint32_t code)
{
    uint8_t bytes[4];
    buf_append(out, span_make(bytes, utf8_put(bytes, code)));
}

static void advance(struct span *rest, size_t size)
{
    if (size != 0) {
        *rest = span_make(rest->data + size, rest->size - size);
    }
}

bool text_convert(const struct text_encoding *encoding, struct span *rest, struct buf *out)
{
    if (encoding->unit == 1) {
        buf_append(out, *rest);
        advance(rest, rest->size);
    }
    while (rest->size >= encoding->unit) {
        uint32_t code = unit_at(encoding, rest->data);
        size_t size = encoding->unit;
        if (size == 2 && code >= HIGH_FIRST && code < LOW_FIRST) {
            if (rest->size < 4) {
                return true;
            }
            uint32_t low = unit_at(encoding, rest->data + 2);
            if (low < LOW_FIRST || low >= LOW_END) {
                return false;
            }
            code = 0x10000 + ((code - HIGH_FIRST) << 10) + (low - LOW_FIRST);
            size = 4;
        } else if (code > CODE_MAX || (code >= HIGH_FIRST && code < LOW_END)) {
            return false;
        }
        append_character(out, code);
        advance(rest, size);
    }
    return true;
}

void text_decode(struct span file, struct buf *out)
{
    const struct text_encoding encoding = text_encoding_of(file);
    size_t used = out->size;
    (void) buf_reserve(out, 2 * file.size + 4); /* so the text is never moved */
    advance(&file, encoding.mark_size);
    while (!text_convert(&encoding, &file, out) || file.size != 0) {
        append_character(out, REPLACEMENT);
        advance(&file, file.size < encoding.unit ? file.size : encoding.unit);
    }
    for (size_t i = used; i < out->size; i++) {
        uint8_t byte = out->data[i];
        i += byte == '\r' && i + 1 < out->size && out->data[i + 1] == '\n';
        out->data[used++] = byte == '\r' ? '\n' : byte;
    }
    memset(out->data + used, 0, out->size - used);
    out->size = used;
}

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

struct span text_trim(struct span text)
{
    while (text.size != 0 && is_space(text.data[0])) {
        advance(&text, 1);
    }
    while (text.size != 0 && is_space(text.data[text.size - 1])) {
        text.size--;
    }
    return text;
}

bool text_is_among(struct span word, const char *words)
{
    for (struct span rest = span_or_empty(words); rest.size != 0;) {
        if (span_equal(str_take(&rest, ' '), word)) {
            return true;
        }
    }
    return false;
}
