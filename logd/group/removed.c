/* removed: see the header. Must never settle a replayed message: its copy still exists. */
#include "logd/group/removed.h"

#include "logd/group/private.h"

enum { SWEPT_RANGES_PER_MS = 32 };

void group_heed_removed(struct group *self, const struct offset_set *removed, bool is_queue,
                        struct offset_set *handled)
{
    struct range run;
    struct range skipped;
    self->has_removed = self->is_started && offset_set_find_from(removed, self->floor + 1, &run);
    self->handled = handled;
    self->uncounted = self->has_removed && !is_queue ? removed : NULL;
    for (uint64_t at = 0; self->has_removed && ranges_find_from(self->skipped, at, &skipped) &&
                          offset_set_find_from(removed, skipped.first, &run);) {
        at = min_u64(run.last, skipped.last) + 1;
        if (run.first < at) {
            group_filter_out(self, run.first, at - 1);
        }
    }
}

void removed_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->removed != NULL) {
        self->held_removed -= ranges_clear_range(member->removed, first, last);
    }
}

static void drop(struct group *self, struct group_member *keeper, uint64_t first, uint64_t last)
{
    if (keeper == NULL) {
        group_filter_out(self, first, last);
        return;
    }
    keeper->removed = keeper->removed != NULL ? keeper->removed : ranges_new();
    uint64_t before = ranges_total(keeper->removed);
    ranges_set(keeper->removed, first, last, 0);
    self->held_removed += ranges_total(keeper->removed) - before;
    group_member_changed(self, keeper);
}

/* Settle the removed offsets in `map`. With a `keeper`, they only stop counting as in flight. */
static void drop_in(struct group *self, const struct offset_set *removed, const struct ranges *map,
                    struct group_member *keeper, struct group_dropping dropping)
{
    struct range pending;
    struct range run;
    for (uint64_t at = 1; ranges_find_from(map, at, &pending) &&
                          offset_set_find_from(removed, max_u64(at, pending.first), &run);) {
        uint64_t until = min_u64(run.last, pending.last);
        if (run.first <= until && !group_is_reopened(self, run.first, until, &until)) {
            if (keeper == NULL) {
                dropping.tell(dropping.ud, run.first, until);
            }
            drop(self, keeper, run.first, until);
        }
        at = max_u64(until + 1, run.first);
    }
}

uint64_t group_drop_removed(struct group *self, const struct offset_set *removed,
                            struct group_dropping dropping)
{
    struct range run;
    if (!offset_set_find_from(removed, group_floor(self) + 1, &run) ||
        run.first >= group_cursor(self)) {
        return UINT64_MAX;
    }
    if (self->now_ms < self->sweep_at_ms) {
        return self->sweep_at_ms;
    }
    group_start(self);
    size_t work = ranges_count(self->delayed) + ranges_count(self->ready);
    drop_in(self, removed, self->delayed, NULL, dropping);
    if (!group_scans(self)) { /* there, the next delivery does it in smaller steps */
        drop_in(self, removed, self->ready, NULL, dropping);
    }
    MEMBER_EACH (self, member) {
        bool keeps = self->keys != NULL || member->is_transactional || exclusive_is_strict(self);
        work += 1 + ranges_count(member->held);
        drop_in(self, removed, member->held, keeps ? member : NULL, dropping);
        work += member->removed != NULL ? ranges_count(member->removed) : 0;
    }
    self->sweep_at_ms = self->now_ms + work / SWEPT_RANGES_PER_MS;
    return UINT64_MAX;
}

/* The removed offsets in `map` that are below `end`. */
static uint64_t count_in(const struct offset_set *removed, const struct ranges *map, uint64_t end)
{
    uint64_t count = 0;
    for (struct range run = {0}; ranges_find_from(map, run.last + 1, &run) && run.first < end;) {
        count += offset_set_count(removed, run.first, min_u64(run.last + 1, end));
    }
    return count;
}

static uint64_t count_replayed(const struct offset_set *removed, const struct group *self,
                               uint64_t end)
{
    const struct dead_list *list = &self->state.dead.reopened;
    uint64_t count = 0;
    DEAD_LIST_EACH (letters, list, 0) {
        count += offset_set_count(removed, letters->first, min_u64(letters->last + 1, end));
    }
    return count;
}

/* From this offset on, acknowledged messages may only have been passed over (keys.h). */
static uint64_t logged_behind(const struct group *self)
{
    return self->state.behind.lowest != 0 ? self->state.behind.lowest : UINT64_MAX;
}

uint64_t group_count_removed(const struct group *self, const struct offset_set *removed)
{
    /* With priorities, group_numbers tells acknowledged messages from those passed over. */
    bool is_counted = self->state.limits.has_priorities;
    uint64_t floor = !is_counted        ? group_floor(self)
                     : self->is_started ? self->floor
                                        : self->state.floor;
    uint64_t all = offset_set_count(removed, floor + 1, UINT64_MAX);
    if (all == 0) {
        return 0;
    }
    uint64_t behind = is_counted           ? UINT64_MAX
                      : self->keys != NULL ? self->keys->behind_lowest
                                           : logged_behind(self);
    uint64_t others =
        count_in(removed, self->is_started ? self->acked : self->state.acked, behind) +
        count_in(removed, self->is_started ? self->delayed : self->state.delayed, UINT64_MAX) +
        count_replayed(removed, self, UINT64_MAX);
    for (const struct group_member *member = NULL;
         (member = group_member_next(self, member)) != NULL;) {
        others += count_in(removed, member->held, UINT64_MAX);
    }
    return all - min_u64(all, others - min_u64(others, self->held_removed));
}

static uint64_t count_kept(const struct offset_set *removed, uint64_t first, uint64_t end)
{
    return first < end ? end - first - offset_set_count(removed, first, end) : 0;
}

/* A trim up to before `end` counts all records as a gap that may have been passed over. The counts
 * of the priorities show that at least so many of them were done. */
static uint64_t count_surely_done(const struct group *self, const struct offset_set *removed,
                                  uint64_t end)
{
    uint64_t behind = logged_behind(self);
    if (!self->state.limits.has_priorities || behind >= end) {
        return 0;
    }
    uint64_t settled = count_kept(removed, behind, min_u64(self->state.floor + 1, end));
    for (struct range run = {0}; range_next(self->state.acked, &run) && run.first < end;) {
        settled += count_kept(removed, max_u64(run.first, behind), min_u64(run.last + 1, end));
    }
    return settled - min_u64(settled, max_u64(group_behind_total(&self->state.behind), 1));
}

uint64_t group_trim_kept(struct group *self, uint64_t first_offset,
                         const struct offset_set *removed)
{
    uint64_t end = min_u64(first_offset, logged_behind(self));
    uint64_t count = offset_set_count(removed, group_state_floor(&self->state) + 1, first_offset) -
                     count_in(removed, self->state.acked, end) - count_replayed(removed, self, end);
    count += count_surely_done(self, removed, first_offset);
    uint64_t gap = group_trim(self, first_offset);
    self->state.gap_records -= count;
    return gap - count;
}
