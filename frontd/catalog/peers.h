/* peers: the addresses at which clients reach the other nodes, in case this one stops. */
#ifndef FRONTD_CATALOG_PEERS_H
#define FRONTD_CATALOG_PEERS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/span.h"
#include "common/wire/cluster.h"

enum { PEERS_MAX = 8 };

struct peers {
    char address[PEERS_MAX][CLUSTER_CLIENT_SIZE];
    size_t count;
    char nats[PEERS_MAX][CLUSTER_CLIENT_SIZE]; /* the NATS addresses of these nodes, or empty */
    uint32_t closed[PEERS_MAX];                /* the first nodes that listen only on loopback */
    size_t closed_count;
    char nats_websocket[PEERS_MAX][CLUSTER_CLIENT_SIZE]; /* like `nats` */
    uint32_t nodes[CLUSTER_NODES_MAX];    /* all nodes of the cluster, also this one */
    size_t node_count;                    /* 0: this node is alone */
    size_t machine_count;                 /* of these nodes */
    uint16_t machines[CLUSTER_NODES_MAX]; /* of each node, counted from 0 */
    struct peer_place {
        uint32_t node;
        uint16_t machine;
    } sorted[CLUSTER_NODES_MAX]; /* by node; `nodes` is not, after a removal */
    bool has_warned;
    bool are_others_open; /* other machines can connect to another node */
};

/* Read the list of nodes from these changes of the catalogue, if they contain it. `node` is our
 * own. The loopback address of a node on another machine is left out, unless `is_forwarded` (see
 * advertise.h). Returns true if the addresses have changed. */
bool peers_learn(struct peers *self, struct span changes, uint64_t node, bool is_forwarded);
/* As in `machines`; -1: there is no such node. */
int peers_machine_of(const struct peers *self, uint64_t node);
bool peers_is_removed(const struct peers *self, uint64_t node);
/* Append to an AccessOk where the nodes listen. */
void peers_describe(const struct peers *self, struct buf *out);

/* The nodes in a CatalogChanges; NULL if it has none. Free the table with mem_free. */
struct cluster_table *peers_load_nodes(struct span changes);

#endif
