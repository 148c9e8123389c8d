/* mesh_state: what a node's first routerd floods: its working links, and the epochs of its node's
 * daemons. Little-endian:
 *
 *   0 node u32 · 4 mesh number u16 · 6 links u16 · 8 counter u64 · 16 epoch u64 · 24 daemons u8
 *   for each daemon: its number u8, its epoch u64
 *   for each link: the mesh number of the other end u16, in ascending order */
#ifndef COMMON_MESH_STATE_H
#define COMMON_MESH_STATE_H

#include "common/base/buf.h"
#include "common/base/bytes.h"
#include "common/mesh/table.h"

enum { MESH_DAEMONS = 64 }; /* the daemons of a node have numbers from 1 on that are lower */

/* Points into the bytes from which it was read. */
struct mesh_state {
    struct span whole;
    struct mesh_member member;
    uint64_t counter;
    uint64_t epoch; /* of the routerd */
    unsigned daemon_count;
    unsigned link_count;
    const uint8_t *links;
};

/* Take the first state from `rest`. Returns 0 or ERR_PROTOCOL. */
int mesh_state_next(struct span *rest, struct mesh_state *ret_state);
/* Append a state with the member, counter and epoch of `head`. Daemons with epoch 0 are left
 * out. */
void mesh_state_write(const struct mesh_state *head, const uint64_t epochs[MESH_DAEMONS],
                      const bool links[MESH_NUMBERS], struct buf *out);

/* Does `self` replace `other`, which has the same mesh number? */
bool mesh_state_is_newer(const struct mesh_state *self, const struct mesh_state *other);
/* Returns 0 if the daemon is not listed. */
uint64_t mesh_state_epoch(const struct mesh_state *self, unsigned daemon);
bool mesh_state_lists(const struct mesh_state *self, unsigned number);

static inline uint16_t mesh_state_link(const struct mesh_state *self, size_t index)
{
    return bytes_get_u16(self->links + 2 * index);
}

#endif
