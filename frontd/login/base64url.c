/* base64url: see the header. */
#include "frontd/login/base64url.h"

#include <ctype.h>

#include <cjose/cjose.h>

bool base64url_is_valid(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (!isalnum(text.data[i]) && text.data[i] != '-' && text.data[i] != '_') {
            return false;
        }
    }
    return text.size != 0;
}

void base64url_decode(struct span text, struct buf *out)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    if (base64url_is_valid(text) &&
        cjose_base64url_decode((const char *) text.data, text.size, &bytes, &size, NULL)) {
        buf_append(out, span_make(bytes, size));
        cjose_get_dealloc()(bytes);
    }
}
