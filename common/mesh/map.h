/* mesh_map: what one daemon knows about the mesh: the tables, and the newest state of each node.
 * Says which nodes can be reached, and through which link. */
#ifndef COMMON_MESH_MAP_H
#define COMMON_MESH_MAP_H

#include "common/mesh/state.h"
#include "common/mesh/table.h"

/* All zero: empty. */
struct mesh_map {
    struct mesh_table table;
    /* By mesh number. States of unknown nodes are kept, too: our catalogue may be behind. */
    struct mesh_state *states[MESH_NUMBERS];
    bool has_paths;               /* `paths` is up to date */
    uint16_t paths[MESH_NUMBERS]; /* 1 + the first hop of a shortest path; 0: there is no path */
};

void mesh_map_set_members(struct mesh_map *self, uint32_t own_node,
                          const struct mesh_member *members, size_t count, unsigned leaves);
/* Keep a copy of the state, if it is newer than the one that is known. Returns whether it is. */
bool mesh_map_put(struct mesh_map *self, const struct mesh_state *state);
/* Free all states. The table stays. */
void mesh_map_clear(struct mesh_map *self);

/* The state of a member, even if it cannot be reached; NULL: none is known. */
const struct mesh_state *mesh_map_state(const struct mesh_map *self, uint32_t node);
/* Do both the own node and this one list the link between them? */
bool mesh_map_link_counts(const struct mesh_map *self, uint32_t node);
bool mesh_map_reaches(struct mesh_map *self, uint32_t node);
/* The epoch of a daemon that can be reached; otherwise 0. */
uint64_t mesh_map_epoch(struct mesh_map *self, uint32_t node, unsigned daemon);
/* The next node on the way to another one; 0: there is no way. Where Pastry's route is broken,
 * *is_detour is set. From then on a frame must stay on shortest paths, or it could go in
 * circles. */
uint32_t mesh_map_next(struct mesh_map *self, uint32_t node, bool *is_detour);

#endif
