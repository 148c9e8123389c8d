/* group_suspects: delivers suspects alone; see the header. Owns the members' suspicions. Must never
 * let a member that asks for messages wait for a suspect longer than isolate_ms. */
#include "logd/group/suspects.h"

#include "logd/group/private.h"

enum { SINGLE_MS = 2000, PAGE_MAX = 4096, PAGE_RANGES_MAX = 256 };

static bool has_ranks(const struct group *self)
{
    return self->suspects.ranks != NULL && self->state.limits.on_crash == GROUP_CRASH_ISOLATE;
}

static uint64_t wait_end_ms(const struct group *self)
{
    return self->now_ms + self->state.limits.isolate_ms;
}

uint64_t group_suspect_count(const struct group *self)
{
    uint64_t count = 0;
    if (has_ranks(self)) {
        RANGE_EACH (range, self->suspects.ranks) {
            count += range.value >= RANK_SUSPECT ? range_length(range.first, range.last) : 0;
        }
    }
    return count;
}

/* --- losses --- */

static bool is_excused(const struct group *self, const struct group_member *member)
{
    return self->state.limits.on_crash == GROUP_CRASH_IGNORE || member->suspicion.has_returned;
}

static void search_again(struct group *self)
{
    self->suspects.page_max = 1;
    self->suspects.single_until_ms = 0;
    self->suspects.waits_until_ms = 0;
    MEMBER_EACH (self, member) {
        member->suspicion.is_collecting &=
            member->suspicion.begun != NULL && ranges_count(member->suspicion.begun) != 0;
    }
}

void suspects_expire(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->is_jetstream || self->state.limits.is_push || self->state.limits.is_share) {
        group_give_back(self, member, first, last, true, member->number);
    } else if (is_excused(self, member)) {
        group_take_back(self, member, first, last, member->number);
    } else {
        losses_judge(self, member, first, last, false);
        search_again(self);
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
            uint64_t left_ms =
                min_u64(wait_ms - min_u64(passed_ms, wait_ms), self->state.limits.delay_ms_max);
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
    /* A share group has no suspects: all that a lost member held has failed. */
    while (self->state.limits.is_share && is_lost && ranges_lowest(member->held, &held)) {
        group_give_back(self, member, held.first, held.last, true, 0);
    }
    if (is_lost && !is_excused(self, member) && ranges_count(member->held) != 0) {
        losses_judge(self, member, 0, UINT64_MAX, true);
        search_again(self);
    }
    while (ranges_lowest(member->held, &held)) {
        group_take_back(self, member, held.first, held.last, 0);
    }
    ranges_destroy(&member->suspicion.begun);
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

/* The libraries of version 0.3.0 do not take turns within a process. So the group does that for
 * them: it tries the suspects of one such member at a time. */
static bool awaits_turn(const struct group *self, const struct group_member *member)
{
    if (member->identity != 0 || !member->tells_busy || member->suspicion.is_collecting) {
        return false;
    }
    MEMBER_EACH (self, other) {
        if (other->identity == 0 && other->suspicion.alone_until_ms != 0 &&
            !other->suspicion.is_stepping) {
            return true;
        }
    }
    return false;
}

/* Those libraries announce a message only if no other one waits behind it. */
static bool is_step(const struct group_page *page)
{
    const struct group_member *member = page->member;
    return member->identity == 0 && member->tells_busy && !member->suspicion.skips_steps &&
           page->rank >= (member->suspicion.is_collecting ? RANK_SUSPECT : RANK_BATCH);
}

/* The last offset of a page that begins with these messages, and has no other rank. */
static uint64_t page_last(const struct group *self, struct range alike, uint64_t count)
{
    struct range next;
    while (--count > 0 && ranges_find_from(self->suspects.ranks, alike.last + 1, &next) &&
           next.value == alike.value) {
        alike.last = next.last;
    }
    return alike.last;
}

bool suspects_plan(struct group *self, struct group_page *page, uint64_t *count)
{
    struct group_suspects *suspects = &self->suspects;
    struct range next;
    if (!has_ranks(self) || !ranges_find_from(suspects->ranks, page->first, &next)) {
        return true;
    }
    if (next.first > page->first) {
        page->last = next.first - 1;
        return true;
    }
    page->rank = (enum suspect_rank) next.value;
    if (page->rank == RANK_SUSPECT || page->rank == RANK_PRIME) {
        uint64_t until_ms = suspects->waits_until_ms;
        bool has_waited = until_ms != 0 && self->now_ms >= until_ms;
        page->member = choose(self, page->member, has_waited);
        if (page->member == NULL || (!has_waited && awaits_turn(self, page->member))) {
            suspects->waits_until_ms = until_ms != 0 ? until_ms : wait_end_ms(self);
            return false;
        }
        page->is_alone =
            ranges_total(page->member->held) == 0 && !page->member->suspicion.is_collecting;
    }
    if (page->is_alone) {
        *count = min_u64(*count, page->rank == RANK_PRIME ? 1 : suspects->page_max);
    } else if (is_step(page)) {
        *count = 1;
    }
    page->last = page_last(self, next, min_u64(*count, PAGE_RANGES_MAX));
    return true;
}

bool group_page_is_watched(const struct group *self, const struct group_page *page)
{
    return page->member->identity != 0 &&
           (page->rank != RANK_CLEAR || self->now_ms < page->member->suspicion.watched_until_ms);
}

uint32_t group_page_isolate_ms(const struct group *self, const struct group_page *page)
{
    bool is_apart = page->member->identity != 0 && page->rank >= RANK_SUSPECT;
    return is_apart ? (uint32_t) self->state.limits.isolate_ms : 0;
}

/* The member's wait begins, or begins again because its program gets on. */
static void leave_alone(struct group *self, struct group_member *member)
{
    member->suspicion.alone_until_ms = wait_end_ms(self);
    if (self->suspects.wake_ms == 0 || wait_end_ms(self) < self->suspects.wake_ms) {
        self->suspects.wake_ms = wait_end_ms(self);
    }
}

void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last)
{
    struct group_suspects *suspects = &self->suspects;
    suspects_let_go(self, page->member, page->first, last); /* of an earlier delivery */
    if (page->is_alone) {
        suspects->waits_until_ms = 0;
        leave_alone(self, page->member);
        if (suspects->single_until_ms == 0) {
            suspects->single_until_ms = self->now_ms + SINGLE_MS;
        }
    } else if (is_step(page)) {
        struct group_member *member = page->member;
        member->suspicion.is_stepping = true;
        leave_alone(self, member);
    } else if (page->rank >= RANK_SUSPECT && page->member->suspicion.is_collecting) {
        page->member->suspicion.watched_until_ms = wait_end_ms(self);
    }
}

void suspects_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->suspicion.begun != NULL) {
        ranges_clear_range(member->suspicion.begun, first, last);
    }
    if (member->suspicion.alone_until_ms != 0) {
        leave_alone(self, member);
    }
}

void suspects_member_is_empty(struct group *self, struct group_member *member)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_suspicion *suspicion = &member->suspicion;
    if (suspicion->alone_until_ms != 0 && suspects->single_until_ms != 0 &&
        self->now_ms >= suspects->single_until_ms) {
        suspects->page_max = min_u64(suspects->page_max * 2, PAGE_MAX);
    }
    ranges_destroy(&suspicion->begun);
    suspicion->alone_until_ms = 0;
    suspicion->is_stepping = false;
    suspicion->had_others = false;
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
        } else if (suspicion->alone_until_ms != 0 && !member->is_busy) {
            suspicion->watched_until_ms = wait_end_ms(self);
            suspicion->alone_until_ms = 0;
            suspicion->is_collecting = true;
            suspicion->skips_steps |= suspicion->is_stepping;
            suspicion->is_stepping = false;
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
    struct group_suspicion *suspicion = &member->suspicion;
    struct range held;
    if (!is_busy && suspicion->is_stepping) {
        suspicion->is_stepping = false;
        suspicion->alone_until_ms = 0;
    } else if (member->is_busy && suspicion->alone_until_ms != 0) {
        leave_alone(self, member);
    }
    member->is_busy = is_busy;
    if (is_busy && ranges_find(member->held, at_work, &held)) {
        suspicion->begun = suspicion->begun != NULL ? suspicion->begun : ranges_new();
        ranges_set(suspicion->begun, at_work, at_work, 1);
    }
    if (is_busy && at_work == 0) {
        (void) group_put_back(self, member); /* does nothing unless it is the active member */
    }
    group_member_changed(self, member);
}
