/* group_deaths: decides in the leader's memory which messages become dead letters, and collects the
 * changes for the next log entry. Must never change the replicated state. */
#include "logd/group/deaths.h"

#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/offset_set.h"
#include "logd/group/private.h"

enum { CONSUMER_MAX = 128 };

void deaths_start(struct group *self)
{
    struct range acked;
    struct group_deaths *deaths = &self->deaths;
    /* With a filter, the highest range may have only records that were left out. */
    deaths->acked_highest = self->state.filter == NULL && ranges_highest(self->acked, &acked)
                                ? acked.last
                                : self->floor;
    deaths->distance_done = 0;
    deaths->seeks_proposed = self->state.dead.seeks;
    ranges_destroy(&self->state.dead.fresh);
}

void deaths_release(struct group *self)
{
    buf_release(&self->deaths.news);
    ranges_destroy(&self->state.dead.decided);
}

void group_blame(struct group *self, struct span error, struct span consumer)
{
    self->deaths.error = error;
    self->deaths.consumer = consumer;
}

/* --- dying --- */

/* Copy a text, cut to the capacity and NUL-terminated. Returns NULL if it is empty. */
static char *text_cut(char *out, size_t capacity, struct span text)
{
    size_t size = text.size < capacity - 1 ? text.size : capacity - 1;
    while (size > 0 && size < text.size && (text.data[size] & 0xc0) == 0x80) {
        size--; /* do not cut inside a UTF-8 character */
    }
    if (size == 0) {
        return NULL;
    }
    memcpy(out, text.data, size);
    out[size] = '\0';
    return out;
}

/* Record [first, last] as dead letters for this reason. All these messages have the counters
 * `tries`. */
static void die_alike(struct group *self, uint64_t first, uint64_t last, uint32_t reason,
                      struct group_tries tries)
{
    struct group_deaths *deaths = &self->deaths;
    char error[GROUP_DEAD_ERROR_MAX + 1];
    char consumer[CONSUMER_MAX + 1];
    uint64_t count = range_length(first, last);
    struct dead_letters letters = {
        .first = first,
        .last = last,
        .reason = reason,
        .failed = tries.failed,
        .attempts = tries.attempt,
        .error = text_cut(error, sizeof error, deaths->error),
        .consumer = text_cut(consumer, sizeof consumer, deaths->consumer),
    };
    /* the changes of a group that scans must fit into one entry */
    if (group_scans(self) && deaths->news.size > 16 * keys_changes_max(self)) {
        letters.error = NULL;
        letters.consumer = NULL;
    }
    dead_letters_append(&deaths->news, ENTRY_ACKS__OF_GROUP__DEAD, &letters);
    if (self->state.dead.decided == NULL) {
        self->state.dead.decided = ranges_new();
    }
    ranges_set(self->state.dead.decided, first, last, 0);
    deaths->count += count;
    group_breaker_note(&deaths->breaker, &self->state.limits.dlq, self->now_ms, count, count);
}

bool group_has_dlq(const struct group *self)
{
    return self->deaths.change == GROUP_DLQ_AS_APPLIED ? self->state.limits.dlq.is_on
                                                       : self->deaths.change == GROUP_DLQ_COMES;
}

void deaths_die(struct group *self, uint64_t first, uint64_t last, uint32_t reason)
{
    if (group_has_rule(self, NULL, RULE_DISCARDS_WITHOUT_DLQ) && !self->state.limits.dlq.is_on &&
        !group_has_dlq(self) && reason != RAILGUN__DEAD__REASON__NONE) {
        self->deaths.discarded += range_length(first, last);
        group_count_as_acked(self, first, last);
        group_head_moved(self);
        return;
    }
    for (uint64_t at = first; at <= last;) {
        uint64_t until;
        struct group_tries tries = group_tries_at(self, at, last, &until);
        die_alike(self, at, until, reason, tries);
        at = until + 1;
    }
    group_settle(self, first, last);
    group_head_moved(self);
}

uint64_t group_dying_count(const struct group *self)
{
    const struct group_dead *dead = &self->state.dead;
    return dead->dying.total + (dead->decided != NULL ? ranges_total(dead->decided) : 0);
}

uint64_t group_dying_lowest(const struct group *self)
{
    const struct group_dead *dead = &self->state.dead;
    uint64_t lowest = dead_list_lowest(&dead->dying);
    struct range run;
    bool has_decided = dead->decided != NULL && ranges_lowest(dead->decided, &run);
    return has_decided && (lowest == 0 || run.first < lowest) ? run.first : lowest;
}

void group_expect_dead_letters(struct group *self, enum group_dlq_change change)
{
    self->deaths.change = change;
}

uint64_t group_take_discarded(struct group *self)
{
    uint64_t count = self->deaths.discarded;
    self->deaths.discarded = 0;
    return count;
}

uint64_t deaths_part(const struct group *self, uint64_t first, uint64_t last, uint32_t more,
                     bool *ret_dies)
{
    const struct group_dlq_limits *limits = &self->state.limits.dlq;
    *ret_dies = false;
    if (!(limits->is_on || group_has_rule(self, NULL, RULE_DISCARDS_WITHOUT_DLQ)) ||
        limits->max_failed == 0) {
        return last;
    }
    uint64_t until;
    struct group_tries tries = group_tries_at(self, first, last, &until);
    *ret_dies = (uint64_t) tries.failed + more >= limits->max_failed;
    return until;
}

bool group_is_reopened(const struct group *self, uint64_t offset, uint64_t last, uint64_t *ret_last)
{
    const struct dead_letters *letters = dead_list_from(&self->state.dead.reopened, offset);
    *ret_last = last;
    if (letters == NULL || letters->first > last) {
        return false;
    }
    if (letters->first > offset) {
        *ret_last = letters->first - 1;
        return false;
    }
    *ret_last = min_u64(last, letters->last);
    return true;
}

/* The first range in [at, last] that is neither acknowledged nor damaged nor replayed. */
static bool next_far(const struct group *self, uint64_t at, uint64_t last, struct range *ret_run)
{
    while (at <= last) {
        struct range range;
        uint64_t until = last;
        const struct ranges *maps[] = {self->acked, self->skipped};
        bool is_free = true;
        for (size_t i = 0; i < 2 && is_free; i++) {
            if (!ranges_find_from(maps[i], at, &range) || range.first > until) {
                continue;
            }
            is_free = range.first > at;
            until = is_free ? range.first - 1 : min_u64(range.last, last);
        }
        if (is_free) {
            is_free = !group_is_reopened(self, at, until, &until);
        }
        if (is_free && suspects_are_isolated(self) && group_limits_failures(self)) {
            /* The group itself lets others pass a suspect, so only failures judge it. */
            is_free = group_value_at(self->suspects.ranks, at, &until) < RANK_SUSPECT;
        }
        if (is_free) {
            *ret_run = (struct range){.first = at, .last = until};
            return true;
        }
        at = until + 1;
    }
    return false;
}

/* Remove [first, last] from the held, ready, delayed and skipped messages. */
void group_take_out(struct group *self, uint64_t first, uint64_t last)
{
    MEMBER_EACH (self, member) {
        struct range held;
        if (ranges_find_from(member->held, first, &held) && held.first <= last) {
            self->held -= group_dues_clear_range(&member->deadlines, member->held, first, last);
            removed_let_go(self, member, first, last);
            group_member_changed(self, member);
        }
    }
    group_unready(self, first, last);
    group_dues_clear_range(&self->delayed_dues, self->delayed, first, last);
    ranges_clear_range(self->skipped, first, last);
}

void group_check_distance(struct group *self)
{
    struct group_deaths *deaths = &self->deaths;
    const struct group_dlq_limits *limits = &self->state.limits.dlq;
    if (!limits->is_on || limits->max_distance == 0 || !self->is_started ||
        exclusive_is_strict(self) || deaths->acked_highest < limits->max_distance) {
        return;
    }
    uint64_t last = deaths->acked_highest - limits->max_distance;
    uint64_t at = max_u64(self->floor, deaths->distance_done) + 1;
    if (self->uncounted != NULL && at <= last) {
        uint64_t removed = offset_set_count(self->uncounted, at, deaths->acked_highest + 1);
        last = removed <= last - at ? offset_set_pass(self->uncounted, at, last - at - removed) : 0;
    }
    struct range run;
    group_blame(self, (struct span){0}, (struct span){0});
    while (next_far(self, at, last, &run)) {
        group_take_out(self, run.first, run.last);
        deaths_die(self, run.first, run.last, RAILGUN__DEAD__REASON__DISTANCE);
        at = max_u64(run.last, self->floor) + 1; /* the floor may have passed acknowledged ones */
    }
    deaths->distance_done = max_u64(deaths->distance_done, last);
    INVARIANT_SLOW(group_check_step(self));
}

uint64_t group_die_of_age(struct group *self, uint64_t first, uint64_t count, bool is_again)
{
    uint64_t last;
    INVARIANT(count > 0);
    if (group_is_reopened(self, first, first + count - 1, &last)) {
        return 0;
    }
    INVARIANT(is_again == (first < self->cursor));
    group_die_waiting(self, first, last, RAILGUN__DEAD__REASON__MAX_AGE);
    return range_length(first, last);
}

void group_die_waiting(struct group *self, uint64_t first, uint64_t last, uint32_t reason)
{
    group_start(self);
    group_blame(self, (struct span){0}, (struct span){0});
    if (first == self->cursor) {
        self->cursor = last + 1;
        ranges_set(self->tries, first, last, 0); /* they were never delivered */
    } else {
        uint64_t count = group_unready(self, first, last);
        INVARIANT(count == range_length(first, last));
    }
    deaths_die(self, first, last, reason);
    INVARIANT_SLOW(group_check_step(self));
}

void group_die_unread(struct group *self, uint64_t offset)
{
    group_blame(self, (struct span){0}, (struct span){0});
    group_take_out(self, offset, offset);
    deaths_die(self, offset, offset, RAILGUN__DEAD__REASON__NONE);
    group_note_moved(self, offset, offset, 0, 0);
    INVARIANT_SLOW(group_check_step(self));
}

/* --- waiting for the dead-letter stream --- */

bool deaths_hold_up(const struct group *self)
{
    return self->deaths.is_blocked || self->outputs_wait;
}

void group_block_dead(struct group *self, bool is_blocked)
{
    self->deaths.is_blocked = is_blocked;
}

void deaths_acked(struct group *self, uint64_t first, uint64_t last)
{
    struct group_deaths *deaths = &self->deaths;
    deaths->acked_highest = max_u64(deaths->acked_highest, last);
    group_breaker_note(&deaths->breaker, &self->state.limits.dlq, self->now_ms,
                       range_length(first, last), 0);
}

bool group_breaker_opened(struct group *self)
{
    struct group_deaths *deaths = &self->deaths;
    if (!self->is_started || self->paused != 0 ||
        !group_breaker_is_open(&deaths->breaker, &self->state.limits.dlq, self->now_ms)) {
        return false;
    }
    deaths->breaker = (struct group_breaker){0}; /* after the pause, start a new window */
    return true;
}

/* --- news --- */

void group_note_moved(struct group *self, uint64_t first, uint64_t last, uint64_t dlq_first,
                      uint64_t dlq_log_group)
{
    struct buf *news = &self->deaths.news;
    group_start(self);
    size_t buried = pb_begin(news, ENTRY_ACKS__OF_GROUP__BURIED);
    VIEW_WRITE(news, buried, WITH(first, first), WITH(last, last));
    if (dlq_first != 0) {
        VIEW_WRITE(news, buried, WITH(dlq_first, dlq_first), WITH(dlq_log_group, dlq_log_group));
    }
    pb_end(news, buried);
}

void group_note_replayed(struct group *self, uint64_t first, uint64_t last)
{
    group_start(self);
    range_append(&self->deaths.news, ENTRY_ACKS__OF_GROUP__REPLAYED, first, last);
}

void group_note_dropped(struct group *self, uint64_t first, uint64_t last)
{
    group_start(self);
    range_append(&self->deaths.news, ENTRY_ACKS__OF_GROUP__DROPPED, first, last);
}

size_t deaths_encode(const struct group *self, struct buf *out, size_t size_max)
{
    struct span rest = buf_span(&self->deaths.news);
    size_t all = rest.size;
    struct pb_field field;
    while (rest.size > 0 && out->size < size_max) {
        struct span before = rest;
        int more = pb_next(&rest, &field);
        INVARIANT(more == 1);
        buf_append(out, span_make(before.data, before.size - rest.size));
    }
    return all - rest.size;
}

void deaths_proposed(struct group *self, size_t bytes, bool has_seek)
{
    struct buf *news = &self->deaths.news;
    buf_consume(news, bytes);
    if (news->size == 0) {
        buf_release(news);
    }
    self->deaths.seeks_proposed += has_seek ? 1 : 0;
}

/* After a seek, messages that were about to become dead letters are delivered again. Finished moves
 * and requests of operators remain. */
void deaths_seek(struct group *self)
{
    struct buf kept = {0};
    pb_append_without(&kept, buf_span(&self->deaths.news), ENTRY_ACKS__OF_GROUP__DEAD);
    deaths_release(self);
    self->deaths.news = kept;
    self->deaths.acked_highest = self->floor;
    self->deaths.distance_done = 0;
}

/* --- reopening --- */

static bool is_seeking(const struct group *self)
{
    return self->seek_new != 0 || self->deaths.seeks_proposed != self->state.dead.seeks;
}

static void reopen_run(struct group *self, uint64_t first, uint64_t last)
{
    group_uncover(self, first, last);
    if (group_scans(self)) {
        ranges_set(group_unread(self), first, last, 0);
    }
    for (uint64_t at = first; at <= last;) {
        struct range tried;
        uint64_t until = last;
        bool has_tries = ranges_find_from(self->state.attempts, at, &tried) && tried.first <= last;
        if (has_tries && tried.first <= at) {
            until = min_u64(until, tried.last);
            ranges_set(self->tries, at, until, tried.value);
        } else if (has_tries) {
            until = tried.first - 1;
        }
        at = until + 1;
    }
    group_make_ready(self, first, last, self->clock_ms, 0);
}

bool group_take_reopened(struct group *self)
{
    struct ranges *fresh = self->state.dead.fresh;
    struct range run = {0};
    if (fresh == NULL) {
        return false;
    }
    bool is_followed = self->is_started && !is_seeking(self);
    bool has_lowest = is_followed && ranges_lowest(fresh, &run);
    for (uint64_t at = 0; is_followed && ranges_find_from(fresh, at, &run); at = run.last + 1) {
        reopen_run(self, run.first, run.last);
    }
    /* a member that is not active yet begins at the lowest offset anyway */
    if (has_lowest && self->exclusive.is_active && ranges_lowest(fresh, &run)) {
        exclusive_after_return(self, self->exclusive.chosen, run.first);
    }
    ranges_destroy(&self->state.dead.fresh);
    if (is_followed) {
        group_members_changed(self);
    }
    return is_followed;
}
