/* group_suspects: see the header. Must never count a failure for a message that a member held
 * together with others, unless that member follows JetStream's rules. */
#include "logd/group/suspects.h"

#include "logd/group/private.h"

enum {
    /* A value in `losses` is the sum of these flags and of how often its wait was doubled. */
    PRIME = 1 << 8,
    CULPRIT = 1 << 9, /* a prime suspect that has failed although it got a quiet group */
    DOUBLINGS_MAX = 10,
    WAIT_MS = 1000,
    SINGLE_MS = 2000,
    TOGETHER_MS = 100,       /* members that are lost within this time may belong to one process */
    NEEDS_QUIET = PRIME + 2, /* from this value on, the group holds nothing else meanwhile */
    PAGE_MAX = 4096,
};

static bool needs_quiet(uint64_t value)
{
    return value >= NEEDS_QUIET && value < CULPRIT;
}

static uint64_t wait_end_ms(const struct group *self, uint64_t value)
{
    return self->now_ms + ((uint64_t) WAIT_MS << value % PRIME);
}

void suspects_release(struct group *self)
{
    ranges_destroy(&self->suspects.lost_once);
    ranges_destroy(&self->suspects.losses);
    self->suspects.waits_until_ms = 0;
    self->suspects.quiet_until_ms = 0;
}

void suspects_forget(struct group *self, uint64_t first, uint64_t last)
{
    struct group_suspects *suspects = &self->suspects;
    if (suspects->losses != NULL) {
        ranges_clear_range(suspects->lost_once, first, last);
        ranges_clear_range(suspects->losses, first, last);
        if (ranges_count(suspects->losses) + ranges_count(suspects->lost_once) == 0) {
            suspects_release(self);
        }
    }
}

uint64_t group_suspect_count(const struct group *self)
{
    return self->suspects.losses != NULL ? ranges_total(self->suspects.losses) : 0;
}

/* --- losses --- */

static uint64_t doubled(uint64_t value)
{
    return value + (value % PRIME < DOUBLINGS_MAX ? 1 : 0);
}

/* `at` is not in the map. Returns the last offset up to `last` for which that still holds. */
static uint64_t before_next(const struct ranges *map, uint64_t at, uint64_t last)
{
    struct range next;
    return ranges_find_from(map, at, &next) ? min_u64(last, next.first - 1) : last;
}

/* [first, last] was lost together with other messages. */
static void suspect_all(struct group *self, uint64_t first, uint64_t last)
{
    struct group_suspects *suspects = &self->suspects;
    for (uint64_t at = first, until = last; at <= last; at = until + 1, until = last) {
        struct range known;
        if (ranges_find(suspects->losses, at, &known)) {
            until = min_u64(until, known.last);
            ranges_set(suspects->losses, at, until, doubled(known.value));
        } else if (ranges_find(suspects->lost_once, at, &known)) {
            until = min_u64(until, known.last);
            ranges_clear_range(suspects->lost_once, at, until);
            ranges_set(suspects->losses, at, until, 0);
        } else {
            until = before_next(suspects->losses, at, before_next(suspects->lost_once, at, until));
            ranges_set(suspects->lost_once, at, until, 0);
        }
    }
}

/* Another member is lost, too, so the last failure may not have been one. */
static void withdraw_failure(struct group *self)
{
    uint64_t offset = self->suspects.failed_last;
    struct range known;
    if (offset != 0 && ranges_find(self->delayed, offset, &known) &&
        ranges_find(self->suspects.losses, offset, &known)) {
        group_count_try(self, offset, offset, 0, -1);
        ranges_set(self->delayed_new, offset, offset, 0); /* a new counter would end its delay */
        ranges_set(self->suspects.losses, offset, offset, doubled(known.value % CULPRIT));
    }
    self->suspects.failed_last = 0;
}

/* The member has lost its only message. */
static void lose_one(struct group *self, struct group_member *member, uint64_t offset,
                     uint64_t avoid)
{
    const struct group_dlq_limits *dlq = &self->state.limits.dlq;
    struct range known = {0};
    bool was_prime = ranges_find(self->suspects.losses, offset, &known) && known.value >= PRIME;
    bool was_culprit = known.value >= CULPRIT;
    bool is_unclear = !was_culprit && self->now_ms < member->suspicion.unclear_until_ms;
    bool has_failed = !is_unclear && (!member->tells_busy || member->suspicion.announced == offset);
    known.value |= has_failed && needs_quiet(known.value) ? CULPRIT : 0;
    ranges_clear_range(self->suspects.lost_once, offset, offset);
    ranges_set(self->suspects.losses, offset, offset,
               (is_unclear ? doubled(known.value) : known.value) | PRIME);
    self->suspects.failed_last = has_failed && !was_culprit ? offset : 0;
    if (has_failed && was_prime && (!dlq->is_on || dlq->max_failed == 0)) {
        /* It never becomes a dead letter, so it must let other messages go first. */
        group_do_nack(self, member, &(struct group_nack){0}, offset, offset);
    } else if (has_failed && self->held > 1) {
        /* It becomes no dead letter before we know whether other members are lost, too. */
        group_delay(self, member, true, offset, offset, self->clock_ms + TOGETHER_MS);
    } else {
        group_give_back(self, member, offset, offset, has_failed, avoid);
    }
}

static void lose(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                 uint64_t avoid)
{
    struct group_suspects *suspects = &self->suspects;
    if (suspects->losses == NULL) {
        suspects->lost_once = ranges_new();
        suspects->losses = ranges_new();
    }
    /* The search begins again. */
    suspects->page_max = 1;
    suspects->single_until_ms = 0;
    suspects->waits_until_ms = 0;
    suspects->quiet_until_ms = 0;
    MEMBER_EACH (self, other) {
        other->suspicion.is_collecting = false;
        if (other != member && ranges_count(other->held) != 0) {
            other->suspicion.unclear_until_ms = self->now_ms + TOGETHER_MS;
        }
    }
    if (self->now_ms < member->suspicion.unclear_until_ms) {
        withdraw_failure(self);
    }
    if (ranges_total(member->held) == 1 && !member->suspicion.had_others) {
        lose_one(self, member, first, avoid);
    } else {
        suspects->failed_last = 0;
        suspect_all(self, first, last);
        group_give_back(self, member, first, last, false, avoid);
        member->suspicion.had_others = true;
    }
}

void suspects_expire(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->is_jetstream || self->state.limits.is_push) {
        group_give_back(self, member, first, last, true, member->number);
    } else {
        lose(self, member, first, last, member->number);
    }
}

/* --- JetStream's rules --- */

/* Late acknowledgements need a shared group (claim.c). */
static bool keeps_deadlines(const struct group *self, const struct group_member *member)
{
    return member->is_jetstream && self->state.limits.ack_wait_ms != 0 && self->keys == NULL &&
           !self->exclusive.is_on;
}

/* The failure is counted now, because only counters and delays are replicated. An acknowledgement
 * or an extension undoes it, and the message becomes no dead letter before it is due. */
static void delay_until_deadline(struct group *self, struct group_member *member, uint64_t held_ms)
{
    RANGE_EACH (held, member->held) {
        uint64_t passed_ms = self->now_ms - min_u64(held.value, self->now_ms);
        uint64_t wait_ms = self->state.limits.ack_wait_ms;
        if (passed_ms >= held_ms) {
            uint64_t left_ms = min_u64(wait_ms - min_u64(passed_ms, wait_ms), GROUP_DELAY_MS_MAX);
            group_delay(self, member, true, held.first, held.last, self->clock_ms + left_ms);
        }
    }
}

void group_keep_deadlines(struct group *self, uint64_t held_ms)
{
    MEMBER_EACH (self, member) {
        if (keeps_deadlines(self, member)) {
            delay_until_deadline(self, member, held_ms);
            group_member_changed(self, member);
        }
    }
}

void suspects_leave(struct group *self, struct group_member *member, bool is_lost)
{
    struct range held;
    /* The end of a pushd says nothing about the records that it held. */
    is_lost = is_lost && !self->state.limits.is_push;
    if (keeps_deadlines(self, member)) {
        delay_until_deadline(self, member, 0);
    }
    if (member->suspicion.has_quiet) {
        self->suspects.quiet_until_ms = 0;
    }
    while (ranges_lowest(member->held, &held)) {
        if (is_lost) {
            lose(self, member, held.first, held.last, 0);
        } else {
            group_take_back(self, member, held.first, held.last, 0);
        }
    }
}

/* --- deliveries --- */

/* The member for suspects: one that holds nothing, if possible the planned one. */
static struct group_member *choose(const struct group *self, struct group_member *planned,
                                   bool has_waited)
{
    struct group_member *chosen = has_waited ? planned : NULL;
    if (ranges_total(planned->held) == 0) {
        return planned;
    }
    LIST_EACH (struct group_member, member, &self->ready_members, ready) {
        if (ranges_total(member->held) == 0) {
            return member;
        }
        chosen = member->suspicion.is_collecting ? member : chosen;
    }
    return chosen;
}

/* The last offset of a page that begins with these suspects: all its suspects have their value. */
static uint64_t page_last(const struct group *self, struct range alike, uint64_t count)
{
    struct range next;
    while (--count > 0 && ranges_find_from(self->suspects.losses, alike.last + 1, &next) &&
           next.value == alike.value) {
        alike.last = next.last;
    }
    return alike.last;
}

bool suspects_plan(struct group *self, struct group_page *page, uint64_t *count)
{
    struct group_suspects *suspects = &self->suspects;
    struct range next;
    if (suspects->losses == NULL || !ranges_find_from(suspects->losses, page->first, &next)) {
        return true;
    }
    if (next.first > page->first) {
        page->last = next.first - 1;
        return true;
    }
    bool is_prime = next.value >= PRIME;
    bool has_waited = suspects->waits_until_ms != 0 && self->now_ms >= suspects->waits_until_ms;
    page->member = choose(self, page->member, has_waited);
    if (page->member == NULL || (needs_quiet(next.value) && self->held != 0 && !has_waited)) {
        if (suspects->waits_until_ms == 0) {
            suspects->waits_until_ms = wait_end_ms(self, next.value);
        }
        return false;
    }
    page->has_suspects = true;
    if (ranges_total(page->member->held) == 0) {
        *count = min_u64(*count, is_prime ? 1 : max_u64(suspects->page_max, 1));
        page->last = page_last(self, next, *count);
        page->is_alone = true;
    }
    return true;
}

void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_suspicion *suspicion = &page->member->suspicion;
    struct range known;
    if (suspicion->announced >= page->first && suspicion->announced <= last) {
        suspicion->announced = 0; /* that was about an earlier delivery */
    }
    if (!page->has_suspects || !ranges_find(suspects->losses, page->first, &known)) {
        return;
    }
    suspects->waits_until_ms = 0;
    suspicion->is_collecting = !page->is_alone;
    if (page->is_alone) {
        suspicion->alone_until_ms = wait_end_ms(self, known.value);
        if (needs_quiet(known.value)) {
            suspicion->has_quiet = true;
            suspects->quiet_until_ms = suspicion->alone_until_ms;
        }
        if (suspects->wake_ms == 0 || suspicion->alone_until_ms < suspects->wake_ms) {
            suspects->wake_ms = suspicion->alone_until_ms;
        }
        if (suspects->single_until_ms == 0) {
            suspects->single_until_ms = self->now_ms + SINGLE_MS;
        }
    }
}

void suspects_member_is_empty(struct group *self, struct group_member *member)
{
    struct group_suspects *suspects = &self->suspects;
    bool had_suspects = member->suspicion.alone_until_ms != 0 || member->suspicion.is_collecting;
    if (had_suspects && suspects->single_until_ms != 0 &&
        self->now_ms >= suspects->single_until_ms) {
        suspects->page_max = min_u64(suspects->page_max * 2, PAGE_MAX);
    }
    if (member->suspicion.has_quiet) {
        suspects->quiet_until_ms = 0;
    }
    member->suspicion = (struct group_suspicion){0};
}

bool suspects_hold_up(const struct group *self)
{
    return self->now_ms < self->suspects.quiet_until_ms;
}

void suspects_tick(struct group *self)
{
    struct group_suspects *suspects = &self->suspects;
    if (suspects->wake_ms == 0 || self->now_ms < suspects->wake_ms) {
        return;
    }
    uint64_t wake_ms = UINT64_MAX;
    MEMBER_EACH (self, member) {
        struct group_suspicion *suspicion = &member->suspicion;
        if (suspicion->alone_until_ms > self->now_ms) {
            wake_ms = min_u64(wake_ms, suspicion->alone_until_ms);
        } else if (suspicion->alone_until_ms != 0) {
            suspicion->alone_until_ms = 0;
            suspicion->is_collecting = true;
            group_member_changed(self, member);
        }
    }
    suspects->wake_ms = wake_ms != UINT64_MAX ? wake_ms : 0;
}

uint64_t suspects_next_ms(const struct group *self)
{
    const struct group_suspects *suspects = &self->suspects;
    uint64_t at_ms = suspects->wake_ms != 0 ? suspects->wake_ms : UINT64_MAX;
    return suspects->waits_until_ms > self->now_ms ? min_u64(at_ms, suspects->waits_until_ms)
                                                   : at_ms;
}

void group_set_busy(struct group *self, struct group_member *member, bool is_busy, uint64_t at_work)
{
    member->is_busy = is_busy;
    if (is_busy) {
        member->suspicion.announced = at_work;
    }
    if (is_busy && at_work == 0) {
        (void) group_put_back(self, member); /* does nothing unless it is the active member */
    }
    group_member_changed(self, member);
}
