/* group_ack: what members report about delivered messages: acknowledged, failed, or still in
 * progress. Ranges come from clients and may contain any numbers, so the work must never depend on
 * the width of a range. */

#include "common/base/err.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/offset_set.h"
#include "logd/group/private.h"

void group_settle(struct group *self, uint64_t first, uint64_t last)
{
    if (ranges_count(self->tries) > 0) {
        ranges_clear_range(self->tries, first, last);
        ranges_clear_range(self->tries_new, first, last);
    }
    if (ranges_count(self->delayed_new) > 0) {
        ranges_clear_range(self->delayed_new, first, last);
    }
    if (group_is_counting(self)) {
        group_tally_settle(&self->counting.tally, first, last);
        ranges_clear_range(self->counting.unseen, first, last);
    }
    suspects_forget(self, first, last);
    if (self->keys != NULL) {
        keys_go_on(self, first, last);
    }
    if (self->priorities != NULL) {
        lanes_settle(self, first, last);
    }
    if (first > self->floor + 1) {
        ranges_set(self->acked, first, last, 0);
        return;
    }
    INVARIANT(first == self->floor + 1); /* below the floor nothing is held */
    self->floor = last;
    struct range next;
    if (ranges_lowest(self->acked, &next) && next.first == self->floor + 1) {
        self->floor = next.last;
        ranges_clear_range(self->acked, next.first, next.last);
    }
}

void group_count_as_acked(struct group *self, uint64_t first, uint64_t last)
{
    ranges_set(self->acked_new, first, last, 0);
    group_settle(self, first, last);
}

void group_uncover(struct group *self, uint64_t first, uint64_t last)
{
    if (first <= self->floor) {
        uint64_t floor = self->floor;
        self->floor = first - 1;
        ranges_set(self->acked, first, floor, 0);
    }
    ranges_clear_range(self->acked, first, last);
}

void group_resume(struct group *self, uint64_t first, uint64_t last)
{
    group_uncover(self, first, last);
    ranges_clear_range(self->acked_new, first, last);
    ranges_set(self->resumed_new, first, last, 0);
}

void group_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    bool has_deadline = self->state.limits.ack_wait_ms != 0;
    uint64_t count = has_deadline
                         ? group_dues_clear_range(&member->deadlines, member->held, first, last)
                         : ranges_clear_range(member->held, first, last);
    INVARIANT(count == range_length(first, last));
    self->held -= count;
    removed_let_go(self, member, first, last);
    suspects_let_go(member, first, last);
}

static uint32_t saturated(uint32_t count, int more)
{
    int64_t sum = (int64_t) count + more;
    return sum < 0 ? 0 : (uint32_t) min_u64((uint64_t) sum, UINT32_MAX);
}

void group_count_try(struct group *self, uint64_t first, uint64_t last, int attempt, int failed)
{
    uint64_t at = first;
    while (at <= last) {
        uint64_t until;
        struct group_tries tries = group_tries_at(self, at, last, &until);
        tries.attempt = saturated(tries.attempt, attempt);
        tries.failed = saturated(tries.failed, failed);
        ranges_set(self->tries, at, until, group_tries_pack(tries));
        counts_tried(self, at, until, tries);
        at = until + 1;
    }
    ranges_set(self->tries_new, first, last, 0);
}

void group_make_ready(struct group *self, uint64_t first, uint64_t last, uint64_t due_ms,
                      uint64_t avoid)
{
    const uint64_t due_max = (GROUP_IN_LINE >> GROUP_AVOID_BITS) - 1;
    uint64_t value = min_u64(due_ms, due_max) << GROUP_AVOID_BITS | (avoid & GROUP_AVOID_MASK);
    ranges_set(self->ready, first, last, group_has_rule(self, NULL, RULE_KEEPS_PLACES) ? 0 : value);
    counts_judge_later(self, first, last);
    group_dues_note(&self->ready_dues, self->ready, first);
    if (self->priorities != NULL) {
        lanes_add(self, first, last);
    }
    lineup_sort(self, first, last);
    group_head_moved(self);
}

void group_give_back(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                     bool count_failed, uint64_t avoid)
{
    group_let_go(self, member, first, last);
    if (!count_failed) {
        /* What a library leaves behind must not follow what it has given back unseen. */
        bool is_left = member->tells_busy && avoid == 0;
        group_make_ready(self, first, last, is_left ? 0 : self->clock_ms, avoid);
        return;
    }
    group_count_try(self, first, last, 0, 1);
    for (uint64_t at = first; at <= last;) {
        bool dies;
        uint64_t until = deaths_part(self, at, last, 0, &dies);
        if (dies) {
            deaths_die(self, at, until, RAILGUN__DEAD__REASON__MAX_FAILED);
        } else {
            group_make_ready(self, at, until, self->clock_ms, avoid);
        }
        at = until + 1;
    }
}

void group_take_back(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                     uint64_t avoid)
{
    if (group_has_rule(self, member, RULE_UNDOES_ATTEMPTS)) {
        group_count_try(self, first, last, -1, 0);
    }
    group_give_back(self, member, first, last, false, avoid);
}

/* Does the map contain `at`? Lowers *until if the answer is the same only up to a lower offset. */
static bool covers(const struct ranges *map, uint64_t at, uint64_t *until)
{
    struct range range;
    if (!ranges_find_from(map, at, &range)) {
        return false;
    }
    if (range.first <= at) {
        *until = min_u64(*until, range.last);
        return true;
    }
    *until = min_u64(*until, range.first - 1);
    return false;
}

/* Report why the member does not hold [first, last]. */
static void group_explain(const struct group *self, uint64_t first, uint64_t last,
                          struct ack_results *results)
{
    uint64_t at = first;
    while (at <= last && !ack_results_is_full(results)) {
        uint64_t until = last;
        int error;
        if (at >= self->cursor) {
            error = ERR_NOT_DELIVERED;
        } else if (at <= self->floor) {
            until = min_u64(until, self->floor);
            error = ERR_ALREADY;
        } else {
            until = min_u64(until, self->cursor - 1);
            if (covers(self->acked, at, &until)) {
                error = ERR_ALREADY;
            } else if (covers(self->skipped, at, &until)) {
                error = ERR_NOT_DELIVERED;
            } else {
                error = ERR_STALE_DELIVERY; /* ready, or held by another member */
            }
        }
        ack_results_add(results, at, until, error);
        if (until == UINT64_MAX) {
            return;
        }
        at = until + 1;
    }
    if (at <= last) {
        ack_results_add(results, at, last, ERR_OVERLOADED);
    }
}

/* One report of a member about a range. */
struct saying {
    enum group_verb verb;
    const struct group_nack *nack; /* only set with GROUP_DELAY */
};

static void group_do(struct group *self, struct group_member *member, const struct saying *saying,
                     uint64_t first, uint64_t last, struct ack_results *results)
{
    switch (saying->verb) {
    case GROUP_ACK:
        exclusive_check_ack(self, member);
        group_let_go(self, member, first, last);
        group_count_as_acked(self, first, last);
        deaths_acked(self, first, last);
        member->acked += range_length(first, last);
        if (self->handled != NULL) {
            offset_set_add(self->handled, first, last);
        }
        break;
    case GROUP_NACK:
        group_give_back(self, member, first, last, true, member->number);
        if (group_has_rule(self, member, RULE_FAILURES_GO_BACK)) {
            requeued_add(self, first, last);
        }
        break;
    case GROUP_RELEASE:
        group_give_back(self, member, first, last, false, member->number);
        break;
    case GROUP_UNSEEN:
        group_count_try(self, first, last, -1, 0);
        group_let_go(self, member, first, last);
        /* What a library has fetched ahead was in front of all that is ready, and stays there. */
        group_make_ready(self, first, last, member->tells_busy ? 0 : self->clock_ms,
                         member->number);
        break;
    case GROUP_EXPIRE:
        suspects_expire(self, member, first, last);
        break;
    case GROUP_DELAY:
        group_do_nack(self, member, saying->nack, first, last);
        break;
    case GROUP_EXTEND:
        if (self->state.limits.ack_wait_ms != 0) {
            group_hold(self, member, first, last);
        }
        break;
    case GROUP_REJECT:
        if (!group_has_dlq(self) && !group_has_rule(self, NULL, RULE_DISCARDS_WITHOUT_DLQ)) {
            ack_results_add(results, first, last, ERR_BAD_CONFIG);
            break;
        }
        group_let_go(self, member, first, last);
        deaths_die(self, first, last, RAILGUN__DEAD__REASON__REJECTED);
        break;
    }
}

static void group_handle(struct group *self, struct group_member *member,
                         const struct saying *saying, uint64_t first, uint64_t last,
                         struct ack_results *results)
{
    if (first == 0 || first > last) {
        ack_results_add(results, first, last, ERR_BAD_REQUEST);
        return;
    }
    bool is_nack = saying->verb != GROUP_ACK && saying->verb != GROUP_EXTEND;
    bool is_return = is_nack && saying->verb != GROUP_REJECT;
    uint64_t returned =
        is_return ? exclusive_before_return(self, member, first, last) : self->cursor;
    if (saying->verb == GROUP_ACK) {
        exclusive_before_ack(self, member, first, last);
    }
    uint64_t at = first;
    struct range held;
    while (at <= last && ranges_find_from(member->held, at, &held) && held.first <= last) {
        uint64_t from = max_u64(at, held.first);
        uint64_t until = min_u64(last, held.last);
        if (from > at) {
            group_explain(self, at, from - 1, results);
        }
        /* a message that is being given up (group_hold_spent) can only be settled */
        if (held.value <= self->now_ms || saying->verb == GROUP_ACK ||
            saying->verb == GROUP_REJECT) {
            group_do(self, member, saying, from, until, results);
        }
        at = until + 1; /* no overflow: held offsets are far below UINT64_MAX */
    }
    if (at <= last) {
        group_explain(self, at, last, results);
    }
    if (is_nack) { /* in strict order, all later messages are returned, too */
        exclusive_after_return(self, member, returned);
    }
    group_member_changed(self, member);
    INVARIANT_SLOW(group_check_step(self));
}

void group_handle_range(struct group *self, struct group_member *member, enum group_verb verb,
                        uint64_t first, uint64_t last, struct ack_results *results)
{
    INVARIANT(verb != GROUP_DELAY);
    group_handle(self, member, &(struct saying){.verb = verb}, first, last, results);
}

void group_handle_nack(struct group *self, struct group_member *member,
                       const struct group_nack *nack, uint64_t first, uint64_t last,
                       struct ack_results *results)
{
    if (nack->has_delay && nack->delay_ms > self->state.limits.delay_ms_max) {
        ack_results_add(results, first, last, ERR_BAD_REQUEST);
        exclusive_after_return(self, member, self->cursor);
        return;
    }
    struct saying saying = {.verb = GROUP_DELAY, .nack = nack};
    if (nack->has_delay ? nack->delay_ms == 0 : nack->no_count) {
        saying.verb = !nack->no_count ? GROUP_NACK : nack->is_unseen ? GROUP_UNSEEN : GROUP_RELEASE;
    } else if (nack->is_unseen && !nack->has_delay) {
        saying.verb = GROUP_EXPIRE; /* the program may not have begun some of them */
    }
    group_handle(self, member, &saying, first, last, results);
}

void group_ack_up_to(struct group *self, struct group_member *member, uint64_t up_to)
{
    const struct saying saying = {.verb = GROUP_ACK};
    struct range held;
    while (ranges_lowest(member->held, &held) && held.first <= up_to) {
        group_do(self, member, &saying, held.first, min_u64(held.last, up_to), NULL);
    }
    group_member_changed(self, member);
    INVARIANT_SLOW(group_check_step(self));
}

uint64_t group_floor(const struct group *self)
{
    if (!self->is_started) {
        return group_state_floor(&self->state);
    }
    return min_u64(self->floor, group_passed_from(self) - 1);
}

bool group_is_settled(const struct group *self, uint64_t offset)
{
    struct range range;
    return offset <= (self->is_started ? self->floor : self->state.floor) ||
           ranges_find(self->is_started ? self->acked : self->state.acked, offset, &range);
}
