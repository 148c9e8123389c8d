/* text: see the header. Does no I/O. */
#include "common/base/text.h"

#include "common/base/json.h"
#include "common/base/str.h"

bool text_is_utf8(struct span text)
{
    return span_find(text, '\0') == text.size && utf8_is_valid(text);
}

struct span text_skip_bom(struct span text)
{
    const struct span bom = span_of("\xef\xbb\xbf");
    return span_begins_with(text, bom) ? span_after(text, bom.size) : text;
}

bool text_has_bom(struct span bytes)
{
    return text_skip_bom(bytes).size != bytes.size ||
           span_begins_with(bytes, span_of("\xff\xfe")) ||
           span_begins_with(bytes, span_of("\xfe\xff"));
}

unsigned text_decode(struct span file, struct buf *out)
{
    struct span rest = file;
    for (unsigned line = 1; rest.size != 0; line++) {
        if (!text_is_utf8(str_take(&rest, '\n'))) {
            return line;
        }
    }
    text_append_lines(text_skip_bom(file), out);
    return 0;
}

void text_append_lines(struct span text, struct buf *out)
{
    (void) buf_reserve(out, text.size + 4); /* so the text is never moved */
    for (struct span rest = text; rest.size != 0;) {
        bool has_return = span_find(rest, '\r') != rest.size;
        buf_append(out, str_take(&rest, '\r'));
        if (has_return && !span_begins_with(rest, span_of("\n"))) {
            buf_append_byte(out, '\n');
        }
    }
}

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

struct span text_trim(struct span text)
{
    while (text.size != 0 && is_space(text.data[0])) {
        text = span_after(text, 1);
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
