/* leave: lets a replica that the catalogue has given up delete its files only after another copy of
 * its uploaded records was seen. The other replicas may have evicted them, and the store may have
 * lost them since.
 *
 * It asks a replica that stays which records are on its disk. The others are read in the store, as
 * before an eviction. What the store lacks is uploaded again first (audit.h). Nothing of this is
 * saved: after a restart, it begins again.
 *
 * A node that is being removed does the same for the replicas that no other node can take. */
#ifndef LOGD_SHIP_LEAVE_H
#define LOGD_SHIP_LEAVE_H

#include "logd/ship/store.h"

struct leaver;

/* From this offset on, the disk has all uploaded records of the stream. UINT64_MAX: there are many
 * files to look at, so ask again. */
uint64_t leave_local_from(const struct stream *stream);
/* May this replica have the last copy of uploaded records, so that its node must not be removed?
 * It is true before the removal begins, too: no report can then be too old to say it. */
bool leave_holds_node(const struct stream *stream);

struct leaver *leaver_new(struct logd *logd, struct store *store);

/* Go on with the checks. Call it at the end of each turn. */
void leaver_turn(struct leaver *self);
/* The store or its state has changed: what is being read there does not count. */
void leaver_forget(struct leaver *self);
/* Is it working with this stream? */
bool leaver_uses(const struct leaver *self, const struct stream *stream);

#endif
