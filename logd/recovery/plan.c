/* plan: see the header. Owns nothing. Must never leave out a record between two chunks. */
#include "logd/recovery/plan.h"

bool plan_chunk(const struct extents *extents, uint64_t due, uint64_t most, struct plan *ret_plan)
{
    const struct extent *item = extents_find_offset(extents, extents->first_offset);
    if (item == NULL || item->position >= due) {
        return false;
    }
    *ret_plan = (struct plan){.first = item->base > extents->first_offset ? item->base
                                                                          : extents->first_offset};
    const struct extent *last = &extents->items[extents->count - 1];
    do {
        if (item->records != 0) {
            ret_plan->end = item->base + item->records;
        }
        ret_plan->bytes += item->own_bytes;
        item++;
    } while (item <= last && ret_plan->bytes + item->own_bytes <= most);
    return true;
}

uint64_t plan_bytes_below(const struct extents *extents, uint64_t position)
{
    const struct extent *item = extents_find_offset(extents, extents->first_offset);
    uint64_t bytes = 0;
    for (; item != NULL && item < extents->items + extents->count && item->position < position;
         item++) {
        bytes += item->own_bytes;
    }
    return bytes;
}
