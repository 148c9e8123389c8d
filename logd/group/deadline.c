/* group_deadline: how long a member may hold a message (ack_wait). In groups with ack_wait, the
 * held ranges of each member are also sorted by time, and the group knows how early the next
 * deadline can pass. Other groups do not have this cost. */

#include "logd/group/private.h"

enum { SECOND_MS = 1000, GIVING_UP_MS = 10000 };

static void hold_since(struct group *self, struct group_member *member, uint64_t first,
                       uint64_t last, uint64_t since_ms)
{
    uint64_t wait_ms = self->state.limits.ack_wait_ms;
    if (wait_ms == 0) { /* no deadline: round to seconds, so that more ranges can be joined */
        ranges_set(member->held, first, last, self->now_ms - self->now_ms % SECOND_MS);
        return;
    }
    ranges_set(member->held, first, last, since_ms);
    group_dues_note(&member->deadlines, member->held, first);
    /* if this has cut a longer range, the rest after `last` is a range of its own */
    group_dues_note(&member->deadlines, member->held, last + 1);
    self->deadline_ms = min_u64(self->deadline_ms, since_ms + wait_ms);
}

void group_hold(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    hold_since(self, member, first, last, self->now_ms);
}

void group_hold_spent(struct group *self, struct group_member *member, uint64_t first,
                      uint64_t last)
{
    uint64_t more_ms = GIVING_UP_MS - min_u64(self->state.limits.ack_wait_ms, GIVING_UP_MS);
    hold_since(self, member, first, last, self->now_ms + more_ms);
}

/* Restart the deadlines of everything held. */
static void held_begin_anew(const struct group *self, struct ranges *held)
{
    RANGE_EACH (range, held) {
        ranges_set(held, range.first, range.last, self->now_ms);
    }
}

void group_deadlines_changed(struct group *self, uint64_t wait_ms_before)
{
    bool has_deadline = self->state.limits.ack_wait_ms != 0;
    bool is_new = self->state.limits.ack_wait_ms != wait_ms_before;
    MEMBER_EACH (self, member) {
        group_dues_clear(&member->deadlines);
        if (has_deadline && is_new) {
            held_begin_anew(self, member->held);
        }
        if (has_deadline) {
            group_dues_rebuild(&member->deadlines, member->held);
        }
    }
    self->deadline_ms = has_deadline ? 0 : UINT64_MAX; /* group_expire finds the next one */
}

bool group_expire(struct group *self, struct group_expired *ret_expired)
{
    uint64_t wait_ms = self->state.limits.ack_wait_ms;
    uint64_t next_ms = UINT64_MAX;
    if (!self->is_started || self->now_ms < self->deadline_ms) {
        return false;
    }
    INVARIANT(wait_ms > 0);
    MEMBER_EACH (self, member) {
        struct range held;
        if (member->is_away || !group_dues_next(&member->deadlines, member->held, &held)) {
            continue;
        }
        if (held.value + wait_ms > self->now_ms) {
            next_ms = min_u64(next_ms, held.value + wait_ms);
            continue;
        }
        uint64_t returned = exclusive_before_return(self, member, held.first, held.last);
        group_blame(self, span_of("the deadline is over"), member->standing.name);
        suspects_expire(self, member, held.first, held.last);
        exclusive_after_return(self, member, returned);
        member->is_stale = self->keys != NULL;
        group_member_changed(self, member);
        *ret_expired = (struct group_expired){member, held.first, held.last};
        INVARIANT_SLOW(group_check_step(self));
        return true;
    }
    self->deadline_ms = next_ms;
    return false;
}
