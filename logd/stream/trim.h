/* trim: removes records at the front of a stream, for retention or a purge. The leader decides and
 * logs an entry. Applying the entry removes the records, also during recovery. first_offset never
 * decreases, and next_offset does not change. */
#ifndef LOGD_STREAM_TRIM_H
#define LOGD_STREAM_TRIM_H

#include "common/base/uuid.h"
#include "common/bus/bus.h"
#include "common/wire/log.view.h"
#include "logd/base/request.h"

struct journal_entry;
struct stream;

/* Propose a trim. Returns 0, an error of replica_propose, or ERR_STREAM_DELETED. */
int trim_propose(struct stream *stream, const struct entry_trim_view *trim, uint64_t *ret_index);
/* Apply a committed entry of kind TRIM, and append a PurgeOk. Returns 0 or ERR_BAD_FORMAT. */
int trim_apply(struct stream *stream, const struct journal_entry *entry, struct buf *reply);
/* Forget the places in the journal of records that were removed or are in chunks, unless something
 * else needs them. Call it also after chunks were added. */
void trim_extents(struct stream *stream);
/* The leader has removed the records below `first_offset`, and this follower cannot apply that yet.
 * Give up their space, and that of the control entries between them: until the next snapshot, only
 * the database has their result. Returns whether there was anything to give up. */
bool trim_ahead(struct stream *stream, uint64_t first_offset);
/* Delete the chunks that have only removed records. */
void trim_chunks(struct stream *stream);
/* Are its records evicted only if nothing else makes room on the disk? Scans and gets need them. */
bool trim_goes_last(const struct stream *stream);
/* The stream's records below this offset were uploaded, and are not needed here. `ud` is the logd
 * (chunks_find_stored). */
uint64_t trim_stored_below(void *ud, const struct uuid *id);
/* About how many bytes must be read for all of the stream's records: in the journal as stored
 * there, in chunks before compression. This is not the stream's size (size.h). */
uint64_t trim_live_bytes(const struct stream *stream);
/* An estimate of its part in the journal, without the removed records before `below`. */
uint64_t trim_journal_bytes(const struct stream *stream, uint64_t below);

/* Handle BUS_LOG_PURGE. Answers when the purge is durable. */
void purge_handle(const struct request *request);

#endif
