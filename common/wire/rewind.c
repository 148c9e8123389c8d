/* rewind: see the header. Owns nothing. */
#include "common/wire/rewind.h"

#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

uint64_t rewind_floor(struct span state, uint64_t group_id, rewind_end_fn *end_of, void *ud)
{
    uint64_t floor = UINT64_MAX;
    struct span item;
    for (struct span rest = state; pb_next_bytes(&rest, STREAM_STATE__OUTBOX, &item);) {
        if (txn_output_view(item).group_id == group_id && txn_output_view(item).batch.size == 0) {
            floor = min_u64(floor, txn_output_view(item).floor);
        }
    }
    while (end_of != NULL && pb_next_bytes(&state, STREAM_STATE__REWINDS, &item)) {
        if (rewind_view(item).group_id == group_id &&
            rewind_view(item).next_offset > end_of(ud, rewind_view(item).stream_id)) {
            floor = min_u64(floor, rewind_view(item).floor);
        }
    }
    return floor;
}
