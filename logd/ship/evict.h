/* evict: deletes old records of which the store has a copy, if this disk has too many of them, or
 * too little room. Each replica does it for itself, the oldest files first. Tables and compacted
 * streams go last, and only for lack of room.
 *
 * Right before a file is evicted, the objects with its records are read from the store. A full disk
 * is no exception. If they are not intact, the file stays until they are uploaded again (audit.h),
 * and the next one has its turn. */
#ifndef LOGD_SHIP_EVICT_H
#define LOGD_SHIP_EVICT_H

#include "logd/ship/store.h"

struct evictor;

struct evictor *evictor_new(struct logd *logd, struct store *store);

/* Look whether the disk needs room, and begin to make some. If a download waits (recall.h), the
 * streams that go first make room for it, too. */
void evictor_look(struct evictor *self, bool download_waits);
/* Go on with it. Call it at the end of each turn. */
void evictor_turn(struct evictor *self);
/* The store or its state has changed: what was read there does not count any more. */
void evictor_forget(struct evictor *self);

/* Does the disk have too many records, although nothing more can be evicted? */
bool evictor_is_crowded(const struct evictor *self);
/* Is it working with this stream? */
bool evictor_uses(const struct evictor *self, const struct stream *stream);

#endif
