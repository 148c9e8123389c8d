/* sessions: this process has a session with the node of every other member. Sessions let idle
 * members sleep: a sleeping member has no timer and sends nothing until there is work, or until a
 * session ends. Owns the sessions (common/raft/node.h). Must tell each member which nodes have no
 * session, because nobody else would wake it when its leader dies. */
#include "common/replica/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/cluster.h"

enum { TIMEOUT_HEARTBEATS = 4 };

/* Send the heartbeats that the sessions ask for, and tell all members when a session begins or
 * ends. */
static void obey(struct replica_set *self)
{
    struct raft_node_output output;
    while (raft_node_drain(self->sessions, &output)) {
        if (output.type == RAFT_NODE_SEND) {
            uint8_t beat[RAFT_BEAT_BYTES];
            raft_beat_encode(&output.beat, beat);
            self->handlers.send(self->handlers.set_ud, output.node, span_make(beat, sizeof(beat)));
            continue;
        }
        HASH64_EACH (const struct replica, replica, self->groups) {
            if (replica->core != NULL && replica->core->raft != NULL) {
                raft_session(replica->core->raft, self->now, output.node,
                             output.type == RAFT_NODE_UP);
                core_touch(replica->core);
            }
        }
    }
}

void sessions_begin(const struct core *core)
{
    struct replica_set *set = core->replica->set;
    if (set->epoch != 0 && set->sessions == NULL) {
        /* Send half as many heartbeats as a leader does, because idle nodes send them all the time.
         * They need not be frequent, because replica_set_lost reports a lost connection at once. */
        struct raft_node_config config = {.node = core->id.node,
                                          .epoch = set->epoch,
                                          .beat_us = 2 * set->config.heartbeat_us,
                                          .timeout_us =
                                              TIMEOUT_HEARTBEATS * set->config.heartbeat_us,
                                          .peers_max = CLUSTER_NODES_MAX};
        size_t size = raft_node_size(&config);
        int error = raft_node_init(mem_new(size), size, &config, set->now, &set->sessions);
        INVARIANT(error == 0); /* raft_config_check has accepted these times */
        set->stretch = 1;
    }
}

static bool has_member_on(const struct replica_set *set, uint32_t node)
{
    struct raft_members members;
    HASH64_EACH (const struct replica, replica, set->groups) {
        (void) replica_members(replica, &members); /* whether they are committed does not matter */
        for (unsigned i = 0; i < members.count; i++) {
            if (members.member[i].id.node == node) {
                return true;
            }
        }
    }
    return false;
}

/* If the table is full, the oldest node that is down and has no member any more makes room. */
static void add_session(struct replica_set *set, uint32_t node)
{
    for (uint32_t old = 1; raft_node_add(set->sessions, node) == ERR_OUT_OF_RANGE && old < node;
         old++) {
        if (!raft_node_is_up(set->sessions, old) && !has_member_on(set, old)) {
            (void) raft_node_remove(set->sessions, old); /* fails if it was removed before */
        }
    }
}

void sessions_meet(const struct core *core)
{
    struct replica_set *set = core->replica->set;
    struct raft_members members;
    if (set->epoch == 0) {
        return;
    }
    raft_members_read(core->raft, &members);
    for (unsigned i = 0; i < members.count; i++) {
        uint32_t node = members.member[i].id.node;
        if (node != core->id.node) {
            add_session(set, node);
            if (!raft_node_is_up(set->sessions, node)) {
                raft_session(core->raft, set->now, node, false);
            }
        }
    }
}

static void stretch_timeouts(struct replica_set *self)
{
    struct raft_config *config = &self->config;
    uint32_t factor = patience_factor(&self->patience, self->now);
    if (factor == self->stretch) {
        return;
    }
    config->election_timeout_us_min = config->election_timeout_us_min / self->stretch * factor;
    config->election_timeout_us_max = config->election_timeout_us_max / self->stretch * factor;
    self->stretch = factor;
    raft_node_set_timeout(self->sessions, TIMEOUT_HEARTBEATS * config->heartbeat_us * factor);
    HASH64_EACH (const struct replica, replica, self->groups) {
        if (replica->core != NULL && replica->core->raft != NULL) {
            raft_set_timeouts(replica->core->raft, config);
        }
    }
}

void sessions_advance(struct replica_set *self)
{
    if (self->sessions != NULL && self->now >= raft_node_deadline(self->sessions)) {
        stretch_timeouts(self);
        raft_node_advance(self->sessions, self->now);
        obey(self);
    }
}

int sessions_receive(struct replica_set *self, struct span message)
{
    struct raft_beat beat;
    int error = raft_beat_decode(message.data, message.size, &beat);
    if (error == 0 && self->sessions != NULL) {
        /* Begin a session with the sender, if there is none: perhaps a new replica here knows no
         * members yet, and its leader sleeps until there is a session. An error only means that the
         * session exists. */
        (void) raft_node_add(self->sessions, beat.from);
        if (beat.echo_epoch >= self->epoch) { /* late: the session has almost timed out */
            patience_note(&self->patience, self->now, &beat,
                          (uint64_t) self->config.heartbeat_us * TIMEOUT_HEARTBEATS * 7 / 8);
        }
        raft_node_recv(self->sessions, self->now, &beat);
        obey(self);
    }
    return error;
}

void replica_set_lost(struct replica_set *self, raft_time now, uint32_t node)
{
    self->now = now > self->now ? now : self->now;
    if (self->sessions != NULL) {
        raft_node_lost(self->sessions, node);
        obey(self);
    }
    HASH64_EACH (const struct replica, replica, self->groups) {
        if (replica->core != NULL && replica->core->raft != NULL) {
            raft_disconnected(replica->core->raft, self->now, node);
            core_touch(replica->core);
        }
    }
}
