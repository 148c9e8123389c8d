/* uploaded: the leader of a stream asks the targets of its moves how far they are in the object
 * store, because it keeps the moved messages until then (logd/stream/keep.h). @thread loop */
#ifndef LOGD_TXN_UPLOADED_H
#define LOGD_TXN_UPLOADED_H

#include <stdbool.h>
#include <stdint.h>

struct outbox_target;
struct stream;

/* Ask if that is due. An answer that releases something goes into target->progress, to be logged.
 * Returns the loop time of the next call. */
uint64_t uploaded_turn(struct stream *stream, struct outbox_target *target, uint64_t now_ms);
/* Must the next run of a timer wait until the kept runs are uploaded? The database saves the kept
 * runs, so a full disk has room for only a few. If uploads fail, uploaded_turn gives them up. */
bool uploaded_is_awaited(const struct stream *stream);

#endif
