/* pem: see the header. */
#include "common/base/pem.h"

#include <ctype.h>

#include "common/base/base64.h"
#include "common/base/minmax.h"

enum { PEM_LINE = 64 };

void pem_add(const char *label, struct span der, struct buf *out)
{
    buf_printf(out, "-----BEGIN %s-----\n", label);
    while (der.size != 0) {
        size_t size = min_u64(der.size, (size_t) PEM_LINE / 4 * 3);
        base64_encode(out, span_make(der.data, size));
        buf_append_byte(out, '\n');
        der = span_after(der, size);
    }
    buf_printf(out, "-----END %s-----\n", label);
}

/* Cut off the text before the next five dashes, and return it. */
static struct span pem_take(struct span *rest)
{
    const uint8_t *dashes = rest->size != 0 ? memmem(rest->data, rest->size, "-----", 5) : NULL;
    struct span taken = {rest->data, dashes != NULL ? (size_t) (dashes - rest->data) : rest->size};
    *rest = dashes != NULL ? span_after(*rest, taken.size + 5) : span_of("");
    return taken;
}

void pem_mend(struct span text, struct buf *others, struct buf *keys)
{
    if (keys != NULL) {
        (void) buf_reserve(keys, 2 * text.size); /* so that no copy of a key is left behind */
    }
    while (text.size != 0) {
        struct span label = pem_take(&text);
        if (!span_begins_with(label, span_of("BEGIN "))) {
            continue;
        }
        label = span_after(label, strlen("BEGIN "));
        struct span body = pem_take(&text);
        struct buf *out = memmem(label.data, label.size, "KEY", 3) != NULL ? keys : others;
        if (out == NULL) {
            continue;
        }
        buf_printf(out, "-----BEGIN %.*s-----", (int) label.size, label.data);
        for (size_t i = 0, count = 0; i < body.size; i++) {
            if (!isspace(body.data[i])) {
                buf_append_text(out, count++ % PEM_LINE == 0 ? "\n" : "");
                buf_append_byte(out, body.data[i]);
            }
        }
        buf_printf(out, "\n-----END %.*s-----\n", (int) label.size, label.data);
    }
}
