/* group_state: changes to the replicated state of a group: floor, acknowledged ranges, counters,
 * delays. Owns its maps and copies of name and configuration. Must stay deterministic: only log
 * entries decide, no clock, random number or member. */
#include "logd/group/state.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"

void group_state_init(struct group_state *self, uint64_t id)
{
    *self = (struct group_state){
        .id = id,
        .name = mem_strdup(""),
        .acked = ranges_new(),
        .attempts = ranges_new(),
        .delayed = ranges_new(),
    };
    group_limits_default(&self->limits);
}

void group_state_release(struct group_state *self)
{
    ranges_destroy(&self->acked);
    ranges_destroy(&self->attempts);
    ranges_destroy(&self->delayed);
    ranges_destroy(&self->tally.firsts);
    buf_release(&self->spec);
    buf_release(&self->note);
    buf_release(&self->incoming);
    group_epoch_release(&self->epoch);
    group_dead_release(&self->dead);
    group_behind_release(&self->behind);
    key_filter_destroy(&self->filter);
    group_holders_release(&self->holders);
    MEM_FREE(self->name);
}

/* --- configuration --- */

int group_state_configure(struct group_state *self, struct span name, struct span spec)
{
    struct span filter = group_spec_view(spec).filter;
    if (!pb_is_text(name) || key_filter_check(filter) != NULL ||
        group_limits_read(spec, &self->limits) < 0) {
        return ERR_BAD_FORMAT;
    }
    key_filter_destroy(&self->filter);
    self->filter = key_filter_new(filter);
    MEM_FREE(self->name);
    self->name = mem_text(name.data, name.size);
    buf_set(&self->spec, spec);
    return 0;
}

/* --- changes --- */

/* Count everything up to `offset` as delivered. */
static void state_known(struct group_state *self, uint64_t offset)
{
    self->delivered = offset > self->delivered ? offset : self->delivered;
}

void group_state_ack(struct group_state *self, uint64_t first, uint64_t last)
{
    INVARIANT(first <= last);
    if (last <= self->floor) {
        return;
    }
    if (ranges_count(self->attempts) > 0) {
        ranges_clear_range(self->attempts, first, last);
    }
    if (ranges_count(self->delayed) > 0) {
        ranges_clear_range(self->delayed, first, last);
    }
    group_dead_acked(&self->dead, first, last);
    group_tally_settle(&self->tally, first, last);
    state_known(self, last);
    if (first > self->floor + 1) {
        ranges_set(self->acked, first, last, 0);
        return;
    }
    self->floor = last;
    struct range next;
    while (ranges_lowest(self->acked, &next) && next.first <= self->floor + 1) {
        self->floor = next.last > self->floor ? next.last : self->floor;
        ranges_clear_range(self->acked, next.first, next.last);
    }
}

void group_state_uncover(struct group_state *self, uint64_t first, uint64_t last)
{
    if (first <= self->floor) {
        uint64_t floor = self->floor;
        self->floor = first - 1;
        ranges_set(self->acked, first, floor, 0);
    }
    ranges_clear_range(self->acked, first, last);
}

/* Set `value` in `map` for the part of [first, last] that is not acknowledged. */
static void state_set_pending(struct group_state *self, struct ranges *map, uint64_t first,
                              uint64_t last, uint64_t value)
{
    uint64_t at = first > self->floor ? first : self->floor + 1;
    while (at <= last) {
        struct range acked;
        uint64_t until = last;
        if (ranges_find_from(self->acked, at, &acked) && acked.first <= last) {
            if (acked.first <= at) {
                at = acked.last + 1;
                continue;
            }
            until = acked.first - 1;
        }
        ranges_set(map, at, until, value);
        at = until + 1;
    }
}

void group_state_try(struct group_state *self, uint64_t first, uint64_t last,
                     struct group_tries tries)
{
    INVARIANT(first <= last);
    if (ranges_count(self->delayed) > 0) {
        ranges_clear_range(self->delayed, first, last);
    }
    state_set_pending(self, self->attempts, first, last, group_tries_pack(tries));
    state_known(self, last);
}

void group_state_delay(struct group_state *self, uint64_t first, uint64_t last, uint64_t due_ms)
{
    INVARIANT(first <= last);
    if (due_ms == 0) {
        ranges_clear_range(self->delayed, first, last);
        return;
    }
    state_set_pending(self, self->delayed, first, last, due_ms);
    state_known(self, last);
}

void group_state_number(struct group_state *self, uint64_t first, uint64_t last, uint64_t sequence)
{
    state_set_pending(self, self->tally.firsts, first, last, sequence - first);
}

void group_state_seek(struct group_state *self, uint64_t floor)
{
    ranges_clear(self->acked);
    ranges_clear(self->attempts);
    ranges_clear(self->delayed);
    group_holders_release(&self->holders);
    group_tally_seek(&self->tally, floor);
    group_dead_seek(&self->dead, floor);
    group_behind_release(&self->behind);
    self->bypassed = group_bypassed_upto(self->bypassed, floor);
    self->floor = floor;
    self->delivered = floor;
}

void group_state_bypass(struct group_state *self, struct span range)
{
    struct offset_range_view view = offset_range_view(range);
    self->bypassed = group_bypassed_upto((struct range){.first = view.first, .last = view.last},
                                         self->delivered);
}

/* Acknowledge everything up to `last`, except replayed messages. Returns how many were pending. */
static uint64_t state_lose(struct group_state *self, uint64_t last)
{
    uint64_t gap = 0;
    for (uint64_t at = self->floor + 1; at <= last;) {
        const struct dead_letters *kept = dead_list_from(&self->dead.reopened, at);
        if (kept != NULL && kept->first <= at) {
            at = kept->last + 1;
            continue;
        }
        uint64_t until = kept != NULL && kept->first <= last ? kept->first - 1 : last;
        gap += until - at + 1 - ranges_clear_range(self->acked, at, until);
        group_state_ack(self, at, until);
        at = until + 1;
    }
    return gap;
}

uint64_t group_state_trim(struct group_state *self, uint64_t first_offset)
{
    INVARIANT(first_offset > 0);
    uint64_t last = first_offset - 1;
    if (last <= group_state_floor(self)) {
        return 0;
    }
    /* Nobody knows how many records from `behind` on were passed over: all of them count. */
    uint64_t behind =
        self->behind.lowest != 0 ? min_u64(self->behind.lowest, first_offset) : first_offset;
    uint64_t gap = state_lose(self, behind - 1) + (first_offset - behind);
    if (behind < first_offset) {
        (void) state_lose(self, last); /* counted above */
        group_behind_raise(&self->behind, first_offset);
    }
    self->gap_records += gap;
    return gap;
}

uint64_t group_state_floor(const struct group_state *self)
{
    return self->behind.lowest != 0 ? min_u64(self->floor, self->behind.lowest - 1) : self->floor;
}

/* Is every range of the map delivered and not acknowledged? */
static bool is_pending(const struct group_state *self, const struct ranges *map)
{
    RANGE_EACH (range, map) {
        struct range acked;
        if (range.first <= self->floor || range.last > self->delivered ||
            (ranges_find_from(self->acked, range.first, &acked) && acked.first <= range.last)) {
            return false;
        }
    }
    return true;
}

bool group_state_invariant(const struct group_state *self)
{
    struct range range;
    if (!ranges_invariant(self->acked) || !ranges_invariant(self->attempts) ||
        !ranges_invariant(self->delayed) || self->delivered < self->floor) {
        return false;
    }
    if (ranges_lowest(self->acked, &range) && range.first <= self->floor + 1) {
        return false;
    }
    if (ranges_highest(self->acked, &range) && range.last > self->delivered) {
        return false;
    }
    return is_pending(self, self->attempts) && is_pending(self, self->delayed) &&
           group_dead_invariant(self);
}
