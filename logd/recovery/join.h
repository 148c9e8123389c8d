/* join: finds small chunks that are worth joining (chunk/row.h). Each turn of the journal gives
 * every written stream a chunk, and each chunk takes memory, even after it was evicted.
 *
 * After a change, a pass looks at all streams, a few thousand chunks in each step. The sealer
 * stores the records of a row again. Of evicted chunks, only the heads are joined. */
#ifndef LOGD_RECOVERY_JOIN_H
#define LOGD_RECOVERY_JOIN_H

#include "logd/chunk/chunks.h"
#include "logd/chunk/row.h"

struct joiner;
struct logd;
struct stream;

/* `due` is called when it is time for the next step. */
struct joiner *joiner_new(struct logd *logd, void (*due)(void *ud), void *ud);
/* Records may have been sealed, uploaded, evicted or removed. */
void joiner_note(struct joiner *self);
/* Make the next step, if it is due, and visit the records that are to be stored again. Call it only
 * while the sealer makes no file. */
void joiner_step(struct joiner *self, chunks_rest_fn *visit, void *ud);

/* The rule for the chunks or objects of this stream. */
struct row_rule join_rule(const struct stream *stream, uint64_t small_bytes, size_t pieces_max);

#endif
