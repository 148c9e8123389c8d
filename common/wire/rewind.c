/* rewind: see the header. Owns nothing. */
#include "common/wire/rewind.h"

#include "common/base/minmax.h"
#include "common/wire/log.view.h"

uint64_t rewind_floor(struct span state, uint64_t group_id, rewind_end_fn *end_of, void *ud)
{
    struct stream_state_view stream = stream_state_view(state);
    uint64_t floor = UINT64_MAX;
    VIEW_EACH (txn_output, output, stream.outbox) {
        if (output.group_id == group_id && output.batch.size == 0) {
            floor = min_u64(floor, output.floor);
        }
    }
    VIEW_EACH (rewind, mark, stream.rewinds) {
        if (end_of != NULL && mark.group_id == group_id &&
            mark.next_offset > end_of(ud, mark.stream_id)) {
            floor = min_u64(floor, mark.floor);
        }
    }
    return floor;
}
