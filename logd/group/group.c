/* group: the members of a consumer group, and what is delivered to them next. Owns the leader's
 * memory of the group. Must never change the replicated state: only applied log entries do that
 * (logd/consumers/groups.c). */
#include "logd/group/group.h"

#include "common/base/mem.h"
#include "common/base/ranges_walk.h"
#include "common/wire/log.view.h"
#include "logd/group/private.h"

struct group *group_new(struct group_state *state)
{
    struct group *self = MEM_NEW(struct group);
    self->state = *state;
    *state = (struct group_state){0};
    list_init(&self->members);
    list_init(&self->ready_members);
    list_init(&self->exclusive.news);
    self->ready_dues.shift = GROUP_AVOID_BITS;
    self->deadline_ms = UINT64_MAX;
    prng_init(&self->prng, self->state.id);
    return self;
}

static void group_stop(struct group *self)
{
    ranges_destroy(&self->acked);
    ranges_destroy(&self->ready);
    ranges_destroy(&self->skipped);
    ranges_destroy(&self->tries);
    ranges_destroy(&self->acked_new);
    ranges_destroy(&self->tries_new);
    ranges_destroy(&self->delayed);
    ranges_destroy(&self->delayed_new);
    ranges_destroy(&self->resumed_new);
    buf_release(&self->note);
    buf_release(&self->holders_new);
    self->is_note_new = false;
    group_dues_release(&self->ready_dues);
    group_dues_release(&self->delayed_dues);
    deaths_release(self);
    requeued_release(self);
    counts_stop(self);
    if (self->keys != NULL) {
        keys_destroy(self);
    }
    if (self->priorities != NULL) {
        lanes_destroy(self);
    }
    self->is_started = false;
}

void group_destroy(struct group **self)
{
    if (*self == NULL) {
        return;
    }
    INVARIANT((*self)->member_count == 0);
    if ((*self)->is_started) {
        group_stop(*self);
    }
    suspects_release(*self);
    mem_free((*self)->bucket);
    group_state_release(&(*self)->state);
    MEM_FREE(*self);
}

void group_follow(struct group *self)
{
    INVARIANT(self->member_count == 0);
    if (self->is_started) {
        group_stop(self);
    }
    self->deaths = (struct group_deaths){0};
    suspects_release(self);
}

struct group_state *group_replicated(struct group *self)
{
    return &self->state;
}

/* Copy ranges for the leader's memory, which runs ahead of the replicated state. */
static struct ranges *ranges_copy(const struct ranges *from)
{
    struct ranges *copy = ranges_new();
    RANGE_WALK (range, from) {
        ranges_set(copy, range->first, range->last, range->value);
    }
    return copy;
}

/* A delay above the maximum ends now. Older versions stored due times by a wall clock, which may
 * have been ahead. */
static void group_start_delayed(struct group *self)
{
    if (self->clock_ms == 0) {
        return; /* group_tick was not called yet */
    }
    RANGE_WALK (range, self->state.delayed) {
        if (range->value > self->clock_ms + self->state.limits.delay_ms_max) {
            ranges_set(self->delayed, range->first, range->last, self->clock_ms);
        }
    }
}

/* Everything in (floor, delivered] that is neither acknowledged nor delayed is ready. */
static void group_start_ready(struct group *self)
{
    if (self->cursor == self->floor + 1) {
        return;
    }
    uint64_t at = self->floor + 1;
    const struct ranges *maps[2] = {self->acked, self->delayed};
    const struct range *ends[2] = {NULL, NULL};
    const struct range *next[2] = {ranges_piece(maps[0], at, &ends[0]),
                                   ranges_piece(maps[1], at, &ends[1])};
    while (next[0] != NULL || next[1] != NULL) {
        size_t i = next[0] == NULL || (next[1] != NULL && next[1]->first < next[0]->first) ? 1 : 0;
        if (at < next[i]->first) {
            ranges_set(self->ready, at, next[i]->first - 1, 0);
        }
        at = max_u64(at, next[i]->last + 1);
        next[i] = next[i] + 1 != ends[i] ? next[i] + 1 : ranges_piece(maps[i], at, &ends[i]);
    }
    if (at < self->cursor) {
        ranges_set(self->ready, at, self->cursor - 1, 0);
    }
    group_dues_rebuild(&self->ready_dues, self->ready);
    group_dues_rebuild(&self->delayed_dues, self->delayed);
}

/* Build the leader's memory from the replicated state. What was delivered before the restart and is
 * neither acknowledged nor delayed is ready. */
void group_start(struct group *self)
{
    if (self->is_started) {
        return;
    }
    self->is_started = true;
    exclusive_start(self);
    self->floor = self->state.floor;
    self->cursor = self->state.delivered + 1;
    self->acked = ranges_copy(self->state.acked);
    self->tries = ranges_copy(self->state.attempts);
    self->delayed = ranges_copy(self->state.delayed);
    group_start_delayed(self);
    self->ready = ranges_new();
    self->skipped = ranges_new();
    self->acked_new = ranges_new();
    self->tries_new = ranges_new();
    self->delayed_new = ranges_new();
    self->resumed_new = ranges_new();
    self->held = 0;
    self->delivered_proposed = self->state.delivered;
    self->seek_new = 0;
    self->bypassed = self->state.bypassed;
    self->paused = self->state.paused;
    self->paused_new = false;
    self->proposed = 0;
    self->is_full = false;
    self->tell_full = false;
    self->deadline_ms = UINT64_MAX;
    group_start_ready(self);
    suspects_forget(self, 0, self->floor); /* they may have been trimmed meanwhile */
    lineup_sort(self, 1, GROUP_OFFSET_MAX);
    deaths_start(self);
    if (self->state.limits.is_keyed) {
        keys_start(self);
    } else if (self->state.limits.has_priorities) {
        lanes_start(self);
    }
    counts_start(self);
}

/* Would starting it again hold up the loop? */
static bool is_large(const struct group *self)
{
    enum { RANGES_MAX = 1 << 17 };
    return ranges_count(self->acked) + ranges_count(self->tries) + ranges_count(self->delayed) >
           RANGES_MAX;
}

void group_rest(struct group *self)
{
    if ((self->priorities != NULL || (self->is_started && self->state.limits.is_queue)) &&
        (self->member_count != 0 || group_floor(self) + 1 < self->cursor)) {
        return; /* each lease would have to read the priorities again, and a queue its head */
    }
    if (self->is_started && self->member_count == 0 && self->proposed == 0 && !is_large(self) &&
        !group_has_changes(self) && (self->keys == NULL || !keys_are_worth_keeping(self))) {
        group_stop(self);
    }
}

/* --- members --- */

static bool member_is_able(const struct group *self, const struct group_member *member)
{
    uint64_t held = ranges_total(member->held);
    if (member->is_blocked || member->is_draining || member->is_stale || member->is_busy ||
        member->stands_by || member->awaits_log || member->suspicion.trial.is_alone ||
        !exclusive_is_able(self, member) || member->credit_messages == 0 ||
        member->credit_bytes <= 0 ||
        group_member_in_flight(member) >= self->state.limits.member_in_flight_max) {
        return false;
    }
    return held == 0 || member->need_bytes <= (uint64_t) member->credit_bytes;
}

void group_member_changed(struct group *self, struct group_member *member)
{
    suspects_member_changed(self, member);
    bool is_able = member_is_able(self, member);
    if (is_able && !list_is_linked(&member->ready)) {
        list_push_back(&self->ready_members, &member->ready);
        self->ready_count++;
    } else if (!is_able && list_is_linked(&member->ready)) {
        list_remove(&member->ready);
        self->ready_count--;
    }
}

void group_join(struct group *self, struct group_member *member, uint64_t number)
{
    INVARIANT(number != 0);
    group_start(self);
    *member = (struct group_member){.number = number, .held = ranges_new()};
    list_init(&member->node);
    list_init(&member->ready);
    list_push_back(&self->members, &member->node);
    self->member_count++;
    exclusive_join(self, member);
}

void group_leave(struct group *self, struct group_member *member, bool is_lost)
{
    group_blame(self, span_of("the consumer went away"), member->standing.name);
    suspects_leave(self, member, is_lost);
    group_blame(self, (struct span){0}, (struct span){0});
    if (list_is_linked(&member->ready)) {
        list_remove(&member->ready);
        self->ready_count--;
    }
    list_remove(&member->node);
    self->member_count--;
    self->counts_delayed &= self->member_count != 0;
    self->has_precedence &= self->member_count != 0;
    exclusive_leave(self, member);
    if (self->priorities != NULL && self->ready_count == 0) {
        priorities_forget_goal(self);
    }
    ranges_destroy(&member->held);
    ranges_destroy(&member->removed);
    group_dues_release(&member->deadlines);
    INVARIANT_SLOW(group_check_step(self));
}

void group_count_delayed(struct group *self)
{
    self->counts_delayed = true;
}

void group_grant(struct group *self, struct group_member *member, uint64_t messages, uint64_t bytes)
{
    /* More credit than this makes no difference. */
    const int64_t bytes_max = INT64_MAX / 2;
    uint64_t messages_more = min_u64(messages, UINT64_MAX - member->credit_messages);
    int64_t bytes_more = bytes < (uint64_t) bytes_max ? (int64_t) bytes : bytes_max;
    member->credit_messages += messages_more;
    member->credit_bytes = member->credit_bytes > bytes_max - bytes_more
                               ? bytes_max
                               : member->credit_bytes + bytes_more;
    member->precedence.expects_credit &= messages == 0;
    exclusive_granted(member);
    group_member_changed(self, member);
}

void group_end_credit(struct group *self, struct group_member *member)
{
    member->credit_messages = 0;
    member->credit_bytes = 0;
    member->precedence.expects_credit = false;
    group_member_changed(self, member);
}

void group_block(struct group *self, struct group_member *member, bool is_blocked)
{
    member->is_blocked = is_blocked;
    group_member_changed(self, member);
}

void group_stand_by(struct group *self, struct group_member *member, bool stands_by)
{
    member->stands_by = stands_by;
    group_member_changed(self, member);
}

void group_drain(struct group *self, struct group_member *member)
{
    member->is_draining = true;
    group_member_changed(self, member);
}

void group_reconfigured(struct group *self, uint64_t ack_wait_ms_before)
{
    exclusive_reconfigured(self);
    if (self->priorities != NULL) {
        lanes_reconfigured(self);
    }
    lineup_sort(self, 1, GROUP_OFFSET_MAX);
    counts_judge_later(self, 1, GROUP_OFFSET_MAX);
    group_deadlines_changed(self, ack_wait_ms_before);
    MEMBER_EACH (self, member) {
        group_member_changed(self, member);
    }
}

void group_note_delivery(struct group *self, uint64_t steady_us)
{
    LOCAL_BUF(bytes);
    struct group_note_view note = group_note_view(group_note(self));
    note.delivered_us = steady_us;
    group_note_view_write(&bytes, &note);
    group_set_note(self, buf_span(&bytes));
}

uint64_t group_noted_delivery_us(const struct group *self)
{
    return group_note_view(group_note(self)).delivered_us;
}

void group_restart_rate(struct group *self, uint64_t now_ms, uint64_t steady_us)
{
    if (self->state.limits.rate.count != 0) {
        uint64_t last_us = self->state.limits.is_slow ? group_noted_delivery_us(self) : steady_us;
        uint64_t ago_us = last_us != 0 ? steady_us - min_u64(steady_us, last_us) : UINT64_MAX;
        group_bucket_restart(&self->bucket, self->state.limits.rate, now_ms, ago_us / 1000);
    }
}

size_t group_member_count(const struct group *self)
{
    return self->member_count;
}

struct group_member *group_member_next(const struct group *self, const struct group_member *member)
{
    struct list *node = member == NULL ? self->members.next : member->node.next;
    return node == &self->members ? NULL : LIST_ENTRY(node, struct group_member, node);
}

/* --- delivery --- */

/* Choose the next member in turn, if possible another one than `avoid`. */
static struct group_member *group_choose(struct group *self, uint64_t avoid)
{
    if (self->has_precedence) {
        return precedence_choose(self);
    }
    struct group_member *first = NULL;
    LIST_EACH (struct group_member, member, &self->ready_members, ready) {
        if ((member->number & GROUP_AVOID_MASK) != avoid) {
            return member;
        }
        first = first == NULL ? member : first;
    }
    return first;
}

/* New deliveries stop at holes_max and resume at half of it, so that a group at the limit does not
 * report it for every message. */
static bool group_may_begin_new(struct group *self)
{
    size_t holes = group_has_gaps(self) ? 0 : ranges_count(self->acked);
    if (self->is_full) {
        self->is_full = holes > self->state.limits.holes_max / 2;
    } else if (holes >= self->state.limits.holes_max) {
        self->is_full = true;
        self->tell_full = true;
    }
    return !self->is_full && !group_holds_up_new(self) && group_room(self) != 0;
}

/* Without strict order: find the next range to be delivered again that is no suspect. */
static bool group_next_ready(struct group *self, const struct ranges *among,
                             struct range *ret_again)
{
    if (self->priorities != NULL) {
        if (among == NULL || !ranges_lowest(among, ret_again)) {
            return false;
        }
        ret_again->value = group_value_at(self->ready, ret_again->first, &ret_again->last);
        return true;
    }
    if (!group_dues_next(&self->ready_dues, self->ready, ret_again) ||
        ret_again->value == GROUP_IN_LINE) {
        return false;
    }
    /* To a JetStream client, a message that the gateway returned is new. Older ones go first. */
    struct range other;
    if (group_is_counting(self) && ranges_find(self->counting.unseen, ret_again->first, &other) &&
        ranges_lowest(self->ready, &other) && other.value != GROUP_IN_LINE) {
        *ret_again = other;
    }
    return true;
}

static bool group_has_new(struct group *self, uint64_t end)
{
    return !group_scans(self) && self->cursor < end && group_may_begin_new(self);
}

/* Returns who gets the next page, or NULL. Sets *again, unless the page has new messages. */
static struct group_member *group_pick(struct group *self, uint64_t end, struct group_page *page,
                                       struct range *again)
{
    struct range ready;
    struct range suspect;
    if (exclusive_waits(self) || (self->priorities != NULL && !priorities_next(self, end, page))) {
        return NULL;
    }
    if (exclusive_is_strict(self) && ranges_lowest(self->ready, &ready)) {
        *again = ready;
        return ready.value == GROUP_IN_LINE ? suspects_choose(self, ready, false)
                                            : group_choose(self, 0);
    }
    bool has_ready = group_next_ready(self, page->among, &ready) &&
                     (requeued_yield_below(self) == 0 || !group_has_new(self, end));
    bool has_others = has_ready || group_has_new(self, end);
    if (lineup_next(self, &suspect)) {
        struct group_member *member = suspects_choose(
            self, suspect, has_others || (self->keys != NULL && keys_want_scan(self, end)));
        if (member != NULL) {
            *again = suspect;
            page->among = NULL;
            return member;
        }
    }
    if (has_ready) {
        *again = ready;
    }
    return has_others ? group_choose(self, has_ready ? ready.value & GROUP_AVOID_MASK : 0) : NULL;
}

bool group_may_deliver(const struct group *self)
{
    return self->ready_count > 0 && group_in_flight(self) < self->state.limits.in_flight_max &&
           self->paused == 0 && !deaths_hold_up(self) &&
           (!group_scans(self) || !keys_are_backed_up(self)) && group_tokens(self) != 0;
}

/* Each member that can take something gets an equal share of a short backlog, and the rest goes one
 * by one. With a long backlog, each gets full pages in turn. */
static uint64_t next_share(struct group *self, const struct group_member *member, uint64_t backlog)
{
    struct group_round *round = &self->round;
    if (round->members == 0 || round->backlog != backlog) {
        size_t members =
            self->has_precedence ? precedence_count_peers(self, member) : self->ready_count;
        *round = (struct group_round){backlog, members, max_u64(backlog / members, 1)};
    }
    round->backlog -= round->share;
    round->members--;
    return round->share;
}

bool group_next(struct group *self, uint64_t end, struct group_page *ret_page)
{
    requeued_mark(self, end);
    if (!group_may_deliver(self) || (group_scans(self) && ranges_count(group_unread(self)) > 0)) {
        if (self->priorities != NULL) {
            priorities_forget_goal(self);
        }
        return false;
    }
    struct range again = {0};
    struct group_page page = {.last = UINT64_MAX};
    page.member = group_pick(self, end, &page, &again);
    uint64_t backlog;
    uint64_t count;
    if (page.member == NULL) {
        return false;
    }
    if (again.first != 0) {
        page.is_again = true;
        page.first = again.first;
        page.last = self->requeued.serial != 0 ? again.last : page.last; /* offsets say nothing */
        backlog = ranges_total(page.among != NULL ? page.among : self->ready);
        bool may_skip = group_has_gaps(self) || self->state.dead.reopened.count > 1;
        count = may_skip ? backlog : range_length(again.first, again.last);
        suspects_plan(self, &page, &count);
        count = min_u64(count - 1, page.last - page.first) + 1;
    } else {
        page.first = self->cursor;
        uint64_t below = requeued_yield_below(self);
        backlog = (below != 0 ? min_u64(below, end) : end) - self->cursor;
        count = backlog;
    }
    /* Without room, only a message that was delivered before may go. */
    uint64_t until;
    if (group_room(self) == 0 &&
        group_tries_at(self, page.first, page.first, &until).attempt == 0) {
        return false;
    }
    const struct group_member *member = page.member;
    count = min_u64(count, next_share(self, member, backlog));
    count = min_u64(count, max_u64(group_room(self), 1));
    count =
        min_u64(count, self->state.limits.member_in_flight_max - group_member_in_flight(member));
    count = min_u64(count, member->credit_messages);
    count = min_u64(count, group_tokens(self));
    count = exclusive_cut(self, member, count);
    page.records_max = (uint32_t) min_u64(count, UINT32_MAX);
    page.bytes_max = min_u64((uint64_t) member->credit_bytes, GROUP_PAGE_BYTES_MAX);
    if (page.among != NULL) {
        priorities_cut(self, &page);
    }
    INVARIANT(page.records_max > 0 && page.bytes_max > 0);
    *ret_page = page;
    return true;
}

bool group_ready_from(const struct group *self, const struct group_page *page, uint64_t at,
                      struct range *ret_run)
{
    struct range delayed;
    if (!ranges_find_from(page->among != NULL ? page->among : self->ready, at, ret_run) ||
        max_u64(ret_run->first, at) > page->last) {
        return false;
    }
    ret_run->first = max_u64(ret_run->first, at);
    ret_run->last = min_u64(ret_run->last, page->last);
    if (page->among != NULL) {
        ret_run->value = group_value_at(self->ready, ret_run->first, &ret_run->last);
    }
    if (exclusive_is_strict(self)) {
        return !ranges_lowest(self->delayed, &delayed) || ret_run->first < delayed.first;
    }
    bool is_avoided = ((ret_run->value ^ page->member->number) & GROUP_AVOID_MASK) == 0;
    return !is_avoided || self->ready_count == 1 || ret_run->first == page->first;
}

uint64_t group_cursor(const struct group *self)
{
    return self->is_started ? self->cursor : self->state.delivered + 1;
}

void group_filter_out(struct group *self, uint64_t first, uint64_t last)
{
    group_start(self);
    if (first == self->cursor) {
        self->cursor = last + 1;
    } else {
        group_take_out(self, first, last);
    }
    group_count_as_acked(self, first, last);
    group_head_moved(self);
}

bool group_page_fits(struct group *self, const struct group_page *page, uint32_t count,
                     uint64_t bytes)
{
    struct group_member *member = page->member;
    INVARIANT(count > 0 && count <= page->records_max);
    if (bytes <= (uint64_t) member->credit_bytes ||
        (count == 1 && (ranges_total(member->held) == 0 ||
                        group_has_rule(self, member, RULE_MAY_EXCEED_CREDIT)))) {
        return true;
    }
    member->need_bytes = bytes;
    self->has_refusals = true;
    group_member_changed(self, member);
    return false;
}

void group_head_moved(struct group *self)
{
    if (!self->has_refusals) {
        return;
    }
    self->has_refusals = false;
    MEMBER_EACH (self, member) {
        if (member->need_bytes > 0) {
            member->need_bytes = 0;
            group_member_changed(self, member);
        }
    }
}

/* Move a member to the end of the turn order. */
static void group_member_to_end(struct group *self, struct group_member *member)
{
    if (list_is_linked(&member->ready)) {
        list_move_back(&self->ready_members, &member->ready);
    }
    group_member_changed(self, member);
}

/* How many messages of [first, last], which are ready, were delivered before. */
static uint64_t count_delivered(const struct group *self, uint64_t first, uint64_t last)
{
    uint64_t count = 0;
    for (uint64_t until = 0; first <= last; first = until + 1) {
        struct group_tries tries = group_tries_at(self, first, last, &until);
        count += tries.attempt > 0 ? range_length(first, until) : 0;
    }
    return count;
}

uint64_t group_delivered(struct group *self, const struct group_page *page, uint32_t count,
                         uint64_t bytes)
{
    struct group_member *member = page->member;
    uint64_t last = page->first + count - 1;
    uint64_t again = page->is_again ? count_delivered(self, page->first, last) : 0;
    exclusive_check_delivery(self, member, page->first, last);
    counts_delivering(self, page->first, last);
    if (page->among != NULL) {
        priorities_delivering(self, page, count);
    }
    if (self->state.limits.rate.count != 0) {
        group_bucket_take(&self->bucket, self->state.limits.rate, self->now_ms, count);
    }
    if (page->is_again) {
        group_unready(self, page->first, last);
        group_count_try(self, page->first, last, 1, 0);
        self->redelivered_total += again;
    } else {
        INVARIANT(page->first == self->cursor);
        self->cursor = last + 1;
    }
    suspects_delivered(self, page, last);
    group_hold(self, member, page->first, last);
    self->held += count;
    member->delivered += count;
    member->credit_messages -= count;
    member->credit_bytes -= (int64_t) bytes;
    group_member_to_end(self, member);
    group_head_moved(self);
    INVARIANT_SLOW(group_check_step(self));
    return again;
}

uint64_t group_skip_end(const struct group *self, const struct group_page *page, uint64_t last)
{
    INVARIANT(last >= page->first);
    struct range again;
    if (page->is_again && ranges_find(self->ready, page->first, &again)) {
        return min_u64(last, again.last);
    }
    return last;
}

void group_skip(struct group *self, const struct group_page *page, uint64_t last)
{
    last = group_skip_end(self, page, last);
    if (page->is_again) {
        group_unready(self, page->first, last);
    } else {
        INVARIANT(page->first == self->cursor);
        self->cursor = last + 1;
    }
    ranges_set(self->skipped, page->first, last, 0);
    if (self->keys != NULL) {
        keys_go_on(self, page->first, last);
    }
    group_head_moved(self);
    INVARIANT_SLOW(group_check_step(self));
}

struct group_tries group_tries_at(const struct group *self, uint64_t at, uint64_t last,
                                  uint64_t *ret_until)
{
    const struct group_tries without_counter = {.attempt = group_scans(self) ? 0 : 1};
    struct range range;
    *ret_until = last;
    if (!ranges_find_from(self->tries, at, &range) || range.first > last) {
        return without_counter;
    }
    if (range.first > at) {
        *ret_until = range.first - 1;
        return without_counter;
    }
    *ret_until = min_u64(last, range.last);
    return group_tries_unpack(range.value);
}

size_t group_tries_of(const struct group *self, uint64_t first, uint64_t last,
                      struct group_again *again, size_t max, uint64_t *ret_last)
{
    size_t count = 0;
    *ret_last = last;
    for (uint64_t at = first; at <= last && at < self->cursor;) {
        if (count == max) {
            *ret_last = at - 1;
            break;
        }
        uint64_t until;
        struct group_tries tries =
            group_tries_at(self, at, min_u64(last, self->cursor - 1), &until);
        again[count++] = (struct group_again){at, until, tries};
        at = until + 1;
    }
    return count;
}

bool group_became_full(struct group *self)
{
    bool tell = self->tell_full;
    self->tell_full = false;
    return tell;
}
