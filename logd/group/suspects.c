/* group_suspects: delivers suspects; see the header. Owns the turn, and the members' suspicions.
 * Must never keep other messages from a member without a time at which that ends. */
#include "logd/group/suspects.h"

#include "logd/group/private.h"

enum { SINGLE_MS = 2000, PAGE_MAX = 4096, PAGE_RANGES_MAX = 256 };
/* After so many waits for an empty member, even a RANK_PRIME comes with company. Then it is either
 * done, or its crash makes a member empty. */
enum { WAITS_IN_VAIN_MAX = 8 };

bool suspects_are_isolated(const struct group *self)
{
    return self->suspects.ranks != NULL && self->state.limits.on_crash == GROUP_CRASH_ISOLATE;
}

bool suspects_is_urgent(const struct group *self, enum suspect_rank rank)
{
    return rank == RANK_PRIME && group_limits_failures(self);
}

static void wake_at(struct group *self, uint64_t at_ms)
{
    if (at_ms != 0 && (self->suspects.wake_ms == 0 || at_ms < self->suspects.wake_ms)) {
        self->suspects.wake_ms = at_ms;
    }
}

static uint64_t wait_end_ms(const struct group *self)
{
    return self->now_ms + self->state.limits.isolate_ms;
}

uint64_t group_suspect_count(const struct group *self)
{
    uint64_t count = 0;
    if (suspects_are_isolated(self)) {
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
    suspects_end_wait(self);
    MEMBER_EACH (self, member) {
        member->suspicion.is_collecting &=
            member->suspicion.begun != NULL && ranges_count(member->suspicion.begun) != 0;
    }
}

void suspects_expire(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (group_has_rule(self, member, RULE_DEADLINE_IS_FAILURE)) {
        group_give_back(self, member, first, last, true, member->number);
    } else if (is_excused(self, member)) {
        group_take_back(self, member, first, last, member->number);
    } else {
        losses_judge(self, member, first, last, false);
        search_again(self);
    }
}

/* --- deadlines that outlast their member --- */

/* Late acknowledgements need a shared group (claim.c). */
static bool keeps_deadlines(const struct group *self, const struct group_member *member)
{
    return group_has_rule(self, member, RULE_KEEPS_DEADLINES) &&
           self->state.limits.ack_wait_ms != 0 && !group_scans(self) && !self->exclusive.is_on;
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
    is_lost = is_lost && !group_has_rule(self, member, RULE_LOSS_IS_EXCUSED);
    if (keeps_deadlines(self, member)) {
        delay_until_deadline(self, member, 0);
    }
    while (group_has_rule(self, member, RULE_LOSS_IS_FAILURE) && is_lost &&
           ranges_lowest(member->held, &held)) {
        group_give_back(self, member, held.first, held.last, true, 0);
    }
    if (is_lost && !is_excused(self, member) && ranges_count(member->held) != 0) {
        losses_judge(self, member, 0, UINT64_MAX, true);
        search_again(self);
    }
    while (ranges_lowest(member->held, &held)) {
        group_take_back(self, member, held.first, held.last, 0);
    }
    suspects_member_changed(self, member);
    if (self->suspects.kept == member) {
        self->suspects.kept = NULL;
    }
}

/* --- who gets the next suspect --- */

static void keep_nobody(struct group *self)
{
    struct group_member *kept = self->suspects.kept;
    self->suspects.kept = NULL;
    if (kept != NULL) {
        group_member_changed(self, kept);
    }
}

void suspects_end_wait(struct group *self)
{
    self->suspects.waits_until_ms = 0;
    self->suspects.waits_in_vain = 0;
    keep_nobody(self);
}

bool suspects_hold_up(const struct group *self, const struct group_member *member)
{
    return member->suspicion.trial.is_alone || member->suspicion.is_stepping ||
           (self->suspects.kept == member && ranges_count(member->held) != 0);
}

static bool has_passed(const struct group *self, uint64_t at_ms)
{
    return at_ms != 0 && self->now_ms >= at_ms;
}

static bool others_go_first(const struct group *self)
{
    return has_passed(self, self->suspects.first_until_ms) &&
           !has_passed(self, self->suspects.others_until_ms);
}

/* A member is held up from now on. The time of the others begins with their next delivery. */
static void go_first(struct group *self)
{
    struct group_suspects *suspects = &self->suspects;
    if (suspects->first_until_ms == 0 || has_passed(self, suspects->others_until_ms)) {
        suspects->first_until_ms = wait_end_ms(self);
    }
    suspects->others_until_ms = 0;
}

static bool fills_batch(const struct group_member *member)
{
    return member->suspicion.is_collecting && !member->suspicion.is_in_handler;
}

static bool needs_turn(const struct group_member *member)
{
    return member->tells_busy || ranges_count(member->held) != 0;
}

/* Of the members that could take a suspect, the best is an empty one, then one that fills a batch,
 * and then the one that holds least. */
static struct group_member *best_member(const struct group *self, uint64_t avoid)
{
    struct group_member *best = NULL;
    uint64_t best_cost = UINT64_MAX;
    LIST_EACH (struct group_member, member, &self->ready_members, ready) {
        uint64_t held = ranges_total(member->held);
        uint64_t cost = held == 0             ? (member->number & GROUP_AVOID_MASK) == avoid
                        : fills_batch(member) ? 2
                                              : 2 + held;
        bool may_try = member->suspicion.trial.first == 0 &&
                       (self->suspects.trier == NULL || !needs_turn(member));
        if ((may_try || fills_batch(member)) && cost < best_cost) {
            best = member;
            best_cost = cost;
        }
    }
    return best;
}

static void keep_free(struct group *self, struct group_member *member)
{
    struct group_suspects *suspects = &self->suspects;
    if (suspects->waits_until_ms <= self->now_ms) {
        suspects->waits_in_vain += suspects->waits_until_ms != 0;
        suspects->waits_until_ms = wait_end_ms(self);
        go_first(self);
    }
    suspects->kept = member;
    wake_at(self, suspects->waits_until_ms);
    group_member_changed(self, member);
}

struct group_member *suspects_choose(struct group *self, struct range run, bool has_others)
{
    const struct group_suspects *suspects = &self->suspects;
    struct group_member *member = best_member(self, run.value & GROUP_AVOID_MASK);
    if (member == NULL || fills_batch(member)) {
        return member;
    }
    enum suspect_rank rank =
        (enum suspect_rank) group_value_at(suspects->ranks, run.first, &run.last);
    bool goes_first = !has_others || !others_go_first(self);
    if (ranges_count(member->held) == 0) {
        bool is_awaited = suspects->waits_until_ms > self->now_ms;
        bool can_be_spared = suspects_is_urgent(self, rank) && self->held != 0; /* others work */
        return goes_first || is_awaited || can_be_spared ? member : NULL;
    }
    if (has_passed(self, suspects->waits_until_ms) &&
        (rank != RANK_PRIME || suspects->waits_in_vain >= WAITS_IN_VAIN_MAX)) {
        return member;
    }
    if (goes_first && suspects->kept == NULL) {
        keep_free(self, member);
    }
    return NULL;
}

/* --- deliveries --- */

/* Must the member get this page one message at a time? A member without an identity announces a
 * message only if no other message waits behind it. */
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

static bool takes_pages(const struct group_member *member)
{
    return member->identity == 0 ||
           (member->suspicion.has_tried && !member->suspicion.has_handlers);
}

void suspects_plan(const struct group *self, struct group_page *page, uint64_t *count)
{
    const struct group_suspects *suspects = &self->suspects;
    struct range next;
    if (!suspects_are_isolated(self) || !ranges_find_from(suspects->ranks, page->first, &next)) {
        return;
    }
    if (next.first > page->first) {
        page->last = next.first - 1;
        return;
    }
    page->rank = (enum suspect_rank) next.value;
    page->is_trial =
        (page->rank == RANK_SUSPECT || page->rank == RANK_PRIME) && !fills_batch(page->member);
    if (page->is_trial && page->rank == RANK_SUSPECT && takes_pages(page->member)) {
        *count = min_u64(*count, suspects->page_max);
    } else if (page->is_trial || is_step(page)) {
        *count = 1;
    }
    page->last = page_last(self, next, min_u64(*count, PAGE_RANGES_MAX));
}

static uint64_t alone_ms(const struct group *self, const struct group_page *page)
{
    uint64_t last = page->first;
    uint64_t lasted_ms =
        page->rank == RANK_PRIME ? group_value_at(self->suspects.lasted, page->first, &last) : 0;
    return max_u64(self->state.limits.isolate_ms, 2 * lasted_ms);
}

bool group_page_is_watched(const struct group *self, const struct group_page *page)
{
    return page->member->identity != 0 &&
           (page->rank != RANK_CLEAR || self->now_ms < page->member->suspicion.watched_until_ms);
}

uint32_t group_page_isolate_ms(const struct group *self, const struct group_page *page)
{
    bool is_apart = page->member->identity != 0 && page->rank >= RANK_SUSPECT;
    return is_apart ? (uint32_t) min_u64(alone_ms(self, page), INT32_MAX) : 0;
}

static bool has_any(const struct ranges *map, const struct group_trial *trial)
{
    struct range next;
    return map != NULL && ranges_find_from(map, trial->first, &next) && next.first <= trial->last;
}

/* The member's program has done something, so it has not been waiting for a batch until now. */
static void watch_asking(struct group *self, struct group_member *member)
{
    struct group_suspicion *suspicion = &member->suspicion;
    bool has_begun = suspicion->trial.first != 0 &&
                     (member->identity == 0 || has_any(suspicion->begun, &suspicion->trial));
    bool asks =
        (has_begun || suspicion->is_stepping) && !member->is_busy && !suspicion->is_in_handler;
    suspicion->asks_until_ms = asks ? wait_end_ms(self) : 0;
    wake_at(self, asks ? suspicion->asks_until_ms : suspicion->trial.until_ms);
}

static void trial_begin(struct group *self, const struct group_page *page)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_member *member = page->member;
    bool is_alone = ranges_count(member->held) == 0;
    if (is_alone) {
        suspects_end_wait(self);
        go_first(self);
    }
    if (needs_turn(member)) {
        INVARIANT(suspects->trier == NULL && suspects->kept == NULL);
        suspects->trier = member;
    }
    member->suspicion.trial = (struct group_trial){
        .first = page->first,
        .since_ms = self->now_ms,
        .until_ms = is_alone ? self->now_ms + alone_ms(self, page) : wait_end_ms(self),
        .is_alone = is_alone};
    if (suspects->single_until_ms == 0) {
        suspects->single_until_ms = self->now_ms + SINGLE_MS;
    }
}

void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last)
{
    struct group_suspicion *suspicion = &page->member->suspicion;
    lineup_remove(self, page->first, last);
    if (page->is_trial) {
        if (suspicion->trial.first == 0) { /* otherwise it is a further part of the page */
            trial_begin(self, page);
        }
        suspicion->trial.last = last;
    } else if (is_step(page)) {
        suspicion->is_stepping = true;
    } else if (page->rank >= RANK_SUSPECT && suspicion->is_collecting) {
        suspicion->watched_until_ms = wait_end_ms(self);
    } else if (others_go_first(self) && self->suspects.others_until_ms == 0) {
        self->suspects.others_until_ms = wait_end_ms(self);
    }
    suspects_let_go(self, page->member, page->first, last); /* of an earlier delivery */
}

/* --- the end of a trial --- */

static void turn_end(struct group *self, struct group_member *member)
{
    member->suspicion.trial.until_ms = 0;
    member->suspicion.trial.is_alone = false;
    if (self->suspects.trier == member) {
        self->suspects.trier = NULL;
    }
}

static void trial_end(struct group *self, struct group_member *member)
{
    turn_end(self, member);
    member->suspicion.trial = (struct group_trial){0};
    watch_asking(self, member);
}

void suspects_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->suspicion.begun != NULL) {
        ranges_clear_range(member->suspicion.begun, first, last);
    }
    watch_asking(self, member);
}

void suspects_member_changed(struct group *self, struct group_member *member)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_suspicion *suspicion = &member->suspicion;
    if (suspicion->trial.first != 0 && !has_any(member->held, &suspicion->trial)) {
        if (takes_pages(member) && has_passed(self, suspects->single_until_ms)) {
            suspects->page_max = min_u64(suspects->page_max * 2, PAGE_MAX);
        }
        suspicion->has_tried |= suspicion->begun != NULL;
        trial_end(self, member);
    }
    if (ranges_count(member->held) == 0) {
        ranges_destroy(&suspicion->begun);
        suspicion->asks_until_ms = 0;
        suspicion->is_collecting &= !suspicion->has_handlers;
        suspicion->is_stepping = false;
        suspicion->had_others = false;
    }
}

/* The turn of a member that asks lasts until it is known whether it collects a batch. */
static void member_tick(struct group *self, struct group_member *member)
{
    struct group_suspicion *suspicion = &member->suspicion;
    bool asks = suspicion->asks_until_ms != 0;
    uint64_t at_ms = asks ? suspicion->asks_until_ms : suspicion->trial.until_ms;
    if (!has_passed(self, at_ms)) {
        wake_at(self, at_ms);
        return;
    }
    if (asks) {
        suspicion->watched_until_ms = wait_end_ms(self);
        suspicion->is_collecting = true;
        suspicion->skips_steps |= suspicion->is_stepping;
        suspicion->is_stepping = false;
        trial_end(self, member);
    } else {
        turn_end(self, member);
    }
    group_member_changed(self, member);
}

void suspects_tick(struct group *self)
{
    struct group_suspects *suspects = &self->suspects;
    if (!has_passed(self, suspects->wake_ms)) {
        return;
    }
    suspects->wake_ms = 0;
    if (has_passed(self, suspects->waits_until_ms)) {
        keep_nobody(self);
    } else {
        wake_at(self, suspects->waits_until_ms);
    }
    MEMBER_EACH (self, member) {
        member_tick(self, member);
    }
}

uint64_t suspects_next_ms(const struct group *self)
{
    return self->suspects.wake_ms != 0 ? self->suspects.wake_ms : UINT64_MAX;
}

bool suspects_invariant(const struct group *self)
{
    const struct group_suspects *suspects = &self->suspects;
    MEMBER_EACH (self, member) {
        const struct group_trial *trial = &member->suspicion.trial;
        bool has_turn = suspects->trier == member;
        if ((trial->is_alone && member->tells_busy && !has_turn) ||
            ((trial->is_alone || has_turn) && (trial->until_ms == 0 || suspects->wake_ms == 0))) {
            return false;
        }
    }
    return suspects->kept == NULL || (suspects->trier == NULL && suspects->wake_ms != 0 &&
                                      suspects->wake_ms <= suspects->waits_until_ms);
}

/* --- what programs say --- */

void group_set_in_handler(struct group *self, struct group_member *member, bool is_in_handler)
{
    member->suspicion.is_in_handler = is_in_handler;
    member->suspicion.has_handlers |= is_in_handler;
    watch_asking(self, member);
}

void group_set_busy(struct group *self, struct group_member *member, bool is_busy, uint64_t at_work)
{
    struct group_suspicion *suspicion = &member->suspicion;
    struct range held;
    suspicion->is_stepping &= is_busy;
    member->is_busy = is_busy;
    if (is_busy && ranges_find(member->held, at_work, &held)) {
        suspicion->begun = suspicion->begun != NULL ? suspicion->begun : ranges_new();
        ranges_set(suspicion->begun, at_work, at_work, 1);
    }
    if (is_busy && at_work == 0) {
        (void) group_put_back(self, member); /* does nothing unless it is the active member */
    }
    watch_asking(self, member);
    group_member_changed(self, member);
}
