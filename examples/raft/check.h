/* check: lets the tests of a driver compare replicas and check their invariants. */
#ifndef EXAMPLES_RAFT_CHECK_H
#define EXAMPLES_RAFT_CHECK_H

#include "common/raft/raft.h"

/* A hash of the whole state. Replicas with the same history have the same hash. */
uint64_t raft_hash(const struct raft *self);
/* Check the invariants of one replica, for tests after every step. Returns NULL, or the broken
 * invariant (static text). */
const char *raft_check(const struct raft *self);

#endif
