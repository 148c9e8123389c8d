/* group_keep: see the header. Must never take a message from a member that is present, nor settle
 * one that the returning member has not named. */
#include "logd/group/keep.h"

#include "common/wire/fields.h"
#include "logd/group/private.h"
#include "logd/group/txn.h"
#include "logd/group/patch.h"

enum { HOLDERS_WAITING_BYTES = 4 << 20 };

void group_note_holder(struct group *self, struct span holder)
{
    group_start(self);
    pb_append_bytes(&self->holders_new, ENTRY_ACKS__OF_GROUP__HOLDERS, holder);
}

bool group_holders_are_backed_up(const struct group *self)
{
    return self->holders_new.size >= HOLDERS_WAITING_BYTES;
}

/* --- a new leader --- */

void group_restore_active(struct group *self, struct group_member *member, uint64_t window)
{
    INVARIANT(group_is_vacant(self));
    self->exclusive.chosen = member;
    self->exclusive.is_active = true;
    self->exclusive.epoch = self->state.epoch.epoch;
    member->standing.epoch = self->state.epoch.epoch;
    member->standing.window = window;
    group_told(self, member);
}

void group_restore_held(struct group *self, struct group_member *member, uint64_t first,
                        uint64_t last)
{
    struct range rest = {.first = first, .last = last};
    for (struct range part; patch_next_run(self->ready, &rest, &part);) {
        if (group_tries_at(self, part.first, part.last, &part.last).attempt == 0) {
            group_count_try(self, part.first, part.last, 1, 0);
        }
        rest.first = part.last + 1;
        self->held += group_unready(self, part.first, part.last);
        group_hold(self, member, part.first, part.last);
    }
}

static bool has_passed_over(const struct group *self)
{
    return self->keys != NULL ? self->keys->behind_count != 0
                              : group_passed_from(self) != UINT64_MAX;
}

/* The last leader has come as far as `last`. If keys are behind, only a scan may go on. */
static void cursor_catch_up(struct group *self, uint64_t last)
{
    if (last < self->cursor || (group_scans(self) && (has_passed_over(self) ||
                                                      last - self->cursor >= group_window(self)))) {
        return;
    }
    group_make_ready(self, self->cursor, last, 0, 0);
    if (group_scans(self)) {
        ranges_set(group_unread(self), self->cursor, last, 0);
    }
    self->cursor = last + 1;
}

static bool holds_all(const struct group_member *member, struct range run)
{
    struct range held = {.last = run.first - 1};
    while (held.last < run.last) {
        if (!ranges_find(member->held, held.last + 1, &held)) {
            return false;
        }
    }
    return true;
}

/* The log may show a message with the member that had it before. */
static void take_from_absent(struct group *self, const struct group_member *member,
                             struct range run)
{
    MEMBER_EACH (self, other) {
        struct range rest = run;
        for (struct range part;
             other != member && other->is_away && patch_next_run(other->held, &rest, &part);) {
            group_give_back(self, other, part.first, part.last, false, 0);
        }
    }
}

/* If the log lacks a delivery, it may also lack the end of the key's message before. Both must come
 * again then, in their order. Only the scan can tell. */
static void believe_keyed_done(struct group *self, struct group_member *member, struct range rest)
{
    for (struct range part; patch_next_run(self->ready, &rest, &part); rest.first = part.last + 1) {
        if (group_tries_at(self, part.first, part.last, &part.last).attempt != 0) {
            group_restore_held(self, member, part.first, part.last);
        } else {
            ranges_set(self->keys->said_done, part.first, part.last, 0);
        }
    }
}

/* The consumer knows better than the log what it got in the last moments of the last leader. */
static void believe(struct group *self, struct group_member *member, const struct ranges *named,
                    uint64_t end, bool is_at_work)
{
    struct range rest = {.first = self->floor + 1, .last = end - 1};
    for (struct range run; patch_next_run(named, &rest, &run);) {
        cursor_catch_up(self, run.last);
        if (is_at_work && !holds_all(member, run)) {
            take_from_absent(self, member, run);
        }
        if (!is_at_work && self->keys != NULL && ranges_count(self->keys->unread) != 0) {
            believe_keyed_done(self, member, run);
        } else {
            group_restore_held(self, member, run.first, run.last);
        }
    }
}

/* --- going and returning --- */

void group_await_log(struct group *self, struct group_member *member, bool awaits_log)
{
    member->awaits_log = awaits_log;
    group_member_changed(self, member);
}

void group_go_away(struct group *self, struct group_member *member)
{
    member->is_away = true;
    group_end_credit(self, member);
}

/* The lowest message of the map that the consumer does not name; UINT64_MAX: there is none. */
static uint64_t first_unnamed(const struct ranges *map, const struct group_return *said)
{
    struct range named;
    RANGE_EACH (run, map) {
        for (uint64_t at = run.first; at <= run.last; at = named.last + 1) {
            if (!ranges_find(said->held, at, &named) && !ranges_find(said->done, at, &named)) {
                return at;
            }
        }
    }
    return UINT64_MAX;
}

/* In strict order, an acknowledgement has covered the earlier messages, except replayed ones. The
 * consumer may still name them as held, because their own Ack has no answer yet. If they stayed
 * open, the next active member would get them without the later ones. */
static void cover_earlier(const struct group *self, const struct group_return *said)
{
    struct range highest;
    if (!ranges_highest(said->done, &highest)) {
        return;
    }
    struct range rest = {.first = self->floor + 1, .last = highest.first - 1};
    for (struct range part; patch_next_run(said->held, &rest, &part); rest.first = part.last + 1) {
        if (!group_is_reopened(self, part.first, part.last, &part.last)) {
            ranges_clear_range(said->held, part.first, part.last);
            ranges_set(said->done, part.first, part.last, 0);
        }
    }
}

/* An open message that the consumer does not name comes again. In strict order, so do all later
 * ones. */
static void undo_after_gap(const struct group *self, const struct group_member *member,
                           const struct group_return *said)
{
    uint64_t waits = min_u64(first_unnamed(self->ready, said), first_unnamed(self->delayed, said));
    ranges_clear_range(said->done, min_u64(waits, first_unnamed(member->held, said)), UINT64_MAX);
}

/* Unlike an Ack in strict order, this covers no other message. It may be older than the replay of
 * a dead letter, so it does not cover that either. */
static void settle_done(struct group *self, struct group_member *member, const struct ranges *done)
{
    RANGE_EACH (run, done) {
        struct range rest = run;
        for (struct range part; patch_next_run(member->held, &rest, &part);) {
            if (!group_is_reopened(self, part.first, part.last, &part.last)) {
                ranges_set(self->acked_new, part.first, part.last, 0);
                group_txn_take(self, member, part.first, part.last);
            }
            rest.first = part.last + 1;
        }
    }
}

/* A new leader's log may lack the deliveries of these messages. If it has a failure of a message,
 * the delay may be logged and released already. */
static void believe_nacked(struct group *self, struct group_member *member, struct range rest,
                           bool is_reject)
{
    if (self->keys != NULL || rest.first > rest.last) {
        return;
    }
    cursor_catch_up(self, rest.last);
    for (struct range part; patch_next_run(self->ready, &rest, &part); rest.first = part.last + 1) {
        if (group_tries_at(self, part.first, part.last, &part.last).failed == 0 || is_reject) {
            group_restore_held(self, member, part.first, part.last);
        }
    }
}

/* Carry out a nack for the messages that the member still holds. As in settle_done, the nack may be
 * older than the replay of a dead letter. */
static void repeat_nack(struct group *self, struct group_member *member,
                        const struct nack_view *said, uint64_t unsure_end)
{
    struct offset_range_view range = offset_range_view(said->range);
    struct range rest = {.first = max_u64(range.first, self->floor + 1), .last = range.last};
    struct group_nack nack = {
        .no_count = said->no_count,
        .has_delay = true,
        .delay_ms = min_u64(said->delay_ms, self->state.limits.delay_ms_max),
    };
    struct ack_results unused = {0};
    if (unsure_end != 0 && !said->no_count) {
        struct range unsure = {.first = rest.first, .last = min_u64(rest.last, unsure_end - 1)};
        believe_nacked(self, member, unsure, said->reject);
    }
    for (struct range part; patch_next_run(member->held, &rest, &part);
         rest.first = part.last + 1) {
        if (group_is_reopened(self, part.first, part.last, &part.last)) {
            continue;
        }
        if (said->reject) {
            group_handle_range(self, member, GROUP_REJECT, part.first, part.last, &unused);
        } else {
            group_handle_nack(self, member, &nack, part.first, part.last, &unused);
        }
    }
    ack_results_release(&unused);
}

/* The deadlines of the named messages begin again. The others are given back. */
static void hold_only(struct group *self, struct group_member *member, const struct ranges *named)
{
    struct range rest = {.first = 1, .last = GROUP_OFFSET_MAX};
    for (struct range part; patch_next_run(member->held, &rest, &part);
         rest.first = part.last + 1) {
        struct range next;
        bool has_next = ranges_find_from(named, part.first, &next);
        if (has_next && next.first <= part.first) {
            part.last = min_u64(part.last, next.last);
            group_hold(self, member, part.first, part.last);
        } else {
            part.last = has_next ? min_u64(part.last, next.first - 1) : part.last;
            group_take_back(self, member, part.first, part.last, 0);
        }
    }
}

/* Could a message come again while the consumer has a copy? Those of keys that are behind only look
 * acknowledged. */
static bool has_stale_copy(const struct group *self, const struct group_member *member,
                           const struct ranges *named)
{
    uint64_t behind = group_passed_from(self);
    struct range rest = {.first = group_floor(self) + 1, .last = GROUP_OFFSET_MAX};
    struct range known;
    for (struct range run; patch_next_run(named, &rest, &run); rest.first = known.last + 1) {
        if (!ranges_find(member->held, run.first, &known) &&
            (run.last >= behind || !ranges_find(self->acked, run.first, &known))) {
            return true;
        }
        known.last = min_u64(known.last, run.last);
    }
    return false;
}

static bool is_in_order(const struct group *self, const struct group_member *member,
                        const struct ranges *named)
{
    struct range highest;
    struct range other;
    if (exclusive_is_strict(self) && ranges_highest(member->held, &highest) &&
        ((ranges_lowest(self->ready, &other) && other.first < highest.last) ||
         (ranges_lowest(self->delayed, &other) && other.first < highest.last))) {
        return false;
    }
    return (self->keys == NULL && !self->exclusive.is_on && !has_passed_over(self)) ||
           !has_stale_copy(self, member, named);
}

bool group_return(struct group *self, struct group_member *member, const struct group_return *said)
{
    INVARIANT(member->is_away);
    if (group_is_fenced(self, member, 0)) {
        return false;
    }
    RANGE_EACH (run, said->held) {
        ranges_clear_range(said->done, run.first, run.last);
    }
    if (exclusive_is_strict(self) && !said->is_transactional) {
        cover_earlier(self, said);
    }
    if (said->unsure_end != 0) {
        believe(self, member, said->done, said->unsure_end, false);
    }
    if (exclusive_is_strict(self)) {
        undo_after_gap(self, member, said);
    }
    settle_done(self, member, said->done);
    if (!exclusive_is_strict(self)) {
        VIEW_EACH (nack, nack, said->nacks) {
            repeat_nack(self, member, &nack, said->unsure_end);
        }
    }
    if (said->unsure_end != 0) {
        believe(self, member, said->held, said->unsure_end, true);
    }
    hold_only(self, member, said->held);
    self->exclusive.order_next = 0;
    member->is_away = false;
    member->is_draining = false;
    member->is_blocked = false;
    member->is_stale = false;
    group_set_busy(self, member, false, 0);
    INVARIANT_SLOW(group_check_step(self));
    return is_in_order(self, member, said->held);
}

bool group_has_all_reports(const struct group *self, const struct group_member *member,
                           const struct group_return *said)
{
    struct ranges *nacked = ranges_new();
    VIEW_EACH (nack, nack, said->nacks) {
        struct offset_range_view range = offset_range_view(nack.range);
        struct range rest = {.first = range.first, .last = min_u64(range.last, GROUP_OFFSET_MAX)};
        if (rest.first <= rest.last) {
            ranges_set(nacked, rest.first, rest.last, 0);
        }
        for (struct range part; !nack.reject && patch_next_run(self->delayed, &rest, &part);) {
            ranges_clear_range(nacked, part.first, part.last);
        }
    }
    bool has_all = !has_stale_copy(self, member, said->held) &&
                   !has_stale_copy(self, member, said->done) &&
                   !has_stale_copy(self, member, nacked);
    ranges_destroy(&nacked);
    return has_all;
}
