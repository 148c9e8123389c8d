/* repeats: makes the requests that change a stream safe to repeat. frontd stamps each change
 * (common/wire/stamp.h), and sends it again until it has an answer.
 *
 * - The entry that has the change's effect also has the stamp and the reply (a StampedChange). All
 *   replicas keep that result, and answer a repeat with it (common/replica/results.h).
 * - An attempt is *open* from its dispatch until its answer. Meanwhile a repeat is told to ask
 *   again. A refusal is not logged: an attempt names its term, so an earlier attempt that arrives
 *   at another leader does nothing.
 * - A change never begins after its deadline. A change that has waited for long is refused if a
 *   later change has *marked* the same object: its client may have given up, and acted on that.
 *
 * Only streams with recent changes have any of this state. @thread loop */
#ifndef LOGD_STREAM_REPEATS_H
#define LOGD_STREAM_REPEATS_H

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/store/journal.h"

struct logd;
struct stream;

/* What a change acts on. The numbers are stored. */
enum {
    OBJECT_NONE = 0,    /* a late change can undo nothing, as when it names offsets */
    OBJECT_RECORDS = 1, /* all records of the stream */
    OBJECT_HISTORY = 2, /* marked by a repair, which may lose results */
    OBJECT_KEYS = 64,   /* plus a hash of a key or filter */
    OBJECT_GROUPS = 128 /* plus a group's ID */
};
uint64_t repeats_key_object(struct span key_or_filter);

struct repeats *repeats_new(struct logd *logd);
/* Forget the results and marks that no request can need any more. A timer calls it. */
void repeats_prune(struct repeats *self);

/* --- dispatch --- */
/* Get the reply that the log has for an earlier attempt of this request. Any replica may do that.
 * The reply is lent until the next call of this module. */
bool repeats_find(const struct stream *stream, const struct bus_message *message,
                  struct span *ret_reply);
/* Open the attempt. Returns false if the request was refused instead. */
bool repeats_open(struct stream *stream, const struct bus_message *message);
/* The request was answered, or needs no result. Accepts any ticket. */
void repeats_close(struct logd *logd, uint64_t ticket);

/* --- handlers. These accept tickets that are not open. --- */
/* Call it right before the change acts, and again after each wait. Returns 0, ERR_EXPIRED or
 * ERR_SUPERSEDED. */
int repeats_check(struct stream *stream, uint64_t ticket, uint64_t object);
/* Write the StampedChange for the entry into the empty buffer `out`, and return it. It stays empty
 * if the request has no stamp. `reply`: the fields that applying the entry does not add. */
struct span repeats_describe(const struct stream *stream, uint64_t ticket, struct span reply,
                             struct buf *out);

/* --- the replicated state --- */
/* Keep the results of a control entry, also during recovery. `counted` is added to each reply. */
void repeats_apply(struct stream *stream, const struct journal_entry *entry, struct span counted);
/* The entry with this time has repaired the stream. */
void repeats_apply_repair(struct stream *stream, uint64_t ts_us);
/* Append the fields of a StreamState. They are of no use in the object store. */
void repeats_save(const struct stream *stream, struct buf *out);
/* Replace the results by those of a StreamState. Returns 0 or ERR_BAD_FORMAT. */
int repeats_load(struct stream *stream, struct span state);
void repeats_release(struct stream *stream);

#endif
