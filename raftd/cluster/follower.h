/* follower: the raftd of an *ordinary* node, which is not in the catalogue's Raft group. It asks
 * one supernode for committed entries (feed.h), or for a copy, and stores and applies them like a
 * member. The answers also say who leads, and who votes.
 *
 * Every raftd that hears no leader asks, because it may have been removed from the group
 * meanwhile. A member gets no entries this way. @thread loop */
#ifndef RAFTD_CLUSTER_FOLLOWER_H
#define RAFTD_CLUSTER_FOLLOWER_H

#include "common/base/bits.h"
#include "common/run/owner.h"
#include "raftd/cluster/quorum.h"

struct follower;

/* What this raftd and the one that it has asked know. */
struct follower_standing {
    uint64_t generation;
    uint64_t revision;
    bool has_leader;
};

enum follower_choice {
    FOLLOWER_IGNORE, /* take nothing, and ask the next supernode */
    FOLLOWER_LEAVE,  /* take what it has sent, and ask the next one */
    FOLLOWER_STAY,
};

/* Judge an answer. `owed`: a revision that the leader had named before the question. Pure. */
enum follower_choice follower_judge(const struct follower_standing *own,
                                    const struct follower_standing *other, uint64_t owed);

/* Borrows everything. */
struct follower *follower_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                              struct catalog_log *log, quorum_copy_fn *take_copy);

/* Begin to ask, if that is needed. Call it about four times a second. */
void follower_look(struct follower *self);
/* A leader has sent this raftd a message of Raft. */
void follower_hear(struct follower *self);
/* Go on with the entries that have come. Call it in each turn, before the log is submitted. */
void follower_turn(struct follower *self);
/* Are entries being written? Then the log must not start again. */
bool follower_is_taking(const struct follower *self);
/* The nodes that vote, as far as this raftd knows. */
const struct bits *follower_voters(struct follower *self);

#endif
