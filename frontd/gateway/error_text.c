/* error_text: an error in one line, for the clients of other protocols. Owns nothing. */
#include "frontd/gateway/gateway.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"

void gateway_error_text(struct buf *out, int error, struct span detail)
{
    const char *text = err_text(error);
    bool names_detail = strstr(text, "in the detail") != NULL; /* after a semicolon */
    buf_append(out, span_make(text, names_detail ? strcspn(text, ";") : strlen(text)));
    if (detail.size != 0 && !span_is(detail, text)) {
        buf_append_text(out, ": ");
        for (size_t i = 0; i < detail.size; i++) {
            buf_append_byte(out, detail.data[i] < ' ' ? ' ' : detail.data[i]);
        }
    }
}
