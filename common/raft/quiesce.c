/* quiesce: an idle group sends nothing and has no deadline. When its followers have all entries,
 * the leader asks them to sleep. Each follower then promises not to campaign or vote while the
 * session between its node and the leader's lasts (node.h). Any event wakes the leader, which then
 * sends heartbeats. */
#include "common/raft/state.h"

void raft_wake(struct raft *self)
{
    if (self->state != RAFT_LEADER) {
        return;
    }
    self->lead.activity = self->now;
    for (unsigned i = 0; i < self->peer_count; i++) {
        self->peer[i].flags &= (uint16_t) ~(PEER_ASLEEP | PEER_QUIESCE);
        self->peer[i].asked = 0;
    }
    if (self->quiesced) {
        self->quiesced = 0;
        self->state_dirty = 1;
        for (unsigned i = 0; i < self->peer_count; i++) {
            self->peer[i].flags |= i != self->self ? PEER_HEARTBEAT : 0;
        }
        self->lead.heartbeat_deadline = self->now + self->heartbeat_us;
        self->lead.quorum_deadline = self->now + self->election_timeout_us_max;
        raft_touch(self);
    }
}

static bool is_idle(const struct raft *self)
{
    if (self->quiesce_after_us == 0 || self->state != RAFT_LEADER || self->quiesced ||
        self->commit != self->last || self->durable != self->last || self->blank_due ||
        self->leaving || !raft_can_campaign(self) || self->read_count != 0 ||
        !raft_id_is_none(self->lead.transfer) || self->joint) {
        return false;
    }
    for (unsigned i = 0; i < self->peer_count; i++) {
        const struct raft_peer *peer = &self->peer[i];
        if (i != self->self && (peer->flags & PEER_DOWN) == 0 &&
            (peer->match != self->last || (peer->flags & PEER_DEPARTING) != 0)) {
            return false;
        }
    }
    return true;
}

/* Was the peer asked to sleep, and has not answered yet? Then send it no heartbeat: its answer
 * counts only if nothing was sent after the question. With heartbeats in between, no group could
 * sleep if answers take longer than the time between two heartbeats. */
bool raft_is_asked(const struct raft *self, const struct raft_peer *peer)
{
    return peer->asked && self->now < peer->sent + self->election_timeout_us_min;
}

void raft_quiesce_advance(struct raft *self)
{
    if (!is_idle(self) || self->now < self->lead.activity + self->quiesce_after_us) {
        return;
    }
    /* Ask all followers at the same time, even those that sleep already. If those got an ordinary
     * heartbeat instead, they would wake up, and some follower would always be awake. */
    for (unsigned i = 0; i < self->peer_count; i++) {
        struct raft_peer *peer = &self->peer[i];
        if (i != self->self && (peer->flags & PEER_DOWN) == 0 &&
            self->now >= self->lead.heartbeat_deadline && !raft_is_asked(self, peer)) {
            peer->flags |= PEER_QUIESCE;
        }
    }
}

int raft_recv_quiesce(struct raft *self, const struct raft_message *message)
{
    if (!raft_follow(self, message)) {
        return 0;
    }
    raft_ack_echo(self, message);
    self->owed.ack_flags |= ACK_QUIESCE;
    self->owed.ack_flags &= ~(uint32_t) ACK_AWAKE;
    bool equal = message->index == self->last && message->index_term == self->last_term &&
                 self->durable == self->last && message->commit == self->last;
    const struct raft_peer *leader = raft_peer_find(self, message->from);
    /* if the leader's node is down, nobody would wake us */
    bool down = leader != NULL && (leader->flags & PEER_DOWN) != 0;
    if (!equal || self->read_count != 0 || self->suspect_last != 0 || down) {
        self->owed.ack_flags |= ACK_AWAKE;
        return 0;
    }
    if (equal) {
        self->verified = self->last;
        if (self->commit < self->last) {
            raft_commit_to(self, self->last);
        }
    }
    self->quiesced = 1;
    self->state_dirty = 1;
    return 0;
}

/* A candidate wants our vote while we sleep. Our leader may still be alive and rely on our sleep,
 * so ask the leader to wake us. */
void raft_sleeper_asks(struct raft *self)
{
    if (self->state == RAFT_FOLLOWER && self->quiesced) {
        self->owed.ack_flags |= ACK_QUIESCE | ACK_AWAKE;
        self->send_dirty = 1;
    }
}

/* Handle a QUIESCE_REPLY on a replica that does not lead in the message's term. With an index, the
 * message is a question: a sleeping follower asks whether this replica still leads. Answer no. With
 * index 0, the message is the answer "no" to a question of this replica. Wake up. */
static void quiesce_is_over(struct raft *self, const struct raft_message *message)
{
    if ((message->flags & RAFT_FLAG_REJECT) == 0) {
        return;
    }
    if (message->index != 0) {
        raft_reply_put(self, message->from, self->term, RAFT_MESSAGE_QUIESCE_REPLY,
                       RAFT_FLAG_REJECT);
    } else if (message->term == self->term && self->quiesced &&
               message->from.node == self->leader.node &&
               message->from.incarnation >= self->leader.incarnation) {
        raft_become_follower(self, self->term, (struct raft_id){0, 0});
        raft_election_deadline_reset(self);
    }
}

/* Handle a message for an earlier replica of this node, whose disk was lost. A sleeping follower
 * may ask whether that replica still leads. Answer no, whatever our term is, because nobody else
 * can tell the follower that its leader will never return. */
void raft_recv_stray(struct raft *self, const struct raft_message *message)
{
    if (message->type == RAFT_MESSAGE_QUIESCE_REPLY && message->index != 0 &&
        message->to.node == self->id.node && message->to.incarnation < self->id.incarnation) {
        raft_reply_put(self, message->from, message->term, RAFT_MESSAGE_QUIESCE_REPLY,
                       RAFT_FLAG_REJECT);
    }
}

int raft_recv_quiesce_reply(struct raft *self, const struct raft_message *message)
{
    if (message->term > self->term) {
        raft_become_follower(self, message->term, (struct raft_id){0, 0});
        return 0;
    }
    struct raft_peer *peer = raft_peer_find(self, message->from);
    if (self->state != RAFT_LEADER || message->term < self->term) {
        quiesce_is_over(self, message);
        return 0;
    }
    if (peer == NULL || (int32_t) (message->seq - peer->seq) > 0) {
        return 0;
    }
    if ((message->flags & RAFT_FLAG_REJECT) != 0 && self->quiesced) {
        raft_wake(self);
    }
    raft_leader_heard(self, peer, message);
    if ((int32_t) (message->seq - peer->seq_acked) > 0) {
        peer->seq_acked = message->seq;
    }
    if ((message->flags & RAFT_FLAG_REJECT) != 0 || message->index != self->last ||
        (int32_t) (message->seq - peer->seq_data) < 0 || !is_idle(self) ||
        message->seq != peer->seq) {
        peer->flags &= (uint16_t) ~PEER_ASLEEP;
        /* we or the peer were woken in between, or the peer lacks entries */
        peer->flags |= PEER_HEARTBEAT;
        return 0;
    }
    if (peer->state == RAFT_PROBE) { /* the peer has all entries, so probing is over */
        raft_peer_probe(peer, self->last + 1);
        peer->state = RAFT_REPLICATE;
    }
    peer->flags |= PEER_ASLEEP;
    for (unsigned i = 0; i < self->peer_count; i++) {
        if (i != self->self && (self->peer[i].flags & (PEER_ASLEEP | PEER_DOWN)) == 0) {
            return 0;
        }
    }
    if (raft_quorum_contact(self) + self->election_timeout_us_max > self->now ||
        raft_quorum_contact(self) == RAFT_NEVER) {
        self->quiesced = 1;
        self->state_dirty = 1;
    }
    return 0;
}

void raft_session(struct raft *self, raft_time now, uint32_t node, bool up)
{
    self->now = now > self->now ? now : self->now;
    raft_touch(self);
    for (unsigned i = 0; i < self->peer_count; i++) {
        struct raft_peer *peer = &self->peer[i];
        if (peer->id.node != node) {
            continue;
        }
        peer->flags = (uint16_t) (up ? peer->flags & ~PEER_DOWN : peer->flags | PEER_DOWN);
        peer->flags &= (uint16_t) ~(PEER_ASLEEP | PEER_MAY_SLEEP);
        peer->asked = 0;
        if (self->state == RAFT_LEADER) {
            /* If the session has begun, the peer may lack entries. If the session was lost, the
             * remaining sleepers may not be a majority. */
            if (up || !self->quiesced || !raft_quorum_sleeps(self)) {
                raft_wake(self);
            }
            if (!up && peer->state == RAFT_REPLICATE) {
                raft_peer_probe(peer, peer->match + 1);
            }
        }
    }
    if (up && self->leader.node == node) {
        raft_sleeper_asks(self); /* the node may have a new process: ask whether it still leads */
    }
    if (!up && self->state == RAFT_FOLLOWER && self->quiesced && self->leader.node == node) {
        self->quiesced = 0;
        self->state_dirty = 1;
        /* The last beat of our node may have extended the leader's lease until now. So refuse votes
         * as if the leader had just sent us a message. */
        self->contact = self->now != 0 ? self->now : 1;
        raft_election_deadline_reset(self);
    }
}

void raft_session_contact(struct raft *self, uint32_t node, raft_time sent)
{
    for (unsigned i = 0; i < self->peer_count && self->quiesced && self->state == RAFT_LEADER;
         i++) {
        struct raft_peer *peer = &self->peer[i];
        if (peer->id.node == node && (peer->flags & PEER_ASLEEP) != 0 && sent > peer->contact) {
            peer->contact = sent;
        }
    }
}

void raft_unreachable(struct raft *self, uint32_t node)
{
    for (unsigned i = 0; i < self->peer_count && self->state == RAFT_LEADER; i++) {
        struct raft_peer *peer = &self->peer[i];
        if (peer->id.node == node && peer->state == RAFT_REPLICATE) {
            raft_peer_probe(peer, peer->match + 1);
        } else if (peer->id.node == node) {
            peer->flags &= (uint16_t) ~PEER_WAIT;
        }
    }
    raft_touch(self);
}
