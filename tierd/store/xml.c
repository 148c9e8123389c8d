/* xml: see the header. */
#include "tierd/store/xml.h"

#include "common/base/err.h"

static size_t name_size(struct span tag)
{
    size_t size = 0;
    while (size < tag.size && strchr(" \t\r\n/", tag.data[size]) == NULL) {
        size++; /* strchr also finds a NUL */
    }
    return size;
}

int xml_next(struct span *rest, struct xml_element *ret_element)
{
    for (;;) {
        size_t begin = span_find(*rest, '<');
        if (begin == rest->size) {
            *rest = span_after(*rest, begin);
            return 0;
        }
        struct span tag = span_after(*rest, begin + 1);
        size_t end = span_find(tag, '>');
        if (end == tag.size || end == 0) {
            return ERR_BAD_FORMAT;
        }
        *rest = span_after(tag, end + 1);
        tag.size = end;
        if (strchr("/?!", tag.data[0]) != NULL) {
            continue; /* the end of an element, or no element */
        }
        ret_element->name = span_make(tag.data, name_size(tag));
        ret_element->text = span_make(rest->data, 0);
        if (ret_element->name.size == 0) {
            return ERR_BAD_FORMAT;
        }
        size_t text_end = span_find(*rest, '<');
        if (tag.data[tag.size - 1] != '/' && text_end + 1 < rest->size &&
            rest->data[text_end + 1] == '/') {
            ret_element->text.size = text_end;
        }
        return 1;
    }
}

struct span xml_find(struct span document, const char *name)
{
    struct xml_element element;
    while (xml_next(&document, &element) == 1) {
        if (span_is(element.name, name)) {
            return element.text;
        }
    }
    return (struct span){0};
}

/* Take the next character of a text. A tag counts as a space. */
static uint8_t take_plain(struct span text, size_t *at)
{
    static const char *const entities[] = {"&&amp;",  "<&lt;",  ">&gt;",   "\"&quot;",
                                           "'&apos;", "'&#39;", "\"&#34;", " &#xA;"};
    const uint8_t *start = text.data + *at;
    size_t left = text.size - *at;
    if (*start == '<') {
        const uint8_t *end = memchr(start, '>', left);
        *at += end != NULL ? (size_t) (end - start) + 1 : left;
        return ' ';
    }
    for (size_t i = 0; *start == '&' && i < sizeof(entities) / sizeof(entities[0]); i++) {
        size_t size = strlen(entities[i] + 1);
        if (left >= size && memcmp(start, entities[i] + 1, size) == 0) {
            *at += size;
            return (uint8_t) entities[i][0];
        }
    }
    ++*at;
    return *start;
}

void xml_append_plain(struct buf *out, struct span text, size_t size_max)
{
    size_t first = out->size;
    bool needs_space = false;
    for (size_t at = 0; at < text.size;) {
        uint8_t byte = take_plain(text, &at);
        if (byte <= ' ') {
            needs_space = out->size != first;
            continue;
        }
        if (out->size - first >= size_max) {
            buf_append_text(out, "...");
            return;
        }
        buf_append_text(out, needs_space ? " " : "");
        buf_append_byte(out, byte == '"' ? '\'' : byte > '~' ? '?' : byte);
        needs_space = false;
    }
}
