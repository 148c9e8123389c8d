/* group_reopen: makes records pending again that counted as acknowledged only because an earlier
 * filter left them out. The log has no word for that, so the next entry is a seek, followed by all
 * that stays as it is. Must never settle a message that was pending. */
#include "logd/group/group.h"

#include "logd/group/private.h"

static void ranges_add_all(struct ranges *to, const struct ranges *from)
{
    struct range range;
    for (uint64_t at = 0; ranges_find_from(from, at, &range); at = range.last + 1) {
        ranges_set(to, range.first, range.last, 0);
    }
}

enum group_reopened group_reopen(struct group *self, const struct ranges *offsets)
{
    struct range run;
    struct range done;
    group_start(self);
    if (!ranges_lowest(offsets, &run)) {
        return GROUP_REOPENED;
    }
    if (self->proposed != 0 || self->deaths.news.size != 0) {
        return GROUP_REOPEN_LATER; /* a seek would forget new dead letters before their move */
    }
    if (self->keys != NULL || self->exclusive.is_on || self->state.dead.dying.count != 0) {
        const struct dead_list *dying = &self->state.dead.dying;
        uint64_t first = min_u64(run.first, dying->count != 0 ? dying->items[0].first : run.first);
        group_seek(self, min_u64(first - 1, group_state_floor(&self->state)));
        return GROUP_REOPENED_BY_SEEK;
    }
    if (run.first <= self->floor) {
        ranges_set(self->acked, run.first, self->floor, 0);
        self->floor = run.first - 1;
    }
    for (uint64_t at = 0; ranges_find_from(offsets, at, &run); at = run.last + 1) {
        while (ranges_find_from(self->acked, run.first, &done) && done.first <= run.last) {
            uint64_t first = max_u64(run.first, done.first);
            uint64_t last = min_u64(run.last, done.last);
            ranges_clear_range(self->acked, first, last);
            group_make_ready(self, first, last, 0, 0);
        }
    }
    self->seek_new = self->floor + 1;
    self->delivered_proposed = self->floor;
    ranges_add_all(self->acked_new, self->acked);
    ranges_add_all(self->tries_new, self->tries);
    ranges_add_all(self->delayed_new, self->delayed);
    group_members_changed(self);
    return GROUP_REOPENED;
}
