/* release: releases journal files that nothing needs. A file is needed while
 *
 *   - it has a record that was not removed and is in no chunk (trim_extents decides this; a damaged
 *     replica needs every file),
 *   - it has a control entry that no snapshot (snapshot.h) of its stream contains, or
 *   - Berkeley DB has not saved all changes that its entries have made.
 *
 * Files are released from the oldest on, so the stream with the oldest records also keeps all newer
 * files; release_pinned_bytes tells how much one stream alone keeps. Snapshots are written when
 * only control entries keep files, and only if that releases four times their size, or if an
 * erasure waits. */
#ifndef LOGD_RECOVERY_RELEASE_H
#define LOGD_RECOVERY_RELEASE_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct release;
struct stream;

struct release *release_new(struct logd *logd);

/* Something is no longer needed: search soon. */
void release_note(struct release *self);
/* Search now; for tests. */
void release_look(struct release *self);

/* Disk space that purging this stream would free. */
uint64_t release_pinned_bytes(const struct release *self, const struct stream *stream);
/* Is a snapshot of this stream being written? */
bool release_uses(const struct release *self, const struct stream *stream);

#endif
