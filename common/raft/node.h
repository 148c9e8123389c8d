/* node: sessions between pairs of nodes. All groups with replicas on both nodes share one session.
 * One heartbeat ("beat") per pair and interval shows that the other node is alive, hears us, and
 * has not restarted. Sleeping groups rely on it (raft.h: QUIESCE), so that an idle group needs no
 * messages and no timer.
 *
 * Pure, like the core: no clock, I/O or allocation. Use one object for each thread that runs
 * groups, and send the beats from that thread. Otherwise a healthy thread hides a stuck one.
 *
 *     raft_node_recv(node, now, &beat);  // or raft_node_advance(node, now) at its deadline
 *     while (raft_node_drain(node, &output)) {
 *         SEND: raft_beat_encode and send, on the connection for control messages
 *         UP, LOST: raft_session(raft, now, output.node, up)
 *                   for each replica here whose group has that node
 *     }
 *     before raft_read of a sleeping leader, for each other node n:
 *         raft_session_contact(raft, n, raft_node_contact(node, n))
 *
 * Losing a session too early does no harm: a sleeping group then waits one election timeout. But if
 * one side loses it, the other must lose it, too. Otherwise a follower could be awake for a moment,
 * and its leader would still rely on its sleep. */
#ifndef COMMON_RAFT_NODE_H
#define COMMON_RAFT_NODE_H

#include "common/raft/members.h"

struct raft_beat {
    uint32_t from;
    uint32_t to;
    /* number of the sender's process, not 0. A later process needs a higher number: if another node
     * still knows a higher one, the sender raises its own */
    uint64_t epoch;
    uint64_t echo_epoch; /* the receiver's epoch, as last received; 0: not received yet */
    /* how often the sender lost this session; if this changes, the receiver ends it, too */
    uint32_t losses;
    uint32_t echo_losses; /* the receiver's number of losses, as last received */
    raft_time sent;       /* the sender's clock */
    raft_time echo;       /* the receiver's newest `sent` in its epoch echo_epoch; 0: none */
};

enum { RAFT_BEAT_BYTES = 56, RAFT_BEAT_VERSION = 1 };

/* Write exactly RAFT_BEAT_BYTES. */
void raft_beat_encode(const struct raft_beat *self, uint8_t *at);
/* Decode bytes from outside. Returns ERR_INCOMPLETE, or ERR_BAD_FORMAT: wrong version or checksum,
 * node or epoch 0, or sender and receiver are the same. */
int raft_beat_decode(const uint8_t *data, size_t size, struct raft_beat *ret_beat);

struct raft_node_config {
    uint32_t node;
    uint64_t epoch;
    uint32_t beat_us; /* time between two beats, usually 50 ms */
    /* a session is lost if no beat arrives for this time, or if ours get no answer for twice this
     * time; usually 150 ms, at least 2 beats */
    uint32_t timeout_us;
    uint16_t peers_max;
};

struct raft_node;

size_t raft_node_size(const struct raft_node_config *config);
/* Returns 0; ERR_BAD_CONFIG; ERR_USAGE: `size` is too small. `memory` must be aligned to 8. */
int raft_node_init(void *memory, size_t size, const struct raft_node_config *config, raft_time now,
                   struct raft_node **ret_node);

/* Keep a session with this node. Returns 0; ERR_ALREADY; ERR_OUT_OF_RANGE if there are peers_max
 * sessions; or ERR_BAD_CONFIG for node 0 or this node. */
int raft_node_add(struct raft_node *self, uint32_t node);
/* End the session with this node, without a LOST output. May return ERR_NOT_FOUND. */
int raft_node_remove(struct raft_node *self, uint32_t node);

void raft_node_set_timeout(struct raft_node *self, uint32_t timeout_us);
void raft_node_advance(struct raft_node *self, raft_time now);
/* Handle a received beat. Read the clock for `now` after the beat has arrived. Beats from unknown
 * nodes, for other nodes, or older than the last one are ignored. */
void raft_node_recv(struct raft_node *self, raft_time now, const struct raft_beat *beat);
/* The connection to this node has closed. Ends the session at once instead of after timeout_us; the
 * next beats begin a new one. */
void raft_node_lost(struct raft_node *self, uint32_t node);

enum raft_node_output_type { RAFT_NODE_SEND, RAFT_NODE_UP, RAFT_NODE_LOST };

struct raft_node_output {
    enum raft_node_output_type type;
    uint32_t node;
    struct raft_beat beat; /* for RAFT_NODE_SEND */
};

bool raft_node_drain(struct raft_node *self, struct raft_node_output *ret_output);
/* Returns when to call raft_node_advance; UINT64_MAX: there are no sessions. */
raft_time raft_node_deadline(const struct raft_node *self);

bool raft_node_is_up(const struct raft_node *self, uint32_t node);
/* When we sent the newest beat that this node has answered in the current session; 0: none. */
raft_time raft_node_contact(const struct raft_node *self, uint32_t node);

#endif
