/* counts: see the header. Owns group.counting. Must never settle a message. */
#include "logd/group/counts.h"

#include "common/base/ranges_walk.h"
#include "logd/group/private.h"

enum { FIRSTS_MAX = 65536 }; /* ranges; for further ones, floor_sequence is an estimate */

/* --- the leader's memory --- */

static void counting_begin(struct group *self, struct group_tally tally)
{
    struct group_counting *counting = &self->counting;
    *counting = (struct group_counting){tally, .proposed = self->cursor - 1, .unseen = ranges_new(),
                                        .unjudged = ranges_new()};
    counting->tally.firsts = ranges_new();
    RANGE_EACH (run, tally.firsts) {
        ranges_set(counting->tally.firsts, run.first, run.last, run.value);
    }
    RANGE_WALK (run, self->tries) {
        counts_tried(self, run->first, run->last, group_tries_unpack(run->value));
    }
    counts_judge_later(self, 1, GROUP_OFFSET_MAX);
}

void counts_start(struct group *self)
{
    if (self->state.tally.firsts != NULL && !group_scans(self)) {
        counting_begin(self, self->state.tally);
    }
}

void group_begin_counting(struct group *self)
{
    if (!group_is_counting(self) && !group_scans(self)) {
        uint64_t open = self->held + ranges_total(self->ready) + ranges_total(self->delayed);
        counting_begin(self, (struct group_tally){.sequence = open,
                                                  .offset = self->cursor - 1,
                                                  .calm_offset = self->floor});
    }
}

void counts_stop(struct group *self)
{
    ranges_destroy(&self->counting.tally.firsts);
    ranges_destroy(&self->counting.unseen);
    ranges_destroy(&self->counting.unjudged);
}

void counts_seek(struct group *self)
{
    if (group_is_counting(self)) {
        group_tally_seek(&self->counting.tally, self->floor);
        ranges_clear(self->counting.unseen);
        self->counting.proposed = self->floor;
    }
}

/* --- events --- */

static void number_firsts(struct group_counting *self, uint64_t first, uint64_t last,
                          uint64_t value)
{
    if (ranges_count(self->tally.firsts) < FIRSTS_MAX) {
        ranges_set(self->tally.firsts, first, last, value);
        self->proposed = min_u64(self->proposed, first - 1);
    }
}

void counts_delivering(struct group *self, uint64_t first, uint64_t last)
{
    struct group_counting *counting = &self->counting;
    struct group_tally *tally = &counting->tally;
    struct range run;
    if (!group_is_counting(self)) {
        return;
    }
    uint64_t value = tally->sequence + 1 - first;
    if (self->floor + 1 == self->cursor) {
        tally->calm_sequence = tally->sequence;
        tally->calm_offset = tally->offset;
    }
    if (first == self->cursor) {
        number_firsts(counting, first, last, value);
    }
    for (uint64_t at = first; ranges_find_from(counting->unseen, at, &run) && run.first <= last;
         at = run.last + 1) {
        number_firsts(counting, max_u64(run.first, first), min_u64(run.last, last), value);
    }
    tally->sequence += range_length(first, last);
    tally->offset = max_u64(tally->offset, last);
}

void counts_tried(struct group *self, uint64_t first, uint64_t last, struct group_tries tries)
{
    if (group_is_counting(self) && tries.attempt == 0) {
        ranges_set(self->counting.unseen, first, last, 0);
    } else if (group_is_counting(self)) {
        ranges_clear_range(self->counting.unseen, first, last);
    }
}

void counts_judge_later(struct group *self, uint64_t first, uint64_t last)
{
    if (group_is_counting(self) && self->state.limits.deliveries_max != 0) {
        ranges_set(self->counting.unjudged, first, last, 0);
    }
}

bool counts_have_changes(const struct group *self)
{
    struct range run;
    return group_is_counting(self) && ranges_highest(self->counting.tally.firsts, &run) &&
           run.last > self->counting.proposed;
}

void group_uncount(struct group *self, uint64_t count)
{
    self->counting.tally.sequence -= min_u64(count, self->counting.tally.sequence);
}

/* --- numbers --- */

uint64_t group_next_sequence(const struct group *self)
{
    return group_is_counting(self) ? self->counting.tally.sequence + 1 : 0;
}

static uint64_t count_between(const struct ranges *map, uint64_t first, uint64_t end,
                              uint64_t value_min)
{
    uint64_t count = 0;
    for (struct range run; first < end && ranges_find_from(map, first, &run) && run.first < end;
         first = run.last + 1) {
        if (run.value >= value_min) {
            count += min_u64(run.last + 1, end) - max_u64(run.first, first);
        }
    }
    return count;
}

uint64_t group_unseen_from(const struct group *self, uint64_t at)
{
    const struct ranges *unseen = self->counting.unseen;
    return unseen != NULL ? ranges_total(unseen) - count_between(unseen, 1, at, 0) : 0;
}

static bool is_spent(const struct group *self, struct group_tries tries)
{
    uint64_t max = self->state.limits.deliveries_max;
    return max != 0 && tries.failed >= max && !self->state.limits.is_exclusive;
}

/* Also lowers counts->offset if the last messages, up to `highest`, were not seen. */
static void count_tries(const struct group *self, uint64_t clock_ms, uint64_t highest,
                        struct group_counts_view *counts)
{
    const struct ranges *delayed = self->is_started ? self->delayed : self->state.delayed;
    uint64_t unseen_from = 0;
    RANGE_WALK (run, self->is_started ? self->tries : self->state.attempts) {
        struct group_tries tries = group_tries_unpack(run->value);
        uint64_t count = range_length(run->first, run->last);
        uint64_t open = is_spent(self, tries)
                            ? count_between(delayed, run->first, run->last + 1, clock_ms + 1)
                            : count;
        counts->spent += count - open;
        counts->redelivered += tries.attempt > 1 ? open : 0;
        if (tries.attempt == 0) {
            counts->unseen += open;
            unseen_from = unseen_from != 0 ? unseen_from : run->first;
            counts->offset = run->last >= highest ? unseen_from - 1 : counts->offset;
        }
    }
}

bool group_counts(struct group *self, uint64_t clock_ms, struct group_counts_view *ret_counts)
{
    const struct group_tally *tally = self->is_started ? &self->counting.tally : &self->state.tally;
    struct range oldest;
    if (tally->firsts == NULL) {
        return false;
    }
    struct group_numbers numbers = group_numbers(self);
    bool has_filter = self->state.filter != NULL;
    struct group_counts_view counts = {WITH(sequence, tally->sequence),
                                       .offset = has_filter ? tally->offset : numbers.cursor - 1};
    count_tries(self, clock_ms, min_u64(tally->offset, counts.offset), &counts);
    uint64_t open = numbers.in_flight + numbers.ready + numbers.delayed;
    open -= min_u64(open, counts.unseen + counts.spent);
    counts.floor_sequence = tally->sequence - min_u64(open, tally->sequence);
    counts.floor_offset =
        counts.unseen != 0 ? min_u64(counts.offset, numbers.floor) : counts.offset;
    if (open != 0) {
        if (ranges_lowest(tally->firsts, &oldest)) {
            counts.floor_sequence = min_u64(counts.floor_sequence, oldest.first + oldest.value - 1);
        }
        bool stands = has_filter && counts.floor_sequence == tally->calm_sequence;
        counts.floor_offset = stands ? min_u64(tally->calm_offset, numbers.floor) : numbers.floor;
    }
    *ret_counts = counts;
    return true;
}

/* Get the map's value at open->first, if it has one. Shortens `open` to where that changes. */
static bool value_at(const struct ranges *map, struct group_open *open, uint64_t *ret_value)
{
    struct range run;
    if (!ranges_find_from(map, open->first, &run)) {
        return false;
    }
    bool is_inside = run.first <= open->first;
    open->last = min_u64(open->last, is_inside ? run.last : run.first - 1);
    *ret_value = run.value;
    return is_inside;
}

bool group_find_open(const struct group *self, uint64_t first, uint64_t last,
                     struct group_open *ret_open)
{
    const struct group_tally *tally = self->is_started ? &self->counting.tally : &self->state.tally;
    const struct ranges *tries = self->is_started ? self->tries : self->state.attempts;
    const struct ranges *acked = self->is_started ? self->acked : self->state.acked;
    if (tally->firsts == NULL || self->state.limits.ack_wait_ms == 0) {
        return false;
    }
    last = min_u64(last, group_cursor(self) - 1);
    struct group_open open = {.first = max_u64(first, group_floor(self) + 1)};
    for (; open.first <= last; open.first = open.last + 1) {
        uint64_t value = 0;
        open.last = last;
        if (value_at(acked, &open, &value)) {
            continue;
        }
        open.deliveries = value_at(tries, &open, &value) ? group_tries_unpack(value).attempt : 1;
        if (open.deliveries != 0) {
            open.sequence = value_at(tally->firsts, &open, &value) ? open.first + value : 0;
            *ret_open = open;
            return true;
        }
    }
    return false;
}

/* --- spent messages --- */

uint64_t group_spent_at_ms(const struct group *self)
{
    const struct ranges *delayed = self->is_started ? self->delayed : self->state.delayed;
    uint64_t at_ms = UINT64_MAX;
    if (self->state.limits.deliveries_max == 0) {
        return at_ms;
    }
    RANGE_EACH (run, self->is_started ? self->tries : self->state.attempts) {
        for (struct range delay;
             run.first <= run.last && is_spent(self, group_tries_unpack(run.value));
             run.first = delay.last + 1) {
            if (!ranges_find(delayed, run.first, &delay)) {
                return 0;
            }
            at_ms = min_u64(at_ms, delay.value);
        }
    }
    return at_ms;
}

bool group_hand_spent(struct group *self, struct group_member *member, uint64_t max,
                      struct group_again *ret_spent)
{
    struct ranges *unjudged = self->counting.unjudged;
    struct range run;
    struct range ready;
    while (unjudged != NULL && ranges_lowest(unjudged, &run)) {
        struct group_tries tries = {0};
        if (ranges_find_from(self->ready, run.first, &ready) && ready.first <= run.last) {
            run.first = max_u64(run.first, ready.first);
            tries = group_tries_at(self, run.first, min_u64(ready.last, run.first + max - 1),
                                   &run.last);
        }
        ranges_clear_range(unjudged, 0, run.last);
        if (is_spent(self, tries)) {
            self->held += group_unready(self, run.first, run.last);
            group_hold_spent(self, member, run.first, run.last);
            group_member_changed(self, member);
            group_head_moved(self);
            *ret_spent = (struct group_again){run.first, run.last, tries};
            return true;
        }
    }
    return false;
}
