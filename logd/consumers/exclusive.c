/* groups_exclusive: tells members of an exclusive group whether they are active and what was taken
 * back, and tells operators of each new owner. The choice is made in group/exclusive.c. After a
 * change of leader it waits a moment, because the members come back one by one. */

#include "logd/consumers/body.h"
#include "logd/stream/lead.h"

/* How long a group without an active member waits: */
enum {
    GATHER_MS = 1500,   /* for the members that have lost their server */
    OTHERS_MS = 300,    /* for higher priorities, once the last active member is back */
    HANDOVER_MS = 3000, /* for the active member, after a handover */
};

/* --- waiting for members that come back --- */

void groups_exclusive_joined(struct groups *self, struct member *member,
                             const struct comeback_view *comeback)
{
    struct hosted *hosted = member->hosted;
    uint64_t now_ms = groups_now_ms(self);
    bool is_new_leader = self->leads_since_ms != 0 && now_ms < self->leads_since_ms + GATHER_MS;
    /* The previous leader announces a handover, but frontd ignores an announcement that comes after
     * the news of this leader. So a recent handover also counts without the announcement. */
    bool is_planned = comeback->planned || (now_ms < self->leads_since_ms + HANDOVER_MS &&
                                            stream_was_handed_over(self->stream));
    group_member_claim(&member->share, comeback->epoch,
                       is_planned ? GROUP_CLAIM_ALWAYS : GROUP_CLAIM_TIES);
    bool was_used = group_replicated(hosted->group)->epoch.epoch != 0;
    if (group_member_count(hosted->group) == hosted->away_count + 1 &&
        (comeback->encoded.size != 0 || (is_new_leader && was_used)) &&
        hosted->choose_at_ms <= now_ms) {
        hosted->choose_at_ms = now_ms + (is_planned ? HANDOVER_MS : GATHER_MS);
    }
}

void groups_exclusive_leaves(struct groups *self, const struct member *member)
{
    if (member->comes_back && group_member_is_active(member->hosted->group, &member->share)) {
        member->hosted->choose_at_ms = groups_now_ms(self) + HANDOVER_MS;
    }
}

void groups_exclusive_announce(struct hosted *hosted)
{
    if (!group_replicated(hosted->group)->limits.is_exclusive) {
        return;
    }
    MEMBER_EACH (hosted->group, share) {
        struct member *member = member_of(share);
        member->knows_handover =
            member->knows_handover || member->link == NULL ||
            member_tell(member, RAILGUN__BUS_TYPE__BUS_LOG_HANDOVER, (struct span){0}) == 0;
    }
}

static bool must_wait(struct groups *self, struct hosted *hosted)
{
    if (hosted->choose_at_ms == 0) {
        return false;
    }
    uint64_t now_ms = groups_now_ms(self);
    enum group_claim claim = group_best_claim(hosted->group);
    if (claim == GROUP_CLAIM_TIES && hosted->choose_at_ms > now_ms + OTHERS_MS) {
        hosted->choose_at_ms = now_ms + OTHERS_MS;
    }
    if (claim == GROUP_CLAIM_ALWAYS || now_ms >= hosted->choose_at_ms ||
        (!group_is_vacant(hosted->group) && hosted->away_count == 0)) {
        hosted->choose_at_ms = 0;
    }
    return hosted->choose_at_ms != 0;
}

/* --- roles --- */

/* First report what was taken back, then the new role: a member that becomes active again begins
 * with nothing. */
static void news_tell(struct groups *self, const struct hosted *hosted, struct member *member)
{
    const struct group_member *share = &member->share;
    const uint64_t epoch = group_replicated(hosted->group)->epoch.epoch;
    struct told told = {.epoch = epoch};
    if (share->standing.rewound != 0) {
        struct group_numbers numbers = group_numbers(hosted->group);
        told.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_REWOUND;
        told.first = share->standing.rewound;
        told.last = told.first < numbers.cursor ? numbers.cursor - 1 : told.first;
        groups_tell_member(self, member, &told);
    }
    bool is_active = group_member_is_active(hosted->group, share);
    if (share->standing.tell_role && (is_active || !group_member_is_chosen(hosted->group, share))) {
        told = (struct told){.type = is_active ? RAILGUN__GROUP_EVENT__TYPE__EVENT_ACTIVE
                                               : RAILGUN__GROUP_EVENT__TYPE__EVENT_STANDBY,
                             .epoch = epoch};
        member->knows_handover = false;
        groups_tell_member(self, member, &told);
    }
}

uint64_t groups_exclusive_turn(struct groups *self, struct hosted *hosted)
{
    struct group *group = hosted->group;
    const struct group_member *waits = NULL;
    struct group_member *share;
    if (must_wait(self, hosted)) {
        return hosted->choose_at_ms; /* no role is known yet */
    }
    if (group_choose_active(group)) {
        groups_propose_soon(self, hosted);
        self->flush_now = true;
    }
    while ((share = group_news_first(group)) != NULL && share != waits) {
        if (member_of(share)->owed_count == 0) {
            news_tell(self, hosted, member_of(share));
            group_told(group, share);
        } else {
            /* earlier events still wait for the member's link: send this one after them */
            waits = waits == NULL ? share : waits;
            group_news_later(group, share);
        }
    }
    return UINT64_MAX;
}

bool groups_put_back(struct groups *self, struct hosted *hosted, uint64_t number,
                     uint64_t *ret_released)
{
    MEMBER_EACH (hosted->group, share) {
        if (share->number == number) {
            *ret_released = ranges_total(share->held);
            bool is_done = group_put_back(hosted->group, share);
            groups_touched(self, hosted);
            return is_done;
        }
    }
    return false;
}

void groups_exclusive_applied(struct groups *self, struct hosted *hosted)
{
    struct group *group = hosted->group;
    if (!group_epoch_began(group)) {
        return;
    }
    const struct group_epoch *epoch = &group_replicated(group)->epoch;
    groups_note(self, hosted,
                &(struct event){.type = RAILGUN__EVENT__TYPE__EPOCH,
                                .epoch = epoch->epoch,
                                .consumer = buf_span(&epoch->owner)});
    groups_touched(self, hosted);
}

void groups_exclusive_check(struct groups *self, struct hosted *hosted)
{
    uint64_t faults = group_exclusive_faults(hosted->group);
    if (faults == 0) {
        return;
    }
    *self->count->check_errors += faults;
    if (hosted->check_errors == 0) {
        log_error("an exclusive group was delivered out of order",
                  "log_group=%" PRIu64 " group=%" PRIu64 " action=\"counted; please report it\"",
                  stream_log_group(self->stream), group_replicated(hosted->group)->id);
    }
    hosted->check_errors += faults;
}
