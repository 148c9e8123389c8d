/* quorum: runs this node's replica of the catalogue's log: its timers and messages, the members of
 * its group, and the copy of the catalogue that a new member begins with. On a node that is alone
 * it does nothing. @thread loop */
#ifndef RAFTD_CLUSTER_QUORUM_H
#define RAFTD_CLUSTER_QUORUM_H

#include "common/bus/bus.h"
#include "common/daemon/witness.h"
#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"
#include "raftd/catalog/log.h"
#include "raftd/base/to_leader.h"

struct raftd;
struct quorum;

/* Continue from this copy of the leader's catalogue. */
typedef void quorum_copy_fn(struct raftd *raftd, struct span copy);

/* Borrows everything. Returns NULL after an error that has been logged. */
struct quorum *quorum_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                          struct catalog_log *log, struct leader *leader, const char *data_dir,
                          quorum_copy_fn *take_copy);

/* The nodes of the catalogue have changed. */
void quorum_look(struct quorum *self);
/* Before this node stops or leaves: ask another one to lead. Returns false when this node does not
 * lead any more, or no other node can lead. Until then, call it again. */
bool quorum_hand_over(struct quorum *self);
/* Can the other nodes still decide without `node`? */
bool quorum_can_spare(const struct quorum *self, uint32_t node);

/* Is this node's log an old copy, or has it followed one? Then it neither votes nor leads, until it
 * has a new incarnation. Accepts NULL. */
enum witness_verdict quorum_old_copy(const struct quorum *self);
/* Is the raftd at the other end no old copy? */
bool quorum_admits(struct quorum *self, const struct bus_link *link);

/* A message of Raft to another node. */
void quorum_send(struct quorum *self, uint32_t node, struct span message);
/* BUS_CATALOG_RAFT or BUS_STARTS from another node. */
void quorum_receive(struct quorum *self, struct bus_link *link, const struct bus_message *message);
/* A session begins or ends. Call quorum_on_up before anything else is sent. */
void quorum_on_up(struct quorum *self, struct bus_link *link);
void quorum_on_down(struct quorum *self, const struct bus_link *link);

/* Should this raftd collect reports itself if it gets no verdict? In a large cluster, not during a
 * usual change of leader. */
bool quorum_reaches_out(const struct quorum *self);
/* Answer BUS_CATALOG_FOLLOW. */
void quorum_feed(struct quorum *self, const struct bus_link *link,
                 const struct bus_message *message);
/* Take entries from a supernode. Call it in each turn, before the log is submitted. Returns
 * true while the log has entries that its hard state does not cover yet. */
bool quorum_turn(struct quorum *self);
/* Set the timer for the log's next deadline. Call it at the end of each turn. */
void quorum_wait(struct quorum *self);

/* This node lacks entries that the leader's log no longer has: ask the leader for a copy of the
 * catalogue, and pass it to `take_copy`. */
void quorum_catch_up(struct quorum *self);
/* Send a copy of the catalogue to another node that asked for it. */
void quorum_give_copy(struct quorum *self, uint64_t ticket);

#endif
