/* snapshot_part: see the header. */
#include "logd/stream/snapshot_part.h"

#include "common/base/err.h"

enum { SNAPSHOT_PARTS_MAX = 1 << 20 };

int snapshot_part_read(struct span payload, struct entry_state_view *ret_part)
{
    int error = entry_state_view_read(payload, ret_part);
    bool is_good = error == 0 && ret_part->applied_index != 0 && ret_part->part < ret_part->parts &&
                   ret_part->parts <= SNAPSHOT_PARTS_MAX;
    return is_good ? 0 : ERR_BAD_FORMAT;
}
