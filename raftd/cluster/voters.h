/* voters: chooses the members of raftd's group. A cluster of three or more nodes has three voters,
 * a smaller one has one. Up to three nodes, all other nodes are learners.
 * Otherwise there are five voters from nine nodes on, and a node learns only before it votes.
 * From three machines on, these numbers count machines, and each has at most one voter. */
#ifndef RAFTD_CLUSTER_VOTERS_H
#define RAFTD_CLUSTER_VOTERS_H

#include <stdbool.h>

#include "common/raft/members.h"
#include "common/wire/cluster.h"

enum { VOTERS_AWAY_MS = 10 * 60 * 1000 };

enum voters_state {
    VOTERS_UP,
    VOTERS_DOWN,
    VOTERS_LOST, /* down for `lost_after_ms`, or down with a successor that is up */
};

/* The nodes that are down, in no order. */
struct voters_away {
    uint64_t lost_after_ms;
    uint32_t nodes[CLUSTER_NODES_MAX];
    uint64_t since_ms[CLUSTER_NODES_MAX];
    size_t count;
};

/* Note whether a node is up, and return its state. Call it regularly for each node. */
enum voters_state voters_see(struct voters_away *self, uint32_t node, bool is_up, uint64_t now_ms);

/* Count a node that is down as lost if the catalogue says that it has been down for `after_ms`, or
 * if its successor can take its vote. `states`: in the order of nodes->nodes. */
void voters_give_up(const struct cluster_table *nodes, uint64_t after_ms,
                    enum voters_state *states);

/* Are there ordinary nodes, which are not in the group? */
bool voters_leave_others_out(const struct cluster_table *nodes);

/* The members that the group should have next. Voters stay, unless another node can take their
 * place and they are lost, or drained, or that node's machine or zone has fewer voters. Only a
 * node that is up becomes a new voter. `states`: in the order of nodes->nodes. */
void voters_choose(const struct cluster_table *nodes, const struct raft_members *now,
                   const enum voters_state *states, struct raft_members *ret_members);

#endif
