/* summaries: keeps summaries (summary.h) of a stream's records, wherever the records are. Each
 * replica makes its own while it applies batches. A range without one is a *gap*, which the first
 * search that needs it reads. Gaps come from earlier releases, restores and crashes, and
 * from floods of small or packed records in a stream that nobody has asked for a key. */
#ifndef LOGD_KEYS_SUMMARIES_H
#define LOGD_KEYS_SUMMARIES_H

#include "common/wire/batch.h"

struct logd;
struct stored;
struct stream;

/* Call it when the streams are recovered. Sets logd->summaries until the workers end. */
void summaries_open(struct logd *logd);
/* Do searches fail because neither the disk nor the memory has room for summaries? Then
 * *ret_log_group is the stream of the last such search. */
bool summaries_lack_room(const struct logd *logd, uint64_t *ret_log_group);

/* A replica that copies a stream also copies the summaries, so that it need not read the object
 * store. The sender tells where they end, and packs the next one from an offset on, if it can. */
uint64_t summaries_end(const struct stream *stream);
void summaries_pack(const struct stream *stream, uint64_t from, struct buf *out);
/* Store the answer for `from`. Returns where to go on; UINT64_MAX: do without the rest. */
uint64_t summaries_unpack(struct stream *stream, uint64_t from, struct span packed);
/* Use those that fit the stream now, whether the copy has succeeded or not. */
void summaries_end_copy(struct stream *stream);

/* Begin to rewrite each summary that has the key of a removed record. */
void summaries_erase(struct stream *stream);
bool summaries_are_erasing(const struct stream *stream);
/* Make the deletion of replaced files durable. Returns false while any such file is left. */
bool summaries_sync_erased(struct logd *logd);

/* The events of stream/listeners.h: */
void summaries_applied(struct stream *stream, const struct stored *batch,
                       struct batch_measure measure);
void summaries_removed(struct stream *stream, uint64_t index, uint64_t count);
void summaries_follow(struct stream *stream);
/* Forget all of the stream's summaries, and delete their files. */
void summaries_drop(struct stream *stream);

#endif
