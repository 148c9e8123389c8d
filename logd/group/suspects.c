/* group_suspects: delivers suspects; see the header. Owns the pause, and the members' suspicions.
 * Must never keep other messages from a member without a time at which that ends. */
#include "logd/group/suspects.h"

#include "logd/group/private.h"

enum {
    DOUBLINGS_MAX = 12,
    PAGE_RANGES_MAX = 256,
    ASK_MS = 1000, /* a program that asks for so long outside a handler collects a batch */
};

bool suspects_are_isolated(const struct group *self)
{
    return self->suspects.ranks != NULL && self->state.limits.on_crash == GROUP_CRASH_ISOLATE;
}

static void wake_at(struct group *self, uint64_t at_ms)
{
    if (at_ms != 0 && (self->suspects.wake_ms == 0 || at_ms < self->suspects.wake_ms)) {
        self->suspects.wake_ms = at_ms;
    }
}

/* Return a random time from half of `most_ms` to all of it. */
static uint64_t draw_ms(struct group *self, uint64_t most_ms)
{
    return most_ms - prng_below(&self->prng, most_ms / 2 + 1);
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

void suspects_expire(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    if (group_has_rule(self, member, RULE_DEADLINE_IS_FAILURE)) {
        group_give_back(self, member, first, last, true, member->number);
    } else if (is_excused(self, member)) {
        group_take_back(self, member, first, last, member->number);
    } else {
        losses_judge(self, member, first, last, false);
        member->suspicion.doublings = 0;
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
    }
    while (ranges_lowest(member->held, &held)) {
        group_take_back(self, member, held.first, held.last, 0);
    }
    suspects_member_changed(self, member);
}

/* --- who gets the next suspect --- */

static bool has_passed(const struct group *self, uint64_t at_ms)
{
    return at_ms != 0 && self->now_ms >= at_ms;
}

static bool others_go_first(const struct group *self)
{
    return has_passed(self, self->suspects.first_until_ms) &&
           !has_passed(self, self->suspects.others_until_ms);
}

static bool is_empty(const struct group_member *member)
{
    return ranges_count(member->held) == 0;
}

/* An empty member that names nothing, such as a lease, holds nobody up by taking a suspect. */
static bool needs_turn(const struct group_member *member)
{
    return member->tells_busy || !is_empty(member);
}

/* How many more suspects may the member get now? */
static uint64_t trial_room(const struct group_member *member)
{
    uint64_t most = UINT64_C(1) << member->suspicion.doublings;
    return most - min_u64(member->suspicion.trial.count, most);
}

/* Of the members that may get a suspect, return the one that holds least, or NULL. */
static struct group_member *best_member(const struct group *self, uint64_t avoid)
{
    struct group_member *best = NULL;
    uint64_t best_cost = UINT64_MAX;
    LIST_EACH (struct group_member, member, &self->ready_members, ready) {
        uint64_t held = ranges_total(member->held);
        uint64_t cost = held == 0 ? (member->number & GROUP_AVOID_MASK) == avoid : 1 + held;
        if (trial_room(member) != 0 && cost < best_cost) {
            best = member;
            best_cost = cost;
        }
    }
    return best;
}

/* Must suspects wait, although this member could take one? Begins the pause if it is planned. */
static bool is_pausing(struct group *self, const struct group_member *member)
{
    struct group_pause *pause = &self->suspects.pause;
    if (pause->length_ms != 0) {
        pause->until_ms = self->now_ms + pause->length_ms;
        pause->length_ms = 0;
        wake_at(self, pause->until_ms);
    }
    return self->now_ms < pause->until_ms && !(pause->ends_early && is_empty(member));
}

struct group_member *suspects_choose(struct group *self, struct range run, bool has_others)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_member *member = best_member(self, run.value & GROUP_AVOID_MASK);
    if (member == NULL || is_pausing(self, member)) {
        return NULL;
    }
    bool is_turn_taken = suspects->trier != NULL && needs_turn(member);
    if (has_others && (is_turn_taken || others_go_first(self))) {
        return NULL;
    }
    if (!has_others && suspects->trier == NULL) { /* nobody has waited so far */
        suspects->first_until_ms = 0;
    }
    return member;
}

/* --- deliveries --- */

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
    if (page->rank == RANK_SUSPECT) {
        *count = min_u64(*count, trial_room(page->member));
    }
    page->last = page_last(self, next, min_u64(*count, PAGE_RANGES_MAX));
}

bool group_page_is_watched(const struct group_page *page)
{
    return page->member->identity != 0 && page->rank != RANK_CLEAR;
}

uint32_t group_page_isolate_ms(const struct group *self, const struct group_page *page)
{
    bool is_told = page->member->identity != 0 && page->rank == RANK_SUSPECT;
    return is_told ? (uint32_t) min_u64(self->state.limits.isolate_ms, INT32_MAX) : 0;
}

static bool has_any(const struct ranges *map, const struct group_trial *trial)
{
    struct range next;
    return map != NULL && ranges_find_from(map, trial->first, &next) && next.first <= trial->last;
}

/* Note whether the member's program waits for a batch, from now on. */
static void watch_asking(struct group *self, struct group_member *member)
{
    struct group_suspicion *suspicion = &member->suspicion;
    struct group_trial *trial = &suspicion->trial;
    if (trial->first == 0) {
        return;
    }
    bool asks = !member->is_busy && !suspicion->is_in_handler && has_any(suspicion->begun, trial);
    trial->has_asked = (trial->has_asked || asks) && !suspicion->is_in_handler;
    trial->asks_until_ms = asks ? self->now_ms + draw_ms(self, ASK_MS) : 0;
    wake_at(self, trial->asks_until_ms);
}

static void trial_begin(struct group *self, const struct group_page *page)
{
    struct group_suspects *suspects = &self->suspects;
    struct group_member *member = page->member;
    struct group_trial trial = {.first = page->first,
                                .until_ms =
                                    self->now_ms + draw_ms(self, self->state.limits.isolate_ms),
                                .has_asked = !member->tells_busy,
                                .is_alone = is_empty(member) && member->suspicion.doublings == 0 &&
                                            (suspects->trier == NULL || !needs_turn(member))};
    if (trial.is_alone && needs_turn(member)) {
        if (suspects->first_until_ms == 0 || has_passed(self, suspects->first_until_ms)) {
            suspects->first_until_ms = trial.until_ms;
            suspects->others_until_ms = 0; /* their time begins with their next delivery */
        }
        trial.until_ms = suspects->first_until_ms;
        suspects->trier = member;
    }
    suspects->pause = (struct group_pause){0};
    if (member->suspicion.is_among_others) {
        losses_spread_starts(self, page->first);
    }
    member->suspicion.trial = trial;
    wake_at(self, trial.until_ms);
}

void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last)
{
    struct group_trial *trial = &page->member->suspicion.trial;
    lineup_remove(self, page->first, last);
    if (page->rank == RANK_SUSPECT) {
        if (trial->first == 0) {
            trial_begin(self, page);
        }
        trial->first = min_u64(trial->first, page->first);
        trial->last = max_u64(trial->last, last);
        trial->count += range_length(page->first, last);
    } else if (others_go_first(self) && self->suspects.others_until_ms == 0) {
        self->suspects.others_until_ms = self->now_ms + self->state.limits.isolate_ms;
    }
    suspects_let_go(page->member, page->first, last); /* of an earlier delivery */
}

/* --- the end of a trial --- */

static void trial_end(struct group *self, struct group_member *member)
{
    struct group_suspicion *suspicion = &member->suspicion;
    suspicion->doublings += suspicion->trial.has_asked && suspicion->doublings < DOUBLINGS_MAX;
    suspicion->trial = (struct group_trial){0};
    if (self->suspects.trier == member) {
        self->suspects.trier = NULL;
    }
}

void suspects_let_go(struct group_member *member, uint64_t first, uint64_t last)
{
    if (member->suspicion.begun != NULL) {
        ranges_clear_range(member->suspicion.begun, first, last);
    }
}

void suspects_member_changed(struct group *self, struct group_member *member)
{
    struct group_suspicion *suspicion = &member->suspicion;
    if (suspicion->trial.first != 0 && !has_any(member->held, &suspicion->trial)) {
        trial_end(self, member);
    }
    if (is_empty(member)) {
        ranges_destroy(&suspicion->begun);
        suspicion->had_others = false;
    }
}

void suspects_tick(struct group *self)
{
    struct group_suspects *suspects = &self->suspects;
    if (!has_passed(self, suspects->wake_ms)) {
        return;
    }
    suspects->wake_ms = self->now_ms < suspects->pause.until_ms ? suspects->pause.until_ms : 0;
    MEMBER_EACH (self, member) {
        const struct group_trial *trial = &member->suspicion.trial;
        if (has_passed(self, trial->until_ms) || has_passed(self, trial->asks_until_ms)) {
            trial_end(self, member);
            group_member_changed(self, member);
        }
        wake_at(self, trial->until_ms);
        wake_at(self, trial->asks_until_ms);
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
        bool has_end = suspects->wake_ms != 0 && suspects->wake_ms <= trial->until_ms;
        if ((trial->first != 0 && !has_end) ||
            (member->tells_busy && trial->is_alone != (suspects->trier == member))) {
            return false;
        }
    }
    return true;
}

/* --- what programs say --- */

void group_set_in_handler(struct group *self, struct group_member *member, bool is_in_handler)
{
    member->suspicion.is_in_handler = is_in_handler;
    watch_asking(self, member);
}

void group_set_busy(struct group *self, struct group_member *member, bool is_busy, uint64_t at_work)
{
    struct group_suspicion *suspicion = &member->suspicion;
    struct range found;
    member->is_busy = is_busy;
    if (is_busy && ranges_find(member->held, at_work, &found)) {
        suspicion->begun = suspicion->begun != NULL ? suspicion->begun : ranges_new();
        if (!ranges_find(suspicion->begun, at_work, &found)) {
            ranges_set(suspicion->begun, at_work, at_work, max_u64(self->now_ms, 1));
        }
    }
    if (is_busy && at_work == 0) {
        (void) group_put_back(self, member); /* does nothing unless it is the active member */
    }
    watch_asking(self, member);
    group_member_changed(self, member);
}
