/* group_trim: updates a group when records are removed from its stream: both the replicated state
 * and the leader's memory. Also tells which records the group can spare. */

#include "logd/group/private.h"

/* Forget [first, last] in the leader's memory, including changes that were not proposed yet. */
static void group_trim_run(struct group *self, uint64_t first, uint64_t last)
{
    ranges_clear_range(self->acked_new, first, last);
    ranges_clear_range(self->tries_new, first, last);
    ranges_clear_range(self->delayed_new, first, last);
    ranges_clear_range(self->resumed_new, first, last);
    first = max_u64(first, self->floor + 1);
    if (first <= last) {
        group_take_out(self, first, last);
        ranges_clear_range(self->acked, first, last);
        ranges_clear_range(self->tries, first, last);
        group_settle(self, first, last);
        self->cursor = max_u64(self->cursor, last + 1);
    }
}

/* Everything up to `last` is settled, except replayed dead letters, whose copies still exist. */
static void group_trim_memory(struct group *self, uint64_t last)
{
    if (self->keys != NULL) {
        keys_trim(self, last);
    }
    if (self->priorities != NULL) {
        lanes_trim(self, last);
    }
    for (uint64_t at = 1; at <= last;) {
        uint64_t until;
        if (!group_is_reopened(self, at, last, &until)) {
            group_trim_run(self, at, until);
        }
        at = until + 1;
    }
    self->delivered_proposed = max_u64(self->delivered_proposed, last);
    group_members_changed(self);
}

uint64_t group_trim(struct group *self, uint64_t first_offset)
{
    uint64_t gap = group_state_trim(&self->state, first_offset);
    if (self->is_started) {
        group_trim_memory(self, first_offset - 1);
    }
    return gap;
}

static bool run_has(uint64_t first, uint64_t last, uint64_t offset, uint64_t *end)
{
    *end = min_u64(*end, first <= offset ? last + 1 : first);
    return first <= offset;
}

static bool is_acked(uint64_t floor, const struct ranges *acked, uint64_t offset, uint64_t *end)
{
    struct range run = {.last = floor};
    return (offset <= floor || ranges_find_from(acked, offset, &run)) &&
           run_has(run.first, run.last, offset, end);
}

bool group_is_done(const struct group *self, uint64_t offset, uint64_t *end)
{
    const struct dead_letters *dying = dead_list_from(&self->state.dead.dying, offset);
    return is_acked(self->state.floor, self->state.acked, offset, end) &&
           (!self->is_started || is_acked(self->floor, self->acked, offset, end)) &&
           (dying == NULL || !run_has(dying->first, dying->last, offset, end));
}
