/* fill: stores the records that a replica lacks after it has copied the leader's log (fetch.h). The
 * journals of the other nodes have released their entries, so these records are sent by offset, and
 * stored in chunks here. Streams that are copied at the same time share chunk files. */
#ifndef LOGD_CLUSTER_FILL_H
#define LOGD_CLUSTER_FILL_H

#include "common/base/payload.h"
#include "common/base/uuid.h"

struct journal_entry;
struct logd;
struct ranges;
struct stream;

/* One stream's part. A zeroed struct is empty. */
struct fill {
    struct uuid stream;
    struct ranges *has; /* offsets that the copy has brought */
    uint64_t first;     /* the records that the other node has */
    uint64_t end;
    uint64_t file; /* number of the file with the last records; 0: none */
    bool is_table;
    bool is_repair; /* no entries follow: stop at a blank whose removal is not known here */
};
void fill_release(struct fill *self);

/* This entry was copied. */
void fill_note(struct fill *self, const struct journal_entry *entry);
/* No node can read these records: do without them. */
void fill_skip(struct fill *self, uint64_t first, uint64_t last);
/* Take the stream's id and offsets from a LogFetchOk of the leader. */
void fill_take_stream(struct fill *self, struct span reply);
/* The first record that this node lacks; `end` if there is none. */
uint64_t fill_next(const struct fill *self, const struct stream *stream);

/* The other replica has evicted the records from `from` on: keep only the heads of their chunks. A
 * head may have more records. It never replaces those on this disk, which may be their last copy.
 * Returns 0, or an error of chunk_open or chunks_add. */
int fill_take_heads(const struct fill *self, const struct stream *stream, uint64_t from,
                    struct span heads);

struct filler; /* makes the chunk files; one for all streams */
struct filler *filler_new(struct logd *logd);

/* Streams write one after the other. May this one ask for its next piece now? If so, it must go on
 * until it lacks nothing, and then call filler_pass. */
bool filler_begin(struct filler *self, const struct fill *fill);
/* Is there room for records that the object store has? A copy cannot evict until it is complete. */
bool filler_has_room(const struct filler *self, const struct fill *fill);
void filler_pass(struct filler *self, const struct fill *fill);
/* Add the records of a LogFetchOk. Returns 0, ERR_BAD_FORMAT, or the error of an earlier file. */
int filler_add(struct filler *self, struct fill *fill, uint64_t log_group,
               const struct slice *records);
/* Returns 0 if all records of `fill` are on stable storage, ERR_AGAIN if some are still being
 * written, or the error that has prevented it. */
int filler_result(const struct filler *self, const struct fill *fill);
/* Call it again and again, at least while filler_is_busy. The records of replicas that were removed
 * meanwhile are deleted. */
void filler_turn(struct filler *self);
bool filler_is_busy(const struct filler *self);

#endif
