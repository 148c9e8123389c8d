/* stop: replicas that take no part in their group, and how one of them continues the log alone when
 * the group's majority is lost. @thread loop
 *
 * To continue alone, a stopped replica
 *
 *   1. decides which of its entries count, and moves to a higher term: replica_seal;
 *   2. takes entries of that term with replica_copy_begin and replica_copy. The last one is a
 *      configuration whose only member is its new ID;
 *   3. gets that ID with replica_rename, and soon leads.
 *
 * After a crash before the end, it has its old ID and never leads: begin again. */
#ifndef COMMON_REPLICA_STOP_H
#define COMMON_REPLICA_STOP_H

#include "common/replica/replica.h"

/* While a member is paused, all messages from and to it are lost. */
void replica_pause(struct replica *self, bool is_paused);
/* The member sends nothing, takes nothing and never leads, until replica_rename. It calls `follow`.
 * A replica that is alone does not change: its owner must propose nothing. */
void replica_stop(struct replica *self);

struct replica_end {
    uint64_t index;  /* of the last entry on the disk */
    uint64_t term;   /* of that entry */
    bool is_busy;    /* entries are being written or copied */
    bool is_suspect; /* it has lost entries, and takes no part in elections */
};
struct replica_end replica_end(const struct replica *self);
/* Read an entry after the commit index. Its payload is borrowed. Returns false if there is none. */
bool replica_entry(const struct replica *self, uint64_t index, struct journal_entry *ret_entry);

/* Apply the entries up to `upto`, void the later ones, and continue in `term`. `id` is the ID that
 * the replica will get. A replica that was alone becomes a stopped member. Returns 0, or ERR_AGAIN
 * or an error of journal_append: try again. */
int replica_seal(struct replica *self, uint64_t upto, uint64_t term, struct raft_id id);
/* Returns the same. */
int replica_rename(struct replica *self, struct raft_id id);

#endif
