/* group_txn: the acknowledgements of a transaction. Unlike others, they are all accepted or none,
 * and go into the transaction's own entry. First propose the group's other changes, then that
 * entry; then call group_txn_take for each range, and group_txn_proposed once. */
#ifndef LOGD_GROUP_TXN_H
#define LOGD_GROUP_TXN_H

#include "logd/group/group.h"

/* May a transaction acknowledge [first, last]? `after` is the end of its range before this one, or
 * 0. Returns NULL, or why not. Changes nothing. */
const char *group_txn_check(const struct group *self, const struct group_member *member,
                            uint64_t after, uint64_t first, uint64_t last);
void group_txn_take(struct group *self, struct group_member *member, uint64_t first, uint64_t last);
/* The same for the inputs of an append, which any member may hold by now, or none. They must
 * have been delivered. Returns how many of them were not settled. */
uint64_t group_txn_take_from_any(struct group *self, uint64_t first, uint64_t last);
/* Must transactions acknowledge the group's messages in the order of their offsets? */
bool group_txn_is_ordered(const struct group *self);
/* Call group_changes_applied when the entry is applied. */
void group_txn_proposed(struct group *self);

/* Deliver nothing while too many outputs of the group wait. Returns true if this has changed. */
bool group_hold_for_outputs(struct group *self, bool outputs_wait);

#endif
