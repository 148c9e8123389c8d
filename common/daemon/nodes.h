/* nodes: the identity of this node in its cluster, and the other nodes. raftd keeps the identity in
 * its data directory and a copy in the run directory, for the other daemons. All daemons read the
 * nodes from the catalogue. */
#ifndef COMMON_DAEMON_NODES_H
#define COMMON_DAEMON_NODES_H

#include "common/bus/nodes.h"
#include "common/wire/cluster.h"

/* Read or write DIR/node-key, mode 0600. Returns ERR_NOT_FOUND if this node was never in a cluster
 * with others; ERR_BAD_FORMAT; or ERR_IO. */
int nodes_read_identity(const char *dir, struct cluster_identity *ret_identity);
int nodes_write_identity(const char *dir, const struct cluster_identity *identity);

/* Give the bus this node's identity, and listen for other nodes. Returns 0, or an error of
 * bus_set_identity or bus_listen. */
int nodes_begin(struct bus *bus, const struct cluster_identity *identity);
/* Give the bus the list of nodes. */
void nodes_tell(struct bus *bus, const struct cluster_identity *identity,
                const struct cluster_table *table);

/* Call the functions above if the changes (CatalogChanges) contain nodes, and tell the bus about
 * the mesh. For daemons that watch the catalogue. */
void nodes_learn(struct bus *bus, struct span changes);

/* Suggest the addresses of a NodeAddresses (addresses.proto), as with bus_suggest_address. */
void nodes_suggest(struct bus *bus, struct span addresses, bool is_likely);

#endif
