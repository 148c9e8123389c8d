/* peaks: finds records by their timestamps, which may be in any order. The timestamp of a record is
 * its event_ms, or else the time when it was stored.
 *
 * A *peak* is a range of offsets with a time that none of its timestamps exceeds. A search reads
 * only the ranges whose peak is high enough, and those without a peak. Records get their peak when
 * they are applied. The others get it from the first search that reads them: those of an earlier
 * release, of a restore from the object store, and the last ones before a crash. */
#ifndef LOGD_STREAM_PEAKS_H
#define LOGD_STREAM_PEAKS_H

#include "common/wire/batch.h"
#include "logd/stream/pick.h"

struct peaks;
struct stored;

void peaks_destroy(struct peaks **self); /* accepts NULL */
/* The batch was applied. */
void peaks_add(struct stream *stream, const struct stored *batch, struct batch_measure measure);

/* Append the peaks to a StreamState. Neighbours are joined, so that it stays small. */
void peaks_write(const struct stream *stream, struct buf *state);
/* Replace the peaks by those of a StreamState. */
void peaks_read(struct stream *stream, struct span state);

#define PEAKS_HIGHEST UINT64_MAX
/* Take one step to find the first record from *offset on whose timestamp is at least `wanted_ms`,
 * or is the highest one. It stops before `end`. When it is over, *offset is `end`, and the pick
 * has the record, if there is one. Until then, *offset stays, and the peaks keep the progress.
 * Damaged records are passed over. Errors: those of read_rate_scan. */
int peaks_search(struct stream *stream, uint64_t wanted_ms, uint64_t *offset, uint64_t end,
                 struct pick *pick, uint64_t *ret_corrupt_last);
/* The offset at which that search would read a known peak next; 0: it would not. */
uint64_t peaks_next_known(struct stream *stream, uint64_t wanted_ms, uint64_t end);

#endif
