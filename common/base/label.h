/* label: lines of the form NAME=VALUE, such as labels and the settings of gateways. */
#ifndef COMMON_BASE_LABEL_H
#define COMMON_BASE_LABEL_H

#include "common/base/buf.h"
#include "common/base/str.h"

static inline bool label_next(struct span *rest, struct span *ret_name, struct span *ret_value)
{
    bool has_more = rest->size != 0;
    if (has_more) {
        *ret_value = str_take(rest, '\n');
        *ret_name = str_take(ret_value, '=');
    }
    return has_more;
}

static inline void label_append(struct buf *out, const char *prefix, struct span name,
                                struct span value)
{
    buf_append_text(out, prefix);
    buf_append(out, name);
    buf_append_byte(out, '=');
    buf_append(out, value);
    buf_append_byte(out, '\n');
}

static inline bool label_find(struct span lines, struct span wanted, struct span *ret_value)
{
    for (struct span name, value; label_next(&lines, &name, &value);) {
        if (span_equal(name, wanted)) {
            *ret_value = value;
            return true;
        }
    }
    return false;
}

/* `value` NULL: remove the line. */
static inline void label_replace(struct buf *lines, struct span wanted, const struct span *value)
{
    struct buf changed = {0};
    for (struct span rest = buf_span(lines), name, old; label_next(&rest, &name, &old);) {
        if (!span_equal(name, wanted)) {
            label_append(&changed, "", name, old);
        }
    }
    if (value != NULL) {
        label_append(&changed, "", wanted, *value);
    }
    buf_release(lines);
    *lines = changed;
}

/* The value of the line NAME=VALUE; empty if there is none. */
static inline struct span label_of(struct span labels, const char *name)
{
    struct span value;
    return label_find(labels, span_of(name), &value) ? value : span_of("");
}

#endif
