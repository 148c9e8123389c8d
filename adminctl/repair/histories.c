/* histories: see the header. Must never take records for equal that it has not compared. */
#include "adminctl/repair/histories.h"

uint64_t histories_part(const struct node_answer *kept, const struct node_answer *other,
                        histories_time_fn *time_of, void *ud)
{
    const Railgun__ReplicaReport *a = kept->report;
    const Railgun__ReplicaReport *b = other->report;
    uint64_t low = a->first_offset > b->first_offset ? a->first_offset : b->first_offset;
    uint64_t end = a->next_offset < b->next_offset ? a->next_offset : b->next_offset;
    /* The records below `low` are equal. Try the last one first: usually all are. */
    for (uint64_t high = end, offset = end - 1; low < high; offset = low + (high - low) / 2) {
        uint64_t ts_us = time_of(ud, kept->node, offset);
        if (ts_us != 0 && ts_us == time_of(ud, other->node, offset)) {
            low = offset + 1;
        } else {
            high = offset;
        }
    }
    return low < b->next_offset ? low : UINT64_MAX;
}
