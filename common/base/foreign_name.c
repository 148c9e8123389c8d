/* foreign_name: see the header. */
#include "common/base/foreign_name.h"

#include "common/base/base64.h"
#include "common/base/name.h"

static const char PREFIX[] = "_b64-";

void foreign_name_encode(struct buf *out, struct span foreign)
{
    if (name_check(foreign) == NULL && !span_begins_with(foreign, span_of(PREFIX))) {
        buf_append(out, foreign);
        return;
    }
    buf_append_text(out, PREFIX);
    base64url_encode(out, foreign);
}

void foreign_name_decode(struct buf *out, struct span group)
{
    if (!span_begins_with(group, span_of(PREFIX)) ||
        !base64_decode_as(BASE64_URL, span_after(group, strlen(PREFIX)), out)) {
        buf_append(out, group);
    }
}
