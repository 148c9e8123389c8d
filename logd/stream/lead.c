/* lead: what a replica begins when it leads, and ends when it does not. Must remember each proposed
 * entry until it is applied or cut, because it may still be committed. */
#include "logd/stream/lead.h"

#include "logd/ids/origins.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"

bool stream_leads(const struct stream *self)
{
    return !self->follows;
}

bool stream_was_handed_over(const struct stream *self)
{
    return self->replica != NULL && replica_was_handed_over(self->replica);
}

bool stream_reports(const struct stream *self)
{
    return self->replica != NULL && (stream_leads(self) || replica_applies_own(self->replica));
}

int stream_leave_error(const struct stream *self)
{
    bool has_others = self->replica != NULL && replica_is_member(self->replica);
    return has_others ? ERR_NOT_LEADER : ERR_GOING_AWAY;
}

bool stream_waits_alone(const struct stream *self, int error)
{
    return error == ERR_OVERLOADED ||
           (error == ERR_AGAIN &&
            (replica_is_transferring(self->replica) || !replica_leads(self->replica)));
}

void stream_lead(struct stream *self, uint64_t term)
{
    INVARIANT(list_is_empty(&self->publishes)); /* all publishes were applied or refused */
    self->follows = false;
    self->term = term;
    self->ends_since_ms = 0;
    self->stays_until_ms = 0;
    self->leads_since_ms = loop_now_ms(self->logd->loop);
    stream_mark_must_leave(self, false);
    self->next_proposed = self->next_offset;
    self->state_proposed = 0;
    self->trim_index = 0;
    if (self->copy->index != 0) {
        copy_to_change(self)->index = 0;
    }
    if (self->spec.table) {
        logd_mark_dirty(self->logd, self); /* its turn begins the scan */
    }
    if (self->origins != NULL) {
        origins_lead(self->origins);
    }
    stream_lead_clock(self);
    stream_lead_config(self);
    retention_lead(self);
    if (self->groups != NULL) {
        self->logd->listeners->groups_lead(self->groups);
    }
}

void stream_follow(struct stream *self)
{
    if (self->follows) {
        return;
    }
    self->follows = true;
    STREAM_TELL(self->logd, follow, self);
    self->logd->listeners->append_follow(self);
    producer_txns_refuse(self, ERR_NOT_LEADER);
    removal_follow(self);
    MEM_FREE(self->fetches);
    self->ids_begun_level = 0;
    stream_follow_clock(self);
    stream_follow_config(self);
    if (self->groups != NULL) {
        self->logd->listeners->groups_follow(self->groups);
    }
}

void stream_cut(struct stream *self, uint64_t from)
{
    self->logd->listeners->append_cut(self, from);
    STREAM_TELL(self->logd, cut, self, from);
    waits_refuse(&self->waits, self->logd, from, ERR_NOT_LEADER);
    waits_refuse(&self->restores, self->logd, from, ERR_NOT_LEADER);
    if (self->groups != NULL) {
        self->logd->listeners->groups_cut(self->groups, from);
    }
}
