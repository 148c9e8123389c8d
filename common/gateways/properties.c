/* properties: see the header. Like Kafka, it ignores spaces around a value. */
#include "common/gateways/properties.h"

#include <ctype.h>

#include "common/base/json_reader.h"
#include "common/base/str.h"
#include "common/base/text.h"

/* A line continues if it ends with a backslash that no other one protects. */
static bool continues(struct span line)
{
    size_t count = 0;
    while (count < line.size && line.data[line.size - 1 - count] == '\\') {
        count++;
    }
    return count % 2 == 1;
}

/* Append a run of \uXXXX, which means the same as in JSON. Returns what follows the run. */
static const char *unescape_units(const char *text, struct buf *out)
{
    LOCAL_SECRET(json);
    const char *end = text;
    while (strncmp(end, "\\u", 2) == 0 && strspn(end + 2, "0123456789abcdefABCDEF") >= 4) {
        end += strlen("\\u0000");
    }
    if (end != text) {
        buf_printf(&json, "\"%.*s\"", (int) (end - text), text);
        struct parser parser = {json.data, json.data + json.size, NULL};
        struct text plain = parser_text(&parser);
        buf_append(out, parser.problem == NULL ? span_make(plain.data, plain.size) : span_of("?"));
    }
    return end;
}

static void unescape(const char *text, struct buf *out)
{
    static const char letters[] = "nrtf";
    for (text = unescape_units(text, out); *text != '\0'; text = unescape_units(text + 1, out)) {
        const char *letter = text[0] == '\\' && text[1] != '\0' ? strchr(letters, *++text) : NULL;
        buf_append_byte(out, (uint8_t) (letter != NULL ? "\n\r\t\f"[letter - letters] : *text));
    }
}

bool properties_next(struct properties *self, struct buf *name, struct buf *value)
{
    LOCAL_SECRET(whole);
    for (bool is_open = true; self->rest.size != 0 && (is_open || whole.size == 0);) {
        struct span line = text_trim(str_take(&self->rest, '\n'));
        self->lines_read++;
        self->line = whole.size == 0 ? self->lines_read : self->line;
        if (whole.size != 0 || (line.size != 0 && line.data[0] != '#' && line.data[0] != '!')) {
            is_open = continues(line) && self->rest.size != 0;
            buf_append(&whole, span_make(line.data, line.size - is_open));
        }
    }
    const char *text = buf_text(&whole);
    buf_set(name, span_make(text, strcspn(text, "=: \t")));
    text += name->size;
    self->has_separator = *text != '\0';
    text += strspn(text, " \t");
    text += *text == '=' || *text == ':';
    buf_erase(value);
    unescape(text + strspn(text, " \t"), value);
    return whole.size != 0;
}

void properties_add(struct buf *out, const char *name, struct span value)
{
    buf_printf(out, "%s=", name);
    for (size_t i = 0; i < value.size; i++) {
        uint8_t byte = value.data[i];
        if (byte == '\\' || byte == '\n') {
            buf_append_text(out, byte == '\n' ? "\\n" : "\\\\");
        } else if (byte == '\0' || (isspace(byte) && (i == 0 || i + 1 == value.size))) {
            buf_printf(out, "\\u%04x", byte);
        } else {
            buf_append_byte(out, byte);
        }
    }
    buf_append_byte(out, '\n');
}
