/* parts: the parts of messages and texts that several protocols write. Owns nothing. */
#include "frontd/gateway/gateway.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/refusals.h"
#include "common/wire/client.view.h"

bool gateway_error_is_gone(int error)
{
    return error != 0 && refusal_of(error, span_of("")) == REFUSAL_GONE;
}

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

void gateway_put_hello(struct buf *hello, struct span program, const struct span *token)
{
    if (pb_is_text(program)) {
        VIEW_WRITE(hello, hello, .client = program);
    }
    if (token != NULL) {
        VIEW_WRITE(hello, hello,
                   WITH_MESSAGE(auth, auth, .mechanism = span_of("token"), WITH(data, *token)));
    }
}

void gateway_put_start(struct buf *out, uint32_t field, uint32_t at, uint64_t value)
{
    size_t begin = pb_begin(out, field);
    if (at == RAILGUN__START__AT__AT_TIMESTAMP) {
        VIEW_WRITE(out, start, WITH(at, at), WITH(ts_us, value));
    } else {
        VIEW_WRITE(out, start, WITH(at, at), WITH(offset, value));
    }
    pb_end(out, begin);
}
