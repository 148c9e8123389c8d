/* histories: see the header. Must never take records for equal that it has not compared. */
#include "adminctl/repair/histories.h"

uint64_t histories_part(const struct node_answer *kept, const struct node_answer *other,
                        histories_time_fn *time_of, void *ud)
{
    const Railgun__ReplicaReport *a = kept->report;
    const Railgun__ReplicaReport *b = other->report;
    uint64_t low = a->first_offset > b->first_offset ? a->first_offset : b->first_offset;
    uint64_t end = a->next_offset < b->next_offset ? a->next_offset : b->next_offset;
    bool differs = false;
    /* The records below `low` are equal. Try the last one first: usually all are. */
    for (uint64_t high = end, offset = end - 1; low < high; offset = low + (high - low) / 2) {
        uint64_t both = offset; /* becomes the first record from there on that both keep */
        bool is_equal = false;
        for (uint64_t asked = UINT64_MAX; asked != both && both < high;) {
            asked = both;
            uint64_t ts_us = time_of(ud, kept->node, &both);
            is_equal = ts_us != 0 && ts_us == time_of(ud, other->node, &both);
        }
        if (is_equal) {
            low = both + 1;
        } else {
            differs = differs || both < high;
            high = offset;
        }
    }
    low = differs || low > end ? low : end;
    return low < b->next_offset ? low : UINT64_MAX;
}

enum history_verdict histories_compare(const struct history_facts *facts)
{
    bool is_equal = facts->last_common == HISTORY_EQUAL;
    bool is_unknown = facts->last_common == HISTORY_UNKNOWN;
    if (facts->saved_end > facts->own_end) {
        bool loses_nothing = is_equal || facts->own_is_empty || facts->own_is_restored ||
                             (is_unknown && facts->own_is_uploaded);
        return loses_nothing ? HISTORY_BEHIND : HISTORY_DIVERGED;
    }
    if (is_equal || (is_unknown && (facts->saved_was_here || facts->own_is_restored))) {
        bool may_have_own = facts->own_end > facts->saved_end ||
                            (is_unknown && !facts->own_is_empty && !facts->own_is_uploaded);
        return may_have_own && !facts->own_is_restored ? HISTORY_AHEAD : HISTORY_SAME;
    }
    return facts->own_is_restored ? HISTORY_BEHIND : HISTORY_DIVERGED;
}
