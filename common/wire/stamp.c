/* stamp: see the header. Owns nothing. */
#include "common/wire/stamp.h"

#include <string.h>

#include "common/wire/stamp.view.h"

void stamp_append(struct buf *message, const struct stamp *stamp)
{
    if (stamp->origin == 0) {
        return;
    }
    size_t begin = pb_begin(message, STAMP_FIELD);
    VIEW_WRITE(message, stamp, .origin = stamp->origin, .number = stamp->number,
               .oldest = stamp->oldest, .again = stamp->again, .life_ms = stamp->life_ms,
               .patience_ms = stamp->patience_ms, .term = stamp->term, .revision = stamp->revision,
               .arrived_ms = stamp->arrived_ms);
    pb_end(message, begin);
}

struct stamp stamp_read(struct span message)
{
    struct span last = {0};
    for (struct pb_field field; pb_next(&message, &field) == 1;) {
        if (field.number == STAMP_FIELD && field.type == PB_BYTES) {
            last = field.bytes;
        }
    }
    struct stamp_view view;
    if (last.size == 0 || stamp_view_read(last, &view) != 0 || view.origin == 0) {
        return (struct stamp){0};
    }
    return (struct stamp){.origin = view.origin,
                          .number = view.number,
                          .oldest = view.oldest,
                          .again = view.again,
                          .life_ms = view.life_ms,
                          .patience_ms = view.patience_ms,
                          .term = view.term,
                          .revision = view.revision,
                          .arrived_ms = view.arrived_ms};
}

void stamp_strip(struct buf *message)
{
    struct span rest = buf_span(message);
    struct pb_field field;
    size_t kept = 0;
    for (struct span at = rest; at.size != 0; at = rest) {
        if (pb_next(&rest, &field) != 1) {
            rest.size = 0; /* malformed bytes stay, so that the receiver refuses the message */
        } else if (field.number == STAMP_FIELD) {
            continue;
        }
        memmove(message->data + kept, at.data, at.size - rest.size);
        kept += at.size - rest.size;
    }
    message->size = kept;
}
