/* rewind: see the header. Owns nothing. */
#include "common/wire/rewind.h"

#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

uint64_t rewind_floor(struct span state, uint64_t group_id, rewind_end_fn *end_of, void *ud)
{
    uint64_t floor = UINT64_MAX;
    struct span item;
    for (struct span rest = state; pb_next_bytes(&rest, STREAM_STATE__OUTBOX, &item);) {
        if (pb_find_varint(item, TXN_OUTPUT__GROUP_ID) == group_id &&
            pb_find_bytes(item, TXN_OUTPUT__BATCH).size == 0) {
            floor = min_u64(floor, pb_find_varint(item, TXN_OUTPUT__FLOOR));
        }
    }
    while (end_of != NULL && pb_next_bytes(&state, STREAM_STATE__REWINDS, &item)) {
        if (pb_find_varint(item, REWIND__GROUP_ID) == group_id &&
            pb_find_varint(item, REWIND__NEXT_OFFSET) >
                end_of(ud, pb_find_bytes(item, REWIND__STREAM_ID))) {
            floor = min_u64(floor, pb_find_varint(item, REWIND__FLOOR));
        }
    }
    return floor;
}
