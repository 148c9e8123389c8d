/* groups_idle: two regular checks. A consumer that has credit but gets nothing, although there are
 * messages, is attached again. A group without members for inactive_ttl is deleted: logd asks the
 * catalogue, accepts no members meanwhile, and repeats the request until there is an answer. The
 * group ends when the catalogue reports its deletion. */

#include "common/gateways/gateway_state.h"
#include "logd/consumers/body.h"

/* --- consumers that get nothing --- */

static void timer_by(struct hosted *hosted, uint64_t at_ms)
{
    hosted->item.at_ms = at_ms < hosted->item.at_ms ? at_ms : hosted->item.at_ms;
}

bool groups_watch_turn(struct groups *self, struct hosted *hosted, bool has_delivered, uint64_t end)
{
    uint64_t now_ms = groups_now_ms(self);
    if (has_delivered) {
        hosted->still_since_ms = 0;
        return false;
    }
    if (hosted->still_since_ms == 0) {
        if (!group_is_standing_still(hosted->group, end)) {
            return false;
        }
        hosted->still_since_ms = now_ms;
    }
    uint64_t at_ms = hosted->still_since_ms + GROUPS_STILL_MS;
    if (now_ms < at_ms) {
        timer_by(hosted, at_ms);
        return false;
    }
    hosted->still_since_ms = 0;
    if (!group_is_standing_still(hosted->group, end)) {
        return false;
    }
    MEMBER_EACH (hosted->group, share) {
        struct member *member = member_of(share);
        member->is_revived = groups_tell_owed(self, member);
        group_block(hosted->group, share, !member->is_revived);
    }
    timer_by(hosted, now_ms + GROUPS_STILL_MS);
    return true;
}

void groups_watch_helped(struct groups *self, struct hosted *hosted, struct member *member)
{
    member->is_revived = false;
    hosted->reattached++;
    (*self->count->reattached)++;
    groups_note(self, hosted,
                &(struct event){.type = RAILGUN__EVENT__TYPE__REATTACHED,
                                .consumer = span_of(member->name)});
    log_warn("a consumer with credit got nothing and was attached again",
             "log_group=%" PRIu64 " group=%" PRIu64
             " consumer=%s action=\"counted; please report it\"",
             stream_log_group(self->stream), group_replicated(hosted->group)->id, member->name);
}

/* --- unused groups --- */

static bool may_expire(const struct hosted *hosted)
{
    return !hosted->is_in_memory && group_member_count(hosted->group) == 0 &&
           group_replicated(hosted->group)->limits.inactive_ttl_ms != 0 &&
           groups_why_closed(hosted->groups, hosted, span_of("")) == NULL;
}

/* In some groups, a client may work on a message, or wait for its next attempt, without being a
 * member. Such messages are delayed, and the group is in use until the last of them is due. */
static uint64_t in_use_for_ms(const struct groups *self, const struct hosted *hosted)
{
    struct span spec = buf_span(&group_replicated(hosted->group)->spec);
    if (!gateway_state_of(GATEWAY_GROUP, spec).kept_while_delayed) {
        return 0;
    }
    uint64_t due_ms = group_last_due_ms(hosted->group);
    uint64_t clock_ms = stream_wait_ms(self->stream);
    return due_ms > clock_ms ? due_ms - clock_ms : 0;
}

void groups_idle(struct groups *self, struct hosted *hosted)
{
    hosted->idle_since_ms = groups_now_ms(self);
    if (may_expire(hosted)) {
        hosted->idle_since_ms += in_use_for_ms(self, hosted);
        uint64_t at_ms =
            hosted->idle_since_ms + group_replicated(hosted->group)->limits.inactive_ttl_ms;
        self->expiry_at_ms = at_ms < self->expiry_at_ms ? at_ms : self->expiry_at_ms;
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

void groups_keep_for_return(struct groups *self)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        hosted->kept_until_ms = groups_now_ms(self) + GROUPS_RETURN_MS;
    }
}

void groups_usable_again(struct groups *self)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        groups_idle(self, hosted);
    }
    groups_keep_for_return(self);
    aways_prolong(self);
}

/* Uses the loop's time, not the `now_ms` of groups_flush. That is UINT64_MAX before a shutdown, and
 * would make all groups expire. */
uint64_t groups_expiry_turn(struct groups *self)
{
    uint64_t now_ms = groups_now_ms(self);
    if (now_ms < self->expiry_at_ms) {
        return self->expiry_at_ms;
    }
    self->expiry_at_ms = UINT64_MAX;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        if (!may_expire(hosted) && !hosted->is_expiring) {
            continue;
        }
        uint64_t at_ms = hosted->idle_since_ms + state->limits.inactive_ttl_ms;
        at_ms = at_ms > hosted->kept_until_ms ? at_ms : hosted->kept_until_ms;
        bool is_due =
            at_ms <= now_ms && hosted->configs == 0 && !groups_is_opening(self, state->id);
        if (hosted->is_expiring || is_due) {
            /* While raftd cannot be asked, consumers may still join. */
            bool is_asked =
                logd_expire_group(stream_logd(self->stream), self->stream, state->id, state->name);
            hosted->is_expiring = hosted->is_expiring || is_asked;
        }
        at_ms = at_ms > now_ms ? at_ms : now_ms + GROUPS_EXPIRY_AGAIN_MS;
        self->expiry_at_ms = at_ms < self->expiry_at_ms ? at_ms : self->expiry_at_ms;
    }
    return self->expiry_at_ms;
}

void groups_expire_again(struct groups *self)
{
    uint64_t at_ms = groups_now_ms(self) + GROUPS_EXPIRY_AGAIN_MS;
    self->expiry_at_ms = at_ms < self->expiry_at_ms ? at_ms : self->expiry_at_ms;
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

void groups_expiry_refused(struct groups *self, uint64_t group_id)
{
    struct hosted *hosted = groups_find(self, group_id);
    if (hosted != NULL && hosted->is_expiring) {
        hosted->is_expiring = false;
        groups_idle(self, hosted);
    }
}
