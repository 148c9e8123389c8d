/* snapshot_part: see the header. */
#include "logd/stream/snapshot_part.h"

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

enum { SNAPSHOT_PARTS_MAX = 1 << 20 };

void snapshot_part_append(const struct snapshot_part *part, struct buf *out)
{
    VIEW_WRITE(out, entry_state, WITH(applied_index, part->applied_index),
               WITH(part, (uint32_t) part->part), WITH(parts, (uint32_t) part->parts),
               WITH(content, part->content));
}

int snapshot_part_read(struct span payload, struct snapshot_part *ret_part)
{
    *ret_part = (struct snapshot_part){0};
    int error = PB_READ(payload, PB_TO(ENTRY_STATE__APPLIED_INDEX, &ret_part->applied_index),
                        PB_TO(ENTRY_STATE__PART, &ret_part->part),
                        PB_TO(ENTRY_STATE__PARTS, &ret_part->parts),
                        PB_TO(ENTRY_STATE__CONTENT, &ret_part->content));
    bool is_good = error == 0 && ret_part->applied_index != 0 && ret_part->part < ret_part->parts &&
                   ret_part->parts <= SNAPSHOT_PARTS_MAX;
    return is_good ? 0 : ERR_BAD_FORMAT;
}
