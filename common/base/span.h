/* span: borrowed bytes. Their owner says how long they are valid. */
#ifndef COMMON_BASE_SPAN_H
#define COMMON_BASE_SPAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct span {
    const uint8_t *data;
    size_t size;
};

static inline struct span span_make(const void *data, size_t size)
{
    return (struct span){(const uint8_t *) data, size};
}

static inline struct span span_of(const char *text)
{
    return span_make(text, strlen(text));
}

/* For a text that may be absent, such as a field of a message. */
static inline const char *or_empty(const char *text)
{
    return text != NULL ? text : "";
}

static inline struct span span_or_empty(const char *text)
{
    return span_of(or_empty(text));
}

static inline bool span_equal(struct span a, struct span b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool span_is(struct span a, const char *text)
{
    return span_equal(a, span_of(text));
}

static inline bool span_begins_with(struct span a, struct span start)
{
    return a.size >= start.size && span_equal(span_make(a.data, start.size), start);
}

/* The order of strcmp: < 0, 0 or > 0. */
static inline int span_compare(struct span a, struct span b)
{
    size_t size = a.size < b.size ? a.size : b.size;
    int order = size != 0 ? memcmp(a.data, b.data, size) : 0;
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* All but the first `count` bytes, which must exist. An empty span may point nowhere. */
static inline struct span span_after(struct span a, size_t count)
{
    return count != 0 ? span_make(a.data + count, a.size - count) : a;
}

/* The position of the first such byte; the size if there is none. */
static inline size_t span_find(struct span a, char byte)
{
    const uint8_t *found = a.size != 0 ? (const uint8_t *) memchr(a.data, byte, a.size) : NULL;
    return found != NULL ? (size_t) (found - a.data) : a.size;
}

/* Like memcpy, but an empty span may point nowhere. */
static inline void span_copy(void *to, struct span from)
{
    if (from.size != 0) {
        memcpy(to, from.data, from.size);
    }
}

#endif
