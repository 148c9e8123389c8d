/* peek: reads the entries of a member's log that are not committed. Only for an operator who has
 * decided that the group's majority never returns. @thread loop */
#ifndef COMMON_REPLICA_PEEK_H
#define COMMON_REPLICA_PEEK_H

#include "common/replica/replica.h"

/* Get kind, term and payload of an entry; they are valid until the next call of the replica's set.
 * Returns false if the entry is not in memory, as all after the commit index are. */
bool replica_peek(const struct replica *self, uint64_t index, struct journal_entry *ret_entry);

#endif
