/* voters: who votes in a replica's group, and which of the voters have the log. @thread loop */
#ifndef COMMON_REPLICA_VOTERS_H
#define COMMON_REPLICA_VOTERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/raft/members.h"

struct replica;

struct replica_voters {
    uint32_t nodes[RAFT_MEMBERS_MAX];
    unsigned count; /* 0: the replica is alone, or knows no members yet */
    /* A bit for each voter that answers and has all committed entries, or gets the last ones in a
     * moment. Only the leader knows this of others. */
    uint32_t caught_up;
    bool is_changing; /* there are old and new voters */
    bool is_learner;  /* this replica; also if its group does not name it */
    uint64_t learned; /* the sum of the learners' last indexes, as the leader knows them */
};

void replica_voters_read(const struct replica *self, struct replica_voters *ret_voters);
/* After replica_behind: how long has that member not answered? 0: not known, or not asked. */
uint64_t replica_silent_us(const struct replica *self, unsigned i);

#endif
