/* status: the state of a replica for operators, metrics and tests. Only reads. */
#include "common/raft/state.h"

#include <string.h>

void raft_status_read(const struct raft *self, struct raft_status *ret_status)
{
    bool leads = self->state == RAFT_LEADER;
    memset(ret_status, 0, sizeof(*ret_status));
    ret_status->id = self->id;
    ret_status->state = (enum raft_state) self->state;
    ret_status->term = self->term;
    ret_status->vote = self->vote;
    ret_status->leader = self->leader;
    if (leads) {
        ret_status->transfer = self->lead.transfer;
    }
    ret_status->compacted = self->compacted;
    ret_status->last = self->last;
    ret_status->last_term = self->last_term;
    ret_status->commit = self->commit;
    ret_status->durable = self->durable;
    ret_status->applied = self->applied;
    ret_status->wseq = self->wseq;
    ret_status->wseq_durable = self->wseq_durable;
    ret_status->members_index = self->members_index;
    ret_status->joint = self->joint;
    ret_status->voter = raft_self_votes(self);
    ret_status->quiesced = self->quiesced;
    ret_status->suspect = self->suspect_last != 0;
    ret_status->leased = raft_lease_holds(self);
    ret_status->uncommitted_bytes = leads ? self->lead.proposed - self->lead.uncommitted_base : 0;
    ret_status->reads = self->read_count;
    ret_status->elections = self->elections;
    ret_status->step_downs = self->step_downs;
    ret_status->rejections = self->rejections;
    ret_status->retries = self->retries;
    ret_status->snapshots = self->snapshots;
}

bool raft_progress_read(const struct raft *self, unsigned i, struct raft_progress *ret_progress)
{
    if (i >= self->peer_count) {
        return false;
    }
    const struct raft_peer *peer = &self->peer[i];
    memset(ret_progress, 0, sizeof(*ret_progress));
    ret_progress->member.id = peer->id;
    ret_progress->member.set = peer->set;
    ret_progress->member.priority = peer->priority;
    ret_progress->state = (enum raft_progress_state) peer->state;
    ret_progress->match = peer->match;
    ret_progress->next = peer->next;
    ret_progress->inflight_bytes = peer->pos - peer->pos_acked;
    ret_progress->inflight_messages = peer->seq - peer->seq_acked;
    ret_progress->contact = peer->contact;
    ret_progress->snapshot_offset = peer->offset;
    ret_progress->departing = (peer->flags & PEER_DEPARTING) != 0;
    ret_progress->asleep = (peer->flags & PEER_ASLEEP) != 0;
    return true;
}

enum raft_state raft_state_of(const struct raft *self)
{
    return (enum raft_state) self->state;
}

raft_term raft_term_of(const struct raft *self)
{
    return self->term;
}

struct raft_id raft_leader(const struct raft *self)
{
    return self->leader;
}

const char *raft_state_name(enum raft_state state)
{
    static const char *const names[RAFT_STATE_COUNT] = {"FOLLOWER", "PRE_CANDIDATE", "CANDIDATE",
                                                        "LEADER", "STOPPED"};
    return (unsigned) state < RAFT_STATE_COUNT ? names[state] : "UNKNOWN";
}
