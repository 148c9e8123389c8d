/* seal: copies older records from the journal into chunks (logd/chunk), so that the journal can
 * release its files. Otherwise, streams with a few old records would keep them.
 *
 * backlog.h says which files are due. Each stream that has records there gets a chunk. The loop
 * lists the records, and workers read, compress and store them (chunk/job.h). If they meet damage,
 * the loop reads that file's records itself. Streams with many records get files of their own,
 * others share one. Then trim_extents decides what the journal may release.
 *
 * Removed records become blanks. Files with many of them are written again (chunk/waste.h), and so
 * are small chunks that follow each other (join.h).
 *
 * If the disk is full and much of the journal is removed, copies may use half of disk_free, and
 * most of the journal's reserve. */
#ifndef LOGD_RECOVERY_SEAL_H
#define LOGD_RECOVERY_SEAL_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct sealer;

struct sealer *sealer_new(struct logd *logd);

/* Begin if something is due. Call it from time to time after something was published. */
void sealer_look(struct sealer *self);
/* Is the disk full while entries are applied? Moves may then wait for each file that is freed. */
bool seal_is_hurried(const struct logd *logd);
/* The number of the running round of copies; 0: nothing is being copied. */
uint64_t sealer_round(const struct sealer *self);
/* Must sealer_look be called again, because of an error, missing room or a burst? */
bool sealer_waits(const struct sealer *self);
/* Do a little, at the end of the loop's turn. Returns true if there is more to do at once. */
bool sealer_turn(struct sealer *self);

/* See backlog_behind_s. */
uint64_t seal_behind_s(const struct logd *logd);

#endif
