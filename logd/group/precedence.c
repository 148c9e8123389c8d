/* precedence: see the header. Owns the time until which deliveries wait. Must never let a member
 * that takes nothing stop its queue. */
#include "logd/group/precedence.h"

#include "logd/group/private.h"

enum { PATIENCE_MS = 1000 };

static int32_t priority_of(const struct group_member *member)
{
    return (int32_t) member->standing.priority;
}

static bool has_room(const struct group *self, const struct group_member *member)
{
    const struct group_precedence *precedence = &member->precedence;
    if (precedence->is_exempt || member->is_away || member->is_draining || member->is_stale ||
        member->is_busy || member->stands_by ||
        group_member_in_flight(member) >= self->state.limits.member_in_flight_max) {
        return false;
    }
    return member->credit_messages != 0 || precedence->has_more_room || precedence->expects_credit;
}

/* Must a member of this priority wait for a higher one? If so, sets the time for the next look. */
static bool must_wait(struct group *self, int32_t priority)
{
    uint64_t until_ms = 0;
    MEMBER_EACH (self, member) {
        struct group_precedence *precedence = &member->precedence;
        if (priority_of(member) <= priority || !has_room(self, member)) {
            continue;
        }
        if (precedence->patience_ms == 0) {
            precedence->patience_ms = self->now_ms + PATIENCE_MS;
        }
        until_ms = max_u64(until_ms, precedence->patience_ms);
    }
    self->patience_ms = until_ms;
    return until_ms > self->now_ms;
}

struct group_member *precedence_choose(struct group *self)
{
    struct group_member *best = NULL;
    struct group_member *exempt = NULL;
    LIST_EACH (struct group_member, member, &self->ready_members, ready) {
        member->precedence.patience_ms = 0;
        if (member->precedence.is_exempt) {
            exempt = exempt == NULL ? member : exempt;
        } else if (best == NULL || priority_of(member) > priority_of(best)) {
            best = member;
        }
    }
    if (exempt != NULL || best == NULL) {
        return exempt;
    }
    return must_wait(self, priority_of(best)) ? NULL : best;
}

size_t precedence_count_peers(const struct group *self, const struct group_member *member)
{
    size_t count = 0;
    LIST_EACH (const struct group_member, other, &self->ready_members, ready) {
        count += priority_of(other) == priority_of(member);
    }
    return count;
}
