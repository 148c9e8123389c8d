/* to_leader: the raftd that leads the catalogue, as seen from this node, and the requests that are
 * passed on to it. A request with a deadline is forwarded once, because frontd repeats it. Other
 * requests wait a few seconds for a leader. @thread loop */
#ifndef RAFTD_BASE_TO_LEADER_H
#define RAFTD_BASE_TO_LEADER_H

#include "common/bus/nodes.h"
#include "common/run/owner.h"

struct leader;

/* Handle a request here, because this node leads now. */
typedef void leader_handle_fn(void *ud, struct bus_message *request);

/* At first, no leader is known. Borrows everything. */
struct leader *leader_new(struct owner *owner, struct bus *bus, struct loop *loop,
                          leader_handle_fn *handle, void *ud);

/* Is this a session with the raftd of another node? */
bool link_is_other_raftd(const struct bus_link *link);
/* Returns a session with the raftd of another node, or NULL. */
struct bus_link *leader_link_to(const struct bus *bus, uint32_t node);

/* Set the leader. `is_here`: this node leads. Otherwise `node` leads; 0: no leader is known. */
void leader_set(struct leader *self, uint32_t node, bool is_here);
/* Set the leader as the supernode `via` has named it; 0: none. It counts until leader_set names
 * one. Requests go through that supernode while there is no session with the leader. */
void leader_follow(struct leader *self, uint32_t node, uint32_t via);
bool leader_is_followed(const struct leader *self);
uint32_t leader_node(const struct leader *self);
/* The revision that the leader has named last; 0: none. */
uint64_t leader_revision(const struct leader *self);
/* The leader, which may be this node, has confirmed that this revision is the newest. */
void leader_note_confirmed(struct leader *self, uint64_t revision);
/* Does a catalogue with this revision have all changes from before this process started? */
bool leader_was_reached(const struct leader *self, uint64_t own_revision);
/* The session for requests. Returns NULL if no leader is known or reachable, or this node
 * leads. */
struct bus_link *leader_link(const struct leader *self);

/* Send an event to the raftds of all other nodes: only the leader acts on it. */
void leader_tell(struct leader *self, uint16_t type, struct span meta);

/* Let the leader answer this request. Without a leader, the answer is NOT_LEADER, or NO_QUORUM
 * after the wait. It is TIMEOUT if nobody knows whether the request was done. */
void leader_pass(struct leader *self, const struct bus_message *message);
/* The same after a moment, because the leader is about to change. */
void leader_pass_later(struct leader *self, const struct bus_message *message);

#endif
