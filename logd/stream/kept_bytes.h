/* kept_bytes: the exact size of a stream's kept records, as they are encoded in batches. Only the
 * leader counts it, and only on request. The first request reads the whole stream. Later ones read
 * the new records, and the neighbours of removed records. Damaged records have no size. */
#ifndef LOGD_STREAM_KEPT_BYTES_H
#define LOGD_STREAM_KEPT_BYTES_H

#include "common/wire/offset_set.h"

struct stream;

/* Returns false if a part is not counted yet, so *ret_bytes is too low. Then counting goes on, and
 * ends with a check by retention. */
bool kept_bytes(struct stream *stream, uint64_t *ret_bytes);
/* After kept_bytes has returned true: the first offset to keep, if `excess` bytes must go. It is
 * lower if records cannot be read now. */
uint64_t kept_bytes_cut(struct stream *stream, uint64_t excess);

/* These records are not kept any more. */
void kept_bytes_forget(struct stream *stream, uint64_t first, uint64_t last);
void kept_bytes_turn(struct stream *stream);
void kept_bytes_release(struct stream *stream);

#endif
