/* group_look: reports a group's numbers and pending messages, and checks its consistency. Changes
 * nothing. */
#include "common/base/search.h"

#include "common/base/mem.h"
#include "common/base/ranges_walk.h"
#include "logd/group/private.h"

enum { FULL_CHECK_MAX = 128 };

static uint64_t next_due_ms(const struct ranges *delayed)
{
    uint64_t due_ms = 0;
    RANGE_WALK (range, delayed) {
        due_ms = due_ms == 0 || range->value < due_ms ? range->value : due_ms;
    }
    return due_ms;
}

/* Messages from `behind` on (0: none) may have been passed over: they do not count as done. */
static void numbers_below(struct group_numbers *numbers, const struct ranges *acked,
                          uint64_t behind)
{
    struct range range;
    if (behind == 0 || behind == UINT64_MAX) {
        return;
    }
    numbers->floor = min_u64(numbers->floor, behind - 1);
    numbers->acked_above = 0;
    for (uint64_t at = 0; ranges_find_from(acked, at, &range) && range.first < behind;
         at = range.last + 1) {
        numbers->acked_above += range_length(range.first, min_u64(range.last, behind - 1));
    }
}

/* The same if at most `passed` messages were passed over. */
static void numbers_without(struct group_numbers *numbers, uint64_t behind, uint64_t passed)
{
    uint64_t settled = numbers->floor + numbers->acked_above;
    numbers->floor = min_u64(numbers->floor, behind - 1);
    numbers->passed = min_u64(passed, min_u64(settled - numbers->floor,
                                              numbers->cursor - min_u64(behind, numbers->cursor)));
    numbers->acked_above = settled - numbers->floor - numbers->passed;
}

/* While the lanes do not have all ready messages, count by the counters. */
static uint64_t count_fresh(const struct group_numbers *numbers, const struct ranges *tries)
{
    uint64_t fresh = numbers->ready + numbers->held + numbers->delayed;
    RANGE_WALK (run, tries) {
        fresh -= run->value != 0 ? min_u64(fresh, range_length(run->first, run->last)) : 0;
    }
    return min_u64(fresh, numbers->ready);
}

static struct group_numbers numbers_at_rest(const struct group *self)
{
    const struct group_state *state = &self->state;
    uint64_t acked = ranges_total(state->acked);
    uint64_t delayed = ranges_total(state->delayed);
    struct group_numbers numbers = {
        .floor = state->floor,
        .acked_above = acked,
        .holes = ranges_count(state->acked),
        .ready = state->delivered - state->floor - acked - delayed,
        .delayed = delayed,
        .next_due_ms = next_due_ms(state->delayed),
        .cursor = state->delivered + 1,
        .redelivered_total = self->redelivered_total,
        .keys_behind = state->behind.offsets != NULL ? ranges_count(state->behind.offsets) : 0,
    };
    if (state->limits.has_priorities) {
        numbers_without(&numbers, state->behind.lowest, group_behind_total(&state->behind));
        numbers.fresh = count_fresh(&numbers, state->attempts);
    } else {
        numbers_below(&numbers, state->acked, state->behind.lowest);
    }
    return numbers;
}

struct group_numbers group_numbers(struct group *self)
{
    if (!self->is_started) {
        return numbers_at_rest(self);
    }
    struct range due = {0};
    bool has_due = group_dues_next(&self->delayed_dues, self->delayed, &due);
    struct group_numbers numbers = {
        .floor = self->floor,
        .acked_above = ranges_total(self->acked),
        .holes = ranges_count(self->acked),
        .held = self->held,
        .in_flight = group_in_flight(self),
        .ready = ranges_total(self->ready),
        .delayed = ranges_total(self->delayed),
        .next_due_ms = has_due ? due.value : 0,
        .skipped = ranges_total(self->skipped),
        .cursor = self->cursor,
        .redelivered_total = self->redelivered_total,
    };
    if (self->keys != NULL) {
        numbers.keys_behind = self->keys->behind_count;
        numbers_below(&numbers, self->acked, self->keys->behind_lowest);
    } else if (self->priorities != NULL) {
        struct lanes_sum sum = lanes_sum(self);
        numbers_without(&numbers, sum.passed_from, sum.passed);
        numbers.fresh = ranges_count(self->priorities->unread) == 0
                            ? sum.fresh
                            : count_fresh(&numbers, self->tries);
    }
    return numbers;
}

/* --- pending --- */

struct pending_list {
    struct group_pending *items;
    size_t count;
    size_t capacity;
};

static void pending_add(struct pending_list *list, const struct group_pending *pending)
{
    MEM_GROW(list->items, list->count, list->capacity, 64);
    list->items[list->count++] = *pending;
}

static void pending_collect(struct pending_list *list, const struct ranges *map, uint64_t after,
                            size_t max, enum group_where where, const struct group_member *member)
{
    struct range range;
    uint64_t at = after + 1;
    for (size_t i = 0; i < max && ranges_find_from(map, at, &range); i++) {
        pending_add(list, &(struct group_pending){
                              .first = max_u64(range.first, at),
                              .last = range.last,
                              .where = where,
                              .member = member,
                              .since_ms = where == GROUP_HELD ? range.value : 0,
                              .due_ms = where == GROUP_DELAYED ? range.value : 0,
                          });
        at = range.last + 1;
    }
}

/* Collect messages that wait to be copied into the dead-letter stream. Messages whose log entry is
 * not applied yet are missing. */
static void pending_collect_dying(struct pending_list *list, const struct dead_list *dying,
                                  uint64_t after, size_t max)
{
    size_t found = 0;
    DEAD_LIST_EACH (letters, dying, min_u64(after, GROUP_OFFSET_MAX) + 1) {
        if (found == max) {
            break;
        }
        pending_add(list, &(struct group_pending){
                              .first = max_u64(letters->first, after + 1),
                              .last = letters->last,
                              .where = GROUP_DYING,
                              .tries = {.attempt = letters->attempts, .failed = letters->failed},
                          });
        found++;
    }
}

/* Visit `pending` in parts with equal counters. Returns the number of parts, but no more than
 * `max` + 1. */
static size_t pending_visit(const struct group *self, struct group_pending pending, size_t max,
                            group_pending_fn *visit, void *ud)
{
    uint64_t last = pending.last;
    size_t count = 0;
    if (pending.where == GROUP_DYING) {
        visit(ud, &pending);
        return 1;
    }
    while (count < max && pending.first <= last) {
        pending.tries = group_tries_at(self, pending.first, last, &pending.last);
        visit(ud, &pending);
        count++;
        pending.first = pending.last + 1;
    }
    return count + (pending.first <= last ? 1 : 0);
}

bool group_pending_list(struct group *self, uint64_t after, size_t max, group_pending_fn *visit,
                        void *ud)
{
    if (after >= GROUP_OFFSET_MAX) {
        return true;
    }
    group_start(self);
    struct pending_list list = {0};
    pending_collect(&list, self->ready, after, max + 1, GROUP_READY, NULL);
    pending_collect(&list, self->delayed, after, max + 1, GROUP_DELAYED, NULL);
    pending_collect(&list, self->skipped, after, max + 1, GROUP_SKIPPED, NULL);
    pending_collect_dying(&list, &self->state.dead.dying, after, max + 1);
    MEMBER_EACH (self, member) {
        pending_collect(&list, member->held, after, max + 1, GROUP_HELD, member);
    }
    SORT_BY(list.items, list.count, first);
    size_t visited = 0;
    for (size_t i = 0; i < list.count && visited <= max; i++) {
        visited += visited < max ? pending_visit(self, list.items[i], max - visited, visit, ud) : 1;
    }
    mem_free(list.items);
    return visited <= max;
}

static bool has_work(const struct group *self, uint64_t end)
{
    if (self->priorities != NULL) {
        return self->cursor < end || priorities_choose(self) != NULL ||
               (self->requeued.next_end != 0 && ranges_count(self->ready) != 0);
    }
    return ranges_count(self->ready) > 0 ||
           (self->keys != NULL ? keys_want_scan(self, end)
                               : self->cursor < end && !self->is_full && !group_holds_up_new(self));
}

bool group_is_standing_still(const struct group *self, uint64_t end)
{
    if (!has_work(self, end) || group_tokens(self) == 0 || exclusive_waits(self) ||
        self->paused != 0 || deaths_hold_up(self) || group_room(self) == 0 ||
        !lineup_is_empty(self) || (group_scans(self) && keys_are_backed_up(self))) {
        return false;
    }
    MEMBER_EACH (self, member) {
        if (member->credit_messages > 0 && member->credit_bytes > 0 && !member->is_draining &&
            !member->is_busy && !member->stands_by && !member->awaits_log &&
            !member->suspicion.trial.is_alone &&
            group_member_in_flight(member) < self->state.limits.member_in_flight_max &&
            (ranges_total(member->held) == 0 ||
             member->need_bytes <= (uint64_t) member->credit_bytes) &&
            exclusive_is_able(self, member)) {
            return true;
        }
    }
    return false;
}

/* --- checks --- */

bool group_check(const struct group *self)
{
    if (!self->is_started) {
        return true;
    }
    uint64_t known = ranges_total(self->acked) + self->held + ranges_total(self->ready) +
                     ranges_total(self->delayed) + ranges_total(self->skipped) +
                     (self->keys != NULL ? self->keys->waiting : 0);
    return self->cursor > self->floor && self->cursor - 1 - self->floor == known &&
           exclusive_check(self);
}

/* Add `part` to `whole`; false if they overlap, or if `part` reaches outside (floor, cursor). */
static bool add_disjoint(const struct group *self, struct ranges *whole, const struct ranges *part)
{
    RANGE_EACH (range, part) {
        uint64_t before = ranges_total(whole);
        ranges_set(whole, range.first, range.last, 0);
        if (ranges_total(whole) - before != range_length(range.first, range.last) ||
            range.first <= self->floor || range.last >= self->cursor) {
            return false;
        }
    }
    return true;
}

bool group_invariant(const struct group *self)
{
    if (!group_state_invariant(&self->state) || !group_check(self) || !suspects_invariant(self) ||
        (self->keys != NULL && !keys_invariant(self)) ||
        (self->priorities != NULL && !lanes_invariant(self))) {
        return false;
    }
    if (!self->is_started) {
        return self->member_count == 0;
    }
    struct ranges *whole = ranges_new();
    bool is_sound =
        add_disjoint(self, whole, self->acked) && add_disjoint(self, whole, self->ready) &&
        add_disjoint(self, whole, self->delayed) && add_disjoint(self, whole, self->skipped);
    uint64_t held = 0;
    uint64_t in_flight = 0;
    size_t members = 0;
    MEMBER_EACH (self, member) {
        is_sound = is_sound && add_disjoint(self, whole, member->held);
        held += ranges_total(member->held);
        in_flight += group_member_in_flight(member);
        members++;
    }
    struct range range;
    if (ranges_lowest(self->acked, &range) && range.first == self->floor + 1) {
        is_sound = false; /* the floor should be higher */
    }
    for (uint64_t at = 0; ranges_find_from(self->tries, at, &range); at = range.last + 1) {
        is_sound = is_sound && range.first > self->floor && range.last < self->cursor;
    }
    ranges_destroy(&whole);
    return is_sound && held == self->held && in_flight == group_in_flight(self) &&
           in_flight <= held && members == self->member_count &&
           (self->floor >= self->state.floor || self->seek_new != 0 || self->proposed > 0 ||
            group_scans(self) || ranges_count(self->resumed_new) != 0);
}

static size_t count_ranges(const struct group *self)
{
    size_t count = ranges_count(self->acked) + ranges_count(self->state.acked) +
                   ranges_count(self->ready) + ranges_count(self->delayed);
    MEMBER_EACH (self, member) {
        count += ranges_count(member->held);
    }
    return count;
}

bool group_check_step(const struct group *self)
{
    bool is_large = self->is_started && count_ranges(self) > FULL_CHECK_MAX;
    return is_large ? group_check(self) : group_invariant(self);
}
