/* snapshot: the state of a stream, written into its own log (EntryState). The journal can then
 * release the control entries that led to this state. Normally the state is read from Berkeley DB.
 * Snapshots are read to rebuild a lost database, and by new replicas. A snapshot names the last
 * entry that it includes. Later entries are applied on top of the snapshot. */
#ifndef LOGD_RECOVERY_SNAPSHOT_H
#define LOGD_RECOVERY_SNAPSHOT_H

#include "common/base/buf.h"

struct stream;

/* A snapshot being written, part by part. A zeroed struct means: none. */
struct snapshot {
    struct stream *stream;
    struct buf content; /* an encoded StateContent */
    uint64_t applied_index;
    uint32_t part;
    uint32_t parts;
};

/* Make a snapshot of the stream's current state. */
void snapshot_make(struct snapshot *self, struct stream *stream);
/* The same for the object store: also with the groups that only the catalogue has. */
void snapshot_make_for_store(struct snapshot *self, struct stream *stream);
/* Does such a snapshot have the records in the outbox? Not if they are too many. */
bool snapshot_stores_outputs(const struct stream *stream);
/* Propose the remaining parts. Returns 0 when all are proposed, or an error of replica_propose:
 * continue later, or drop the snapshot. */
int snapshot_go_on(struct snapshot *self);
void snapshot_drop(struct snapshot *self);

/* If entries after stream->applied_saved are missing: load the newest complete snapshot from the
 * entry `from` on. *ret_found: there was one, and the stream is in the state of
 * stream->applied_index. Returns 0, ERR_IO, ERR_BAD_FORMAT or ERR_NO_MEMORY. */
int snapshot_recover(struct stream *stream, uint64_t from, bool *ret_found);

#endif
