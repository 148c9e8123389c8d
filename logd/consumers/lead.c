/* consumers_lead: the groups of a replica that begins to lead, or does not lead any more. Their
 * replicated state stays; everything else belongs to the leader: members, and what was not
 * proposed yet. The next leader makes the members again (away.h). */

#include "logd/consumers/body.h"

/* After this time, frontd has passed a message on to its client, or has given it back. */
enum { PASSED_ON_MS = 250 };
enum { FINISH_MS = 500 };

/* Drop the groups that were deleted in the catalogue while another replica led. */
static void drop_deleted(struct groups *self)
{
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        uint64_t group_id = group_replicated(hosted->group)->id;
        if (groups_is_dropped(self, group_id)) {
            groups_drop(self, group_id);
        }
    }
}

void groups_lead(struct groups *self)
{
    self->acks_proposed = self->acks_applied;
    self->leads_since_ms = groups_now_ms(self);
    finished_reset(self);
    self->starts_at_ms = 0;
    self->given_up = (struct groups_given_up){0};
    drop_deleted(self);
    groups_resume(self);
    groups_freeze_take_over(self);
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

void groups_keep_deadlines(struct groups *self)
{
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        groups_tick(self, hosted);
        group_keep_deadlines(hosted->group, PASSED_ON_MS);
        hosted->freeze.kept_ms = groups_now_ms(self);
        groups_propose_soon(self, hosted);
    }
    queue_rest(self);
}

/* Members with a Holder keep their messages. A short wait lets most of them finish instead, so that
 * few reports are on their way when the leader changes. */
static bool must_wait_for(const struct groups *self, const struct hosted *hosted)
{
    bool has_waited = groups_now_ms(self) >= self->settles_since_ms + FINISH_MS;
    MEMBER_EACH (hosted->group, share) {
        if (ranges_total(share->held) != 0 && (!has_waited || member_of(share)->away.noted == 0)) {
            return true;
        }
        /* A member that does not know its new epoch cannot claim it at the next leader. */
        if (group_member_is_chosen(hosted->group, share) && member_of(share)->link != NULL &&
            (!group_member_is_active(hosted->group, share) || share->standing.tell_role)) {
            return true;
        }
    }
    return false;
}

bool groups_settle(struct groups *self)
{
    groups_keep_deadlines(self);
    (void) aways_turn(self, UINT64_MAX); /* the next flush sets the timer */
    self->settles_since_ms = self->is_settling ? self->settles_since_ms : groups_now_ms(self);
    /* Do not wait until all dead letters are moved. The next leader moves the rest, and none
     * twice. */
    bool is_settled = list_is_empty(&self->changed);
    if (!self->is_settling || !is_settled) {
        self->is_settling = true;
        logd_mark_dirty(stream_logd(self->stream), self->stream); /* propose what is left */
    }
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        groups_exclusive_announce(hosted);
        is_settled = is_settled && !must_wait_for(self, hosted);
    }
    return is_settled && self->txns.listeners->are_settled(self);
}

void groups_unsettle(struct groups *self)
{
    if (self->is_settling) {
        self->is_settling = false;
        self->deliver_more = true;
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

void groups_follow(struct groups *self)
{
    memory_groups_follow(self);
    self->txns.listeners->end(self);
    self->txns.listeners->follow(self->stream);
    groups_detach_all(self, ERR_NOT_LEADER);
    groups_sync_refuse(self, UINT64_MAX, ERR_NOT_LEADER);
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        struct dead_progress *progress = &hosted->progress;
        group_follow(hosted->group);
        list_remove(&hosted->changed);
        hosted->configs = 0;
        hosted->left_out = (struct range){0};
        hosted->ahead = (struct ahead){0};
        hosted->freeze = (struct hosted_freeze){0};
        hosted->still_since_ms = 0;
        hosted->kafka_members = 0; /* the gateways tell only the leader of changes */
        progress->error = 0;
        progress->move = NULL;
        progress->noted = 0;
        retry_reset(&progress->retry);
    }
    inactive_follow(self);
    if (self->queue != NULL) {
        queue_follow(self);
    }
    news_drop_parcels(&self->news, UINT64_MAX);
    ranges_destroy(&self->drops_wanted);
    finished_reset(self); /* a transaction may not be committed */
    self->aways.is_restored = false;
    self->flush_at_ms = 0;
    self->flush_now = false;
    self->freeze = (struct groups_freeze){0};
    self->is_settling = false;
}

void groups_cut(struct groups *self, uint64_t from)
{
    groups_sync_refuse(self, from, ERR_NOT_LEADER);
}
