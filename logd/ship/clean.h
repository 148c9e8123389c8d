/* clean: deletes objects that are no longer needed from the object store.
 *
 * The leader of a stream keeps two heads: the newest one, and the newest one that is over a day
 * old. It deletes all other heads, and the objects whose records had all been removed when the
 * older of the two was written. So copies of the data directory that are less than a day old still
 * find their objects. If a stream was deleted for good, all its objects are deleted at once:
 * first the heads, because they have the key. So are those of its relatives
 * (common/chunk/relatives.h), unless its own restore was never completed. If a look a minute
 * later finds nothing, the stream's `shipped` is emptied, and the stream can be forgotten.
 *
 * If another stream was restored from the deleted one, it still needs the objects. Then its leader
 * deletes them, in the same way as its own. */
#ifndef LOGD_SHIP_CLEAN_H
#define LOGD_SHIP_CLEAN_H

#include "logd/ship/rewrite.h"
#include "logd/ship/store.h"

struct cleaner;

struct cleaner *cleaner_new(struct logd *logd, struct store *store, struct rewriter *rewriter);

/* Look at all streams again. */
void cleaner_begin(struct cleaner *self);
/* Look only for streams that are deleted for good. */
void cleaner_look(struct cleaner *self);
/* Go on with it. Call it at the end of each turn. */
void cleaner_turn(struct cleaner *self);
bool cleaner_is_idle(const struct cleaner *self);

#endif
