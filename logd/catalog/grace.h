/* grace: deleted streams give up their grace period when living streams need their disk, their
 * memory or their bytes of a quota. For the catalogue's limits, see raftd/leader/room_maker.h.
 *
 * This destroys data that `undelete` could bring back, so the rules are narrow:
 * - Disk: this logd's disk has been full at two looks in a row. Streams with records on it go, as
 *   many as fill one journal file. Then the disk gets two more looks.
 * - Memory: logd uses over three quarters of its limit, and deleted streams take over a
 *   thirty-second of the limit. Those beyond that part go.
 * - Quota: frontd has chosen the stream (frontd/stream/stored.h).
 * Those that were deleted first go first. A stream stays while outputs of its transactions wait for
 * their targets.
 * The catalogue removes a stream on all nodes only if it is still deleted by the same deletion. */
#ifndef LOGD_CATALOG_GRACE_H
#define LOGD_CATALOG_GRACE_H

#include <stdint.h>

struct bus_peer;
struct grace;
struct logd;

struct grace *grace_new(struct logd *logd, struct bus_peer *raftd);

/* A stream has begun its grace period. */
void grace_look(struct grace *self);
/* End this stream if it is deleted here, and may end. Accepts NULL. */
void grace_end_for_quota(struct grace *self, uint64_t log_group);

/* How many of so many deleted streams must end for a logd with this memory? */
uint64_t grace_surplus(uint64_t deleted, uint64_t used_bytes, uint64_t limit_bytes);

#endif
