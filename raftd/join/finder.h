/* finder: finds nodes that are no longer at the address that the catalogue has. The catalogue
 * cannot help with that while it has no majority, which needs these nodes.
 *
 * While a node cannot be reached, the finder asks the others where they reach it. While there is no
 * leader, it also tries the hosts that the operator has named. @thread loop */
#ifndef RAFTD_JOIN_FINDER_H
#define RAFTD_JOIN_FINDER_H

#include "common/bus/nodes.h"
#include "common/run/owner.h"
#include "common/wire/cluster.h"

struct finder;

/* `seeds` and `peers`: the settings, which were checked. Borrows loop and bus. */
struct finder *finder_new(struct owner *owner, struct loop *loop, struct bus *bus,
                          const char *seeds, const char *peers, uint16_t cluster_port);

/* Call it about once a second. `own`: this node. `nodes`: those of the catalogue, or NULL. */
void finder_look(struct finder *self, const struct cluster_node *own,
                 const struct cluster_table *nodes, bool has_leader);
/* A session has begun: tell the daemons of this node where raftd reaches the other nodes. They have
 * only the nodes' names, for which DNS may give an old address for a long time. */
void finder_share(struct finder *self);
/* Answer BUS_ADDRESSES. */
void finder_answer(const struct finder *self, uint64_t ticket);

/* Correct `own->host`, the address of this node: others must be able to use it. Returns true if it
 * has changed. It stays while nothing better is known, as when the network is not up yet. */
bool finder_locate(const struct finder *self, struct cluster_node *own,
                   const struct cluster_table *nodes);

#endif
