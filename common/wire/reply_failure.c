/* reply_failure: see the header. */
#include "common/wire/reply_failure.h"

#include "common/wire/batch.h"
#include "common/wire/pb.h"

enum { TEXT_BYTES_MAX = 400 };

struct span reply_failure_cut(struct span text)
{
    text.size = text.size < TEXT_BYTES_MAX ? text.size : TEXT_BYTES_MAX;
    while (!pb_is_text(text)) {
        text.size--;
    }
    return text;
}

bool reply_failure_find(struct span message, struct span *ret_text)
{
    struct span name;
    struct span value;
    while (batch_header_next(&message, &name, &value) == 1) {
        if (span_is(name, REPLY_FAILURE_HEADER)) {
            value = reply_failure_cut(value);
            *ret_text = value.size != 0 ? value : span_of("the responder has failed");
            return true;
        }
    }
    return false;
}
