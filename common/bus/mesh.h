/* bus_mesh: the mesh as a second transport for sessions with other nodes (docs/internals/mesh.md).
 * A *relayed* session goes through the first routerd of each node on its way. For the daemons at
 * its ends, it is a session like any other (bus.h).
 *
 * @thread the loop's own */
#ifndef COMMON_BUS_MESH_H
#define COMMON_BUS_MESH_H

#include "common/bus/bus.h"
#include "common/mesh/table.h"

/* The daemon joins the mesh as soon as it has an identity, other members, and leaves (0: the
 * cluster's level has no mesh). It then accepts relayed sessions. The members are copied. */
void bus_set_members(struct bus *self, const struct mesh_member *members, size_t count);
void bus_set_leaves(struct bus *self, unsigned leaves);

struct bus_relay_options {
    /* a session that avoids a cut link ends when this link has worked for so long */
    uint64_t healed_ms;
    bool is_all; /* treat no node as a leaf */
};
/* Let the mesh relay this daemon's peers: frontds and routerds of nodes that are no leaves, and any
 * daemon behind a cut link. Only frontd does so: Raft is never relayed. */
void bus_relay_peers(struct bus *self, const struct bus_relay_options *options);

bool bus_link_is_relayed(const struct bus_link *link);

struct bus_mesh_stats {
    uint64_t reached;  /* other nodes to which the mesh has a way */
    uint64_t links;    /* this node's links that work */
    uint64_t sessions; /* this daemon's relayed sessions */
    uint64_t kept_bytes;
    uint64_t repeats;
    uint64_t states;  /* new states of nodes that have arrived */
    uint64_t frames;  /* given to the next relay or daemon */
    uint64_t dropped; /* frames that had no way, or met a full queue */
};
struct bus_mesh_stats bus_mesh_stats_read(const struct bus *self);

/* How the mesh leads to another node. */
struct bus_way {
    bool has_link;   /* the tables want a link to it */
    bool link_works; /* both ends list that link */
    uint32_t next;   /* the first hop; 0: there is no way */
};
struct bus_way bus_mesh_way(const struct bus *self, uint32_t node);

#endif
