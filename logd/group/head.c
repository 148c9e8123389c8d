/* head: see the header. Owns nothing. Must never settle a message that a member holds. */
#include "logd/group/head.h"

#include "logd/group/private.h"

static enum group_head find_in_lanes(struct group *self, uint64_t end, struct range *ret_run)
{
    struct group_page page = {0};
    if (self->cursor < end || ranges_count(group_unread(self)) != 0 ||
        !priorities_next(self, end, &page)) {
        return HEAD_UNREAD;
    }
    if (page.among == NULL || !ranges_lowest(page.among, ret_run)) {
        return HEAD_NONE;
    }
    if (turns_apply(self)) {
        struct turn turn = turns_next(self);
        uint64_t count = min_u64(range_length(ret_run->first, ret_run->last), turn.count);
        ret_run->last = min_u64(ret_run->first + count - 1, turn.last);
    }
    return HEAD_FOUND;
}

/* Without the leader's memory, the messages that wait are those from the cursor on. */
static void start_if_needed(struct group *self, uint64_t end)
{
    if (group_floor(self) + 1 < (self->state.limits.has_priorities ? end : group_cursor(self))) {
        group_start(self);
    }
}

uint64_t group_waiting_from(struct group *self, uint64_t end, uint64_t key)
{
    start_if_needed(self, end);
    uint64_t from = self->priorities != NULL ? passed_from(&lanes_get(self, key)->passed) : 0;
    return from != 0 ? from : group_cursor(self);
}

struct group_returned group_returned(struct group *self, uint64_t end)
{
    start_if_needed(self, end);
    return (struct group_returned){self->ready, self->delayed};
}

enum group_head group_find_head(struct group *self, uint64_t end, struct range *ret_run)
{
    uint64_t cursor = group_cursor(self);
    start_if_needed(self, end);
    if (self->is_started && group_holds_up_new(self)) {
        return HEAD_HELD_UP;
    }
    requeued_mark(self, end);
    if (self->priorities != NULL) {
        return find_in_lanes(self, end, ret_run);
    }
    uint64_t below = requeued_yield_below(self);
    if (below == 0 && self->is_started &&
        group_dues_next(&self->ready_dues, self->ready, ret_run)) {
        return HEAD_FOUND;
    }
    *ret_run =
        (struct range){.first = cursor, .last = (below != 0 ? min_u64(below, end) : end) - 1};
    return cursor < end ? HEAD_FOUND : HEAD_NONE;
}

void group_skip_head(struct group *self, uint64_t first, uint64_t last)
{
    group_start(self);
    group_skip(self, &(struct group_page){.first = first, .is_again = first < self->cursor}, last);
}

bool group_is_backed_up(const struct group *self)
{
    return group_scans(self) && keys_are_backed_up(self);
}

bool group_is_congested(const struct group *self)
{
    return group_is_backed_up(self) || deaths_hold_up(self) ||
           self->state.dead.dying.count >= self->state.limits.dying_max;
}

bool group_has_taker(const struct group *self)
{
    return self->ready_count != 0 && self->paused == 0 && group_room(self) != 0 &&
           group_tokens(self) != 0 && !self->is_full && !deaths_hold_up(self);
}

/* They count as acknowledged already. The log says so once more, so that their records go. */
static void discard_passed(struct group *self)
{
    uint64_t from = group_passed_from(self);
    if (from <= self->floor) {
        ranges_set(self->acked_new, from, self->floor, 0);
    }
    RANGE_EACH (run, self->acked) {
        if (run.last >= from) {
            ranges_set(self->acked_new, run.first, run.last, 0);
        }
    }
    LANE_EACH (lane, self) {
        passed_release(&lane->passed);
    }
    self->priorities->served = 0;
    self->priorities->has_news |= from != UINT64_MAX;
}

void group_discard(struct group *self, uint64_t end)
{
    INVARIANT(!group_has_changes(self));
    group_start(self);
    for (struct range run; ranges_lowest(self->ready, &run);) {
        group_unready(self, run.first, run.last);
        group_count_as_acked(self, run.first, run.last);
    }
    for (struct range run;
         ranges_lowest(self->delayed, &run) || ranges_lowest(self->skipped, &run);) {
        group_filter_out(self, run.first, run.last);
    }
    if (self->cursor < end) {
        group_filter_out(self, self->cursor, end - 1);
    }
    if (self->priorities != NULL) {
        discard_passed(self);
    }
    INVARIANT_SLOW(group_check_step(self));
}
