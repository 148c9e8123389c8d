/* remarks: see the header. */
#include "copier/remarks.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/wire/client.view.h"

enum { TEXT_BYTES_MAX = 1000 };

void remarks_add(struct buf *remarks, Railgun__Remark__Kind kind, const char *format, ...)
{
    char text[TEXT_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments); /* a longer one is cut */
    va_end(arguments);
    bool is_text = pb_is_text(span_of(text));
    for (char *at = text; *at != '\0'; at++) {
        uint8_t byte = (uint8_t) *at;
        if (byte < ' ' || (byte > '~' && !is_text)) {
            *at = '?';
        }
    }
    VIEW_WRITE(remarks, remarks, WITH_MESSAGE(items, remark, .kind = kind, .text = span_of(text)));
}

void remarks_append(struct buf *remarks, const char *stream, struct span others)
{
    VIEW_EACH (remark, remark, remarks_view(others).items) {
        remark.stream = span_of(stream);
        VIEW_WRITE(remarks, remarks, .items_view = &remark);
    }
}

void remarks_pack(struct buf *remarks, size_t bytes_max)
{
    LOCAL_BUF(packed);
    struct view_list items = remarks_view(buf_span(remarks)).items;
    struct span previous = {0};
    size_t left = items.count;
    VIEW_EACH (remark, remark, items) {
        if (packed.size + remark.encoded.size + TEXT_BYTES_MAX > bytes_max) {
            remarks_add(&packed, (Railgun__Remark__Kind) remark.kind,
                        "%zu more remarks have no room: see `mirror ensure --dry-run`", left);
            break;
        }
        VIEW_WRITE(&packed, remarks,
                   WITH_MESSAGE(items, remark, .kind = remark.kind, .stream = remark.stream,
                                .text = span_equal(remark.text, previous) ? (struct span){0}
                                                                          : remark.text));
        previous = remark.text;
        left--;
    }
    buf_set(remarks, buf_span(&packed));
}
