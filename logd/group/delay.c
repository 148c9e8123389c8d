/* group_delay: messages that are delivered again after a delay: how long, how many, and when. Due
 * times are replicated, and use a clock that nobody sets (stream_wait_ms). So delays outlive
 * members, leaders and crashes. */

#include "common/base/ranges_walk.h"
#include "common/wire/log.pb-c.h"
#include "logd/group/private.h"

/* The clock of delays advances while the machine sleeps, but timers do not. So check it this
 * often. */
enum { DELAYED_LATE_MS = 1000 };

/* Returns the back-off after this many failures, with jitter. */
static uint64_t backoff_ms(struct group *self, uint32_t failed)
{
    const struct group_limits *limits = &self->state.limits;
    uint32_t step = failed == 0 ? 0 : failed - 1;
    step = step < limits->backoff_count ? step : limits->backoff_count - 1;
    uint64_t delay_ms = limits->backoff_ms[step];
    uint64_t spread = delay_ms * limits->jitter_percent / 100;
    if (spread > 0) {
        delay_ms = delay_ms - spread + prng_below(&self->prng, 2 * spread + 1);
    }
    return delay_ms;
}

void group_delay(struct group *self, struct group_member *member, bool count_failed, uint64_t first,
                 uint64_t last, uint64_t due_ms)
{
    group_let_go(self, member, first, last);
    if (count_failed) {
        group_count_try(self, first, last, 0, 1);
    }
    ranges_set(self->delayed, first, last, due_ms);
    group_dues_note(&self->delayed_dues, self->delayed, first);
    ranges_set(self->delayed_new, first, last, 0);
    if (ranges_total(self->delayed) >= self->state.limits.delayed_max && !self->has_told_delays) {
        self->has_told_delays = true;
        self->tell_full = true;
    }
}

void group_do_nack(struct group *self, struct group_member *member, const struct group_nack *nack,
                   uint64_t first, uint64_t last)
{
    uint64_t at = first;
    if (nack->is_unseen && group_has_rule(self, member, RULE_UNDOES_ATTEMPTS)) {
        group_count_try(self, first, last, -1, 0);
    }
    while (at <= last) {
        uint64_t until = last;
        uint64_t delay_ms = nack->delay_ms;
        bool dies = false;
        if (!nack->no_count) {
            until = deaths_part(self, at, last, 1, &dies);
        }
        if (dies) {
            group_let_go(self, member, at, until);
            group_count_try(self, at, until, 0, 1);
            deaths_die(self, at, until, RAILGUN__DEAD__REASON__MAX_FAILED);
            at = until + 1;
            continue;
        }
        if (!nack->has_delay) {
            struct group_tries tries = group_tries_at(self, at, until, &until);
            delay_ms = backoff_ms(self, tries.failed < UINT32_MAX ? tries.failed + 1 : UINT32_MAX);
        }
        if (delay_ms == 0) { /* the back-off is 0 */
            group_give_back(self, member, at, until, !nack->no_count, member->number);
        } else {
            group_delay(self, member, !nack->no_count, at, until, self->clock_ms + delay_ms);
        }
        at = until + 1;
    }
}

/* Make delayed messages ready when they are due, a limited number at a time: a million may be due
 * at once. */
static void group_ripen(struct group *self)
{
    struct range range;
    for (unsigned i = 0;
         i < GROUP_RIPEN_MAX && group_dues_next(&self->delayed_dues, self->delayed, &range) &&
         range.value <= self->clock_ms;
         i++) {
        bool dies; /* the last attempt of a member that has left is over (suspects.h) */
        range.last = deaths_part(self, range.first, range.last, 0, &dies);
        group_dues_clear_range(&self->delayed_dues, self->delayed, range.first, range.last);
        if (dies) {
            const char *reason = suspects_is_unproven(self, range.first)
                                     ? "the consumer went away; other work may have caused that"
                                     : "the consumer went away, or its time is over";
            group_blame(self, span_of(reason), (struct span){0});
            deaths_die(self, range.first, range.last, RAILGUN__DEAD__REASON__MAX_FAILED);
        } else {
            group_make_ready(self, range.first, range.last, range.value, 0);
        }
    }
}

void group_tick(struct group *self, uint64_t clock_ms, uint64_t now_ms)
{
    self->clock_ms = clock_ms;
    self->now_ms = now_ms;
    if (!self->is_started) {
        return;
    }
    suspects_tick(self);
    if (ranges_count(self->delayed) > 0) {
        group_ripen(self);
        INVARIANT_SLOW(group_check(self));
    }
    /* A group that stays near the limit does not report it for every message. */
    self->has_told_delays &= ranges_total(self->delayed) > self->state.limits.delayed_max / 2;
}

uint64_t group_next_ms(struct group *self)
{
    struct range range;
    uint64_t at_ms =
        self->is_started ? min_u64(self->deadline_ms, suspects_next_ms(self)) : UINT64_MAX;
    if (self->is_started && group_dues_next(&self->delayed_dues, self->delayed, &range)) {
        uint64_t wait_ms = range.value > self->clock_ms ? range.value - self->clock_ms : 1;
        at_ms = min_u64(at_ms, self->now_ms + min_u64(wait_ms, DELAYED_LATE_MS));
    }
    if (self->ready_count != 0 && group_tokens(self) == 0) {
        at_ms =
            min_u64(at_ms, self->now_ms + group_bucket_wait_ms(
                                              self->bucket, self->state.limits.rate, self->now_ms));
    }
    if (self->patience_ms > self->now_ms) {
        at_ms = min_u64(at_ms, self->patience_ms);
    }
    return group_scans(self) ? min_u64(at_ms, keys_next_ms(self)) : at_ms;
}

uint64_t group_last_due_ms(const struct group *self)
{
    const struct ranges *delayed = self->is_started ? self->delayed : self->state.delayed;
    uint64_t due_ms = 0;
    RANGE_WALK (range, delayed) {
        due_ms = max_u64(due_ms, range->value);
    }
    return due_ms;
}
