/* patience: by which factor the timeouts of sessions and elections are stretched. On an overloaded
 * machine, each false alarm wakes all groups, and their elections cause the next alarm. So if the
 * answers of a node are late three times within half a minute, the timeouts grow to cover such
 * delays. A single pause, a dead node and a cut link stretch nothing. Pure. A zeroed struct is new. */
#ifndef COMMON_REPLICA_PATIENCE_H
#define COMMON_REPLICA_PATIENCE_H

#include "common/raft/node.h"

enum { PATIENCE_STEPS = 3 }; /* each doubles the factor */

struct patience {
    struct hash64 *nodes;
    raft_time until[PATIENCE_STEPS];
};

void patience_release(struct patience *self);
/* A beat that answers one of this process has arrived. It is late if ours is older than `usual_us`. */
void patience_note(struct patience *self, raft_time now, const struct raft_beat *beat,
                   uint64_t usual_us);
uint32_t patience_factor(const struct patience *self, raft_time now);

#endif
