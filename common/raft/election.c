/* election: decides when to campaign and whom to vote for (paper 5.2, 5.4.1; dissertation 4.2.3 and
 * 9.6). Votes are counted by member, never by message. */
#include "common/raft/state.h"

#include <string.h>

#include "common/base/err.h"

/* Is a change of the members not committed yet, and was this replica allowed to lead before it?
 * Then it may have to lead until the change is committed (dissertation 4.2.2). */
static bool was_voter(const struct raft *self)
{
    struct raft_members members;
    memset(&members, 0, sizeof(members));
    if (self->members_index <= self->commit || self->members_index == 0) {
        return false;
    }
    (void) self->log->members_at(self->log_ud, self->members_index - 1, &members);
    const struct raft_member *own = raft_members_find(&members, self->id);
    return own != NULL && (own->set & (RAFT_VOTER | RAFT_OLD)) != 0 &&
           (own->set & RAFT_WITNESS) == 0 && (own->priority != 0 || self->only_hope);
}

bool raft_can_campaign(const struct raft *self)
{
    if (self->state == RAFT_STOPPED || self->suspect_last != 0 || self->peer_count == 0 ||
        self->snapshot_due) {
        return false;
    }
    if (!raft_self_votes(self)) {
        return was_voter(self);
    }
    const struct raft_peer *own = &self->peer[self->self];
    if ((own->set & RAFT_WITNESS) != 0) {
        return was_voter(self);
    }
    return own->priority != 0 || self->only_hope;
}

static uint64_t random_below(struct raft *self, uint64_t limit)
{
    return (raft_random(self) >> 32) * limit >> 32;
}

/* The timeout is random in [min, max), and longer for lower priorities. After a lost election, a
 * replica tries again without this extra delay, because replicas with higher priority may be unable
 * to lead. If the leader is gone, the next attempt is soon, but later after each attempt: perhaps
 * only this replica has lost the leader. */
static void deadline_set(struct raft *self, bool soon)
{
    uint64_t width = self->election_timeout_us_max - self->election_timeout_us_min;
    uint64_t wait = self->election_timeout_us_min + random_below(self, width);
    unsigned before = 0;
    bool lost = self->state == RAFT_CANDIDATE;
    for (unsigned i = 0; i < self->peer_count && self->self != RAFT_NO_PEER && !lost; i++) {
        before += (self->peer[i].set & RAFT_VOTER) != 0 &&
                  (self->peer[i].set & RAFT_WITNESS) == 0 &&
                  self->peer[i].priority > self->peer[self->self].priority;
    }
    if (soon) {
        uint64_t short_wait = self->now - self->contact + random_below(self, self->heartbeat_us);
        wait = short_wait < wait ? short_wait : wait;
    }
    self->election_deadline = self->now + wait + (before < 3 ? before : 3) * width;
}

void raft_set_timeouts(struct raft *self, const struct raft_config *config)
{
    if (!self->lease_reads) {
        self->election_timeout_us_min = config->election_timeout_us_min;
        self->election_timeout_us_max = config->election_timeout_us_max;
    }
}

void raft_election_deadline_reset(struct raft *self)
{
    deadline_set(self, self->leader_gone);
}

/* There is a candidate that may win, so give it the time of a usual election. */
static void wait_for_candidate(struct raft *self)
{
    if (self->leader_gone) {
        self->leader_gone = 0;
        self->contact = 0;
    }
    raft_election_deadline_reset(self);
}

void raft_disconnected(struct raft *self, raft_time now, uint32_t node)
{
    /* With lease reads, this replica has promised its leader to refuse votes. */
    if (self->lease_reads || self->state != RAFT_FOLLOWER || self->leader.node != node ||
        self->leader_gone) {
        return;
    }
    self->now = now > self->now ? now : self->now;
    self->leader_gone = 1;
    self->contact = self->now != 0 ? self->now : 1;
    self->state_dirty = self->state_dirty || self->quiesced;
    self->quiesced = 0;
    raft_election_deadline_reset(self);
    raft_touch(self);
}

bool raft_hears_leader(const struct raft *self)
{
    if (self->state == RAFT_LEADER || self->quiesced) {
        return true;
    }
    return !self->leader_gone && self->contact != 0 &&
           self->now < self->contact + self->election_timeout_us_min;
}

static bool is_alone(const struct raft *self)
{
    unsigned others = 0;
    for (unsigned i = 0; i < self->peer_count; i++) {
        others += i != self->self && (self->peer[i].set & (RAFT_VOTER | RAFT_OLD)) != 0;
    }
    return others == 0;
}

void raft_election_start(struct raft *self, enum raft_campaign kind)
{
    bool pre = kind == CAMPAIGN_ASK_FIRST && self->pre_vote && !is_alone(self);
    struct raft_id nobody = {0, 0};
    if (!raft_id_is_none(self->leader)) {
        raft_reads_fail(self);
    }
    self->leader = nobody;
    self->quiesced = 0;
    self->owed.ack_flags = 0;
    self->elections += !pre;
    self->transfer_vote = kind == CAMPAIGN_BY_TRANSFER;
    self->self_voted = 0;
    if (!pre) {
        self->term++;
        self->vote = self->id;
        self->hard_dirty = 1;
        self->verified = self->commit;
        self->suspect_goal = 0;
        if (!raft_is_installing(self)) {
            self->snapshot_index = 0;
        }
    }
    for (unsigned i = 0; i < self->peer_count; i++) {
        struct raft_peer *peer = &self->peer[i];
        peer->flags &= (uint16_t) ~(PEER_GRANTED | PEER_REFUSED | PEER_ASK);
        if (i == self->self) {
            peer->flags |= pre ? PEER_GRANTED : 0; /* a real vote counts only when it is durable */
        } else if ((peer->set & (RAFT_VOTER | RAFT_OLD)) != 0) {
            peer->flags |= PEER_ASK;
        }
    }
    deadline_set(self, pre && self->leader_gone); /* real votes must reach the disk first */
    raft_move(self, pre ? RAFT_PRE_CANDIDATE : RAFT_CANDIDATE);
}

void raft_election_tally(struct raft *self)
{
    if (self->state == RAFT_CANDIDATE && !self->self_voted && !self->hard_dirty &&
        self->wseq_durable >= self->wseq_hard) {
        self->self_voted = 1;
        if (self->self != RAFT_NO_PEER) {
            self->peer[self->self].flags |= PEER_GRANTED;
        }
    }
    if (self->state != RAFT_PRE_CANDIDATE && (self->state != RAFT_CANDIDATE || !self->self_voted)) {
        return;
    }
    enum raft_tally tally = raft_tally(self);
    if (tally == TALLY_LOST) {
        raft_become_follower(self, self->term, (struct raft_id){0, 0});
    } else if (tally == TALLY_WON) {
        if (self->state == RAFT_PRE_CANDIDATE) {
            raft_election_start(self, CAMPAIGN_NOW);
        } else {
            raft_become_leader(self);
        }
    }
}

/* Is the candidate's log at least as good as ours (paper 5.4.1)? Compare the terms first, then the
 * lengths. */
static bool log_is_fresh(const struct raft *self, const struct raft_message *message)
{
    return message->index_term > self->last_term ||
           (message->index_term == self->last_term && message->index >= self->last);
}

/* The leader is gone, and two replicas with equal logs ask for pre-votes at the same time. If each
 * agreed, the votes would be split. So the one with the lower number goes first, but not for ever:
 * perhaps only the other one reaches a majority. */
static bool goes_first(const struct raft *self, const struct raft_message *message)
{
    return self->state == RAFT_PRE_CANDIDATE && self->leader_gone &&
           self->now < self->contact + self->election_timeout_us_min &&
           self->id.node < message->from.node && message->index_term == self->last_term &&
           message->index == self->last;
}

int raft_recv_vote(struct raft *self, const struct raft_message *message)
{
    bool pre = message->type == RAFT_MESSAGE_PRE_VOTE;
    unsigned reply = pre ? RAFT_MESSAGE_PRE_VOTE_REPLY : RAFT_MESSAGE_VOTE_REPLY;
    if (self->state == RAFT_FOLLOWER && message->term > self->term &&
        raft_id_equal(message->from, self->leader)) {
        /* Our leader asks for votes, so it is no longer the leader, and our promises to it have
         * ended. A sleeping replica can notice this in no other way. */
        raft_become_follower(self, self->term, (struct raft_id){0, 0});
        self->contact = 0;
        raft_election_deadline_reset(self);
    }
    if (raft_hears_leader(self) && (message->flags & RAFT_FLAG_TRANSFER) == 0) {
        /* A candidate that cannot hear our leader must not disturb it (dissertation 4.2.3). Leases
         * depend on this, too. */
        if (self->state == RAFT_LEADER && raft_peer_find(self, message->from) != NULL) {
            raft_wake(self); /* this member is awake, so it must get heartbeats again */
        }
        if (raft_peer_find(self, message->from) != NULL) {
            raft_sleeper_asks(self);
        }
        if (pre || message->term < self->term) {
            raft_reply_put(self, message->from, self->term, reply, RAFT_FLAG_REJECT);
        }
        return 0;
    }
    if (message->term < self->term) {
        raft_reply_put(self, message->from, self->term, reply, RAFT_FLAG_REJECT);
        return 0;
    }
    if (message->term > self->term && !pre) {
        raft_become_follower(self, message->term, (struct raft_id){0, 0});
    }
    bool free_to_vote = raft_id_equal(self->vote, message->from) ||
                        (raft_id_is_none(self->vote) && raft_id_is_none(self->leader)) ||
                        (pre && message->term > self->term);
    bool granted = free_to_vote && log_is_fresh(self, message) && self->suspect_last == 0 &&
                   self->state != RAFT_LEADER && !(pre && goes_first(self, message));
    if (!log_is_fresh(self, message) && raft_peer_find(self, message->from) != NULL) {
        self->only_hope = 1; /* perhaps no other replica has our entries */
    }
    if (pre) {
        if (granted && self->leader_gone && self->state != RAFT_CANDIDATE) {
            raft_become_follower(self, self->term, (struct raft_id){0, 0});
            wait_for_candidate(self);
        }
        raft_reply_put(self, message->from, granted ? message->term : self->term, reply,
                       granted ? 0 : RAFT_FLAG_REJECT);
        return 0;
    }
    if (granted) {
        if (!raft_id_equal(self->vote, message->from)) {
            self->vote = message->from;
            self->hard_dirty = 1;
        }
        wait_for_candidate(self);
    }
    raft_reply_put(self, message->from, self->term, reply, granted ? 0 : RAFT_FLAG_REJECT);
    return 0;
}

int raft_recv_vote_reply(struct raft *self, const struct raft_message *message)
{
    bool pre = message->type == RAFT_MESSAGE_PRE_VOTE_REPLY;
    bool rejected = (message->flags & RAFT_FLAG_REJECT) != 0;
    if (message->term > self->term && (!pre || rejected)) {
        /* A replica with a higher term refused its vote. If we did not adopt that term, we could
         * never be elected (etcd#8243). */
        raft_become_follower(self, message->term, (struct raft_id){0, 0});
        return 0;
    }
    bool ours =
        pre ? self->state == RAFT_PRE_CANDIDATE && (rejected || message->term == self->term + 1)
            : self->state == RAFT_CANDIDATE && message->term == self->term;
    struct raft_peer *peer = raft_peer_find(self, message->from);
    if (!ours || peer == NULL) {
        return 0;
    }
    if ((peer->flags & (PEER_GRANTED | PEER_REFUSED)) == 0) {
        peer->flags |= rejected ? PEER_REFUSED : PEER_GRANTED;
    }
    if (rejected && self->leader_gone) {
        raft_election_deadline_reset(self); /* the votes may be split, so try again soon */
    }
    raft_election_tally(self);
    return 0;
}

int raft_campaign(struct raft *self)
{
    if (self->state == RAFT_STOPPED) {
        return ERR_POISONED;
    }
    /* With lease reads, this replica has promised its leader not to campaign while it hears the
     * leader. */
    if (self->state == RAFT_LEADER || !raft_can_campaign(self) ||
        (self->lease_reads && raft_hears_leader(self))) {
        return ERR_AGAIN;
    }
    raft_election_start(self, CAMPAIGN_ASK_FIRST);
    raft_election_tally(self);
    return 0;
}
