/* grace: on a full disk, deleted streams give up their grace period.
 *
 * This destroys data that `undelete` could bring back, so the rule is narrow:
 * - The disk of this logd has been full at two looks in a row.
 * - The stream is deleted, and has records on this disk. It has no outputs of transactions that
 *   still wait for their targets.
 * - Those that were deleted first go first, as many as fill one journal file. Then the disk gets
 *   two more looks.
 * The catalogue removes a stream on all nodes only if it is still deleted by the same deletion. */
#ifndef LOGD_CATALOG_GRACE_H
#define LOGD_CATALOG_GRACE_H

struct bus_peer;
struct grace;
struct logd;

struct grace *grace_new(struct logd *logd, struct bus_peer *raftd);

/* A stream has begun its grace period. */
void grace_look(struct grace *self);

#endif
