/* group_reopen: a group whose filter changes. Makes records pending again that counted as
 * acknowledged only because an earlier filter left them out, and knows which messages are owed.
 * Must never settle a message that was pending, nor reopen a dead letter. */

#include "logd/group/private.h"

enum { RANGES_IN_ENTRY = 1024 };

static void remove_letters(struct ranges *offsets, const struct dead_list *list)
{
    DEAD_LIST_EACH (letters, list, 0) {
        ranges_clear_range(offsets, letters->first, letters->last);
    }
}

/* Reopen the first range of `run` that is acknowledged. Returns the last offset looked at. */
static uint64_t reopen_some(struct group *self, struct range run)
{
    struct range done = {.first = run.first, .last = self->floor};
    if (run.first > self->floor &&
        (!ranges_find_from(self->acked, run.first, &done) || done.first > run.last)) {
        return run.last;
    }
    uint64_t first = max_u64(run.first, done.first);
    uint64_t last = min_u64(run.last, done.last);
    group_resume(self, first, last);
    group_make_ready(self, first, last, 0, 0);
    if (group_scans(self)) {
        ranges_set(group_unread(self), first, last, 0);
    } else {
        group_count_try(self, first, last, -1, 0); /* no counter would mean one delivery */
    }
    if (self->exclusive.is_active) {
        exclusive_after_return(self, self->exclusive.chosen, first);
    }
    return last;
}

/* For groups that scan, in which each delivered or replayed message has a counter. */
static bool seek_would_forget(const struct group *self, uint64_t floor)
{
    return ranges_count(self->tries) != 0 || self->state.dead.dying.count != 0 ||
           dead_list_from(&self->state.dead.dead, floor + 1) != NULL;
}

enum group_reopened group_reopen(struct group *self, struct ranges *offsets)
{
    const struct dead_list *dying = &self->state.dead.dying;
    struct range run;
    group_start(self);
    if (group_has_rule(self, NULL, RULE_EXPLAINS_GAPS) && ranges_lowest(offsets, &run) &&
        run.first < self->cursor) {
        ranges_set(offsets, run.first, self->cursor - 1, 0); /* its receiver must see no gaps */
    }
    remove_letters(offsets, dying);
    remove_letters(offsets, &self->state.dead.dead);
    if (!ranges_lowest(offsets, &run)) {
        return GROUP_REOPENED;
    }
    if (self->proposed != 0 || self->deaths.news.size != 0) {
        return GROUP_REOPEN_LATER; /* there may be dead letters that are in no list yet */
    }
    uint64_t floor = min_u64(run.first - 1, group_state_floor(&self->state));
    if (group_scans(self) && ranges_total(offsets) > group_window(self) &&
        !seek_would_forget(self, floor)) {
        group_seek(self, floor);
        ranges_clear(offsets);
        return GROUP_REOPENED_BY_SEEK;
    }
    while (ranges_count(self->resumed_new) < RANGES_IN_ENTRY && ranges_lowest(offsets, &run)) {
        ranges_clear_range(offsets, run.first, reopen_some(self, run));
    }
    group_members_changed(self);
    return ranges_count(offsets) == 0 ? GROUP_REOPENED : GROUP_REOPEN_LATER;
}

/* --- owed messages have counters: a pending record without one may only have been left out --- */

static void give_counters(struct group *self, const struct ranges *map)
{
    RANGE_EACH (run, map) {
        group_count_try(self, run.first, run.last, 0, 0);
    }
}

void group_note_owed(struct group *self)
{
    if (self->state.limits.scans) {
        return;
    }
    group_start(self);
    give_counters(self, self->ready);
    MEMBER_EACH (self, member) {
        give_counters(self, member->held);
    }
    RANGE_EACH (run, self->delayed) {
        struct range tried;
        if (!ranges_find(self->tries, run.first, &tried) || tried.last < run.last) {
            group_count_try(self, run.first, run.last, 0, 0);
            ranges_set(self->delayed_new, run.first, run.last, 0); /* a counter ends the delay */
        }
    }
}

bool group_is_owed(const struct group *self, uint64_t offset)
{
    struct range tried;
    uint64_t until;
    return (ranges_find(self->tries, offset, &tried) && tried.value != 0) ||
           group_is_reopened(self, offset, offset, &until);
}
