/* check: the invariants and the hash of a replica. Only reads. */
#include "examples/raft/check.h"

#include "common/base/hash.h"
#include "common/raft/state.h"

uint64_t raft_hash(const struct raft *self)
{
    size_t size = sizeof(struct raft) + self->members_max * sizeof(struct raft_peer) +
                  self->reads_max * sizeof(struct raft_waiting);
    size_t from = offsetof(struct raft, group);
    return hash_bytes(span_make((const uint8_t *) self + from, size - from), 0);
}

static const char *check_leader(const struct raft *self)
{
    if (!raft_id_equal(self->leader, self->id)) {
        return "a leader follows itself";
    }
    if (self->suspect_last != 0) {
        return "a suspect replica does not lead";
    }
    if (!self->blank_due && self->last_term != self->term) {
        return "a leader's last entry has its term";
    }
    for (unsigned i = 0; i < self->peer_count; i++) {
        const struct raft_peer *peer = &self->peer[i];
        if (peer->match > self->last) {
            return "match <= last";
        }
        if (i == self->self) {
            if (peer->match > self->durable) {
                return "a leader counts only entries that are durable on its disk";
            }
            continue;
        }
        if (peer->match >= peer->next) {
            return "match < next";
        }
        if (peer->state != RAFT_SNAPSHOT && peer->next > self->last + 1) {
            return "next <= last + 1";
        }
        if (peer->pos - peer->pos_acked > INT32_MAX || peer->seq - peer->seq_acked > INT32_MAX) {
            return "an answer must belong to a message that was sent";
        }
    }
    return NULL;
}

const char *raft_check(const struct raft *self)
{
    const struct {
        bool holds;
        const char *fact;
    } facts[] = {
        {self->compacted <= self->last, "compacted <= last"},
        {self->commit <= self->last, "commit <= last"},
        {self->compacted <= self->commit, "compacted <= commit"},
        {self->durable <= self->last, "durable <= last"},
        {self->written <= self->last, "written <= last"},
        {self->durable <= self->written, "durable <= written"},
        {self->verified <= self->last, "verified <= last"},
        {self->applied <= self->commit_out, "applied <= commit_out"},
        {self->commit_out <= self->commit || self->suspect_last != 0, "commit_out <= commit"},
        {self->last_term <= self->term, "last_term <= term"},
        {self->members_index <= self->last, "members_index <= last"},
        {self->wseq_durable <= self->wseq && self->wseq_hard <= self->wseq, "wseq"},
        {self->slot_count <= RAFT_SLOTS, "slots"},
        {self->peer_count <= self->members_max, "peers"},
        {self->read_count <= self->reads_max, "reads"},
        {self->state == RAFT_FOLLOWER || self->state == RAFT_STOPPED || self->suspect_last == 0,
         "a suspect replica does not campaign"},
        {(self->state != RAFT_CANDIDATE && self->state != RAFT_LEADER) ||
             raft_id_equal(self->vote, self->id),
         "a candidate votes for itself"},
        {!self->quiesced || self->state == RAFT_LEADER || self->state == RAFT_FOLLOWER,
         "a candidate does not sleep"},
        {self->state != RAFT_FOLLOWER || !raft_id_equal(self->leader, self->id),
         "nobody follows itself"},
        {self->members_committed == (self->members_index <= self->commit), "members_committed"},
    };
    for (size_t i = 0; i < sizeof(facts) / sizeof(facts[0]); i++) {
        if (!facts[i].holds) {
            return facts[i].fact;
        }
    }
    return self->state == RAFT_LEADER ? check_leader(self) : NULL;
}
