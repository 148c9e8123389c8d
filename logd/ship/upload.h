/* upload: the leader of a stream uploads one object after the other. It reads each object back,
 * compares it, and then writes to the stream's log that the records are in the store.
 * chunk/shipped.h says how readers recognise the right object if several leaders, or copies of a
 * data directory, have uploaded. */
#ifndef LOGD_SHIP_UPLOAD_H
#define LOGD_SHIP_UPLOAD_H

#include "logd/ship/due.h"
#include "logd/ship/store.h"

struct uploader;

struct uploader *uploader_new(struct logd *logd, struct store *store, struct due_queue *due);

/* Go on with the upload, or begin the next one. Call it at the end of each turn. Returns whether an
 * entry about an upload was committed. */
bool uploader_turn(struct uploader *self);
/* The stream's state of this moment is wanted. Do not wait any longer after a failure. */
void uploader_hurry(struct uploader *self, const struct stream *stream);
/* Is it working with this stream? */
bool uploader_uses(const struct uploader *self, const struct stream *stream);
/* The mark for what this node uploads while it leads the stream. It changes with each start and
 * election. It also changes when the wall clock is set, because a virtual machine may be set back
 * together with its memory. */
uint64_t uploader_mark(const struct uploader *self, const struct stream *stream);

#endif
