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
