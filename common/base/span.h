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

#endif
