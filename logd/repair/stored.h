/* stored: what the object store has of a stream that is being repaired, and how that fits a
 * replica. The store has only committed records, so where the two differ, the store is right.
 * @thread loop */
#ifndef LOGD_REPAIR_STORED_H
#define LOGD_REPAIR_STORED_H

#include "common/base/list.h"
#include "common/chunk/recent.h"
#include "common/chunk/saved_objects.h"
#include "common/wire/log.view.h"
#include "common/wire/repair.pb-c.h"
#include "logd/chunk/shipped.h"
#include "logd/repair/gather.h"

struct stream;

/* Consecutive records that were uploaded. */
struct stored_piece {
    struct saved_piece saved;
    struct saved_copy copy; /* of records that the replica lacks */
};

struct stored_stream {
    /* ERR_AGAIN: it is still being read; ERR_TIER_UNAVAILABLE; ERR_STORAGE_FULL; ERR_NOT_FOUND: no
     * stream has a head; ERR_STREAM_CHANGED: only a relative has one; or why a head is useless */
    int error;
    struct buf state; /* the newest StateContent; empty: there is no head */
    struct shipped shipped;
    struct saved_set removed;
    uint64_t first_offset;
    uint64_t next_offset;
    struct stored_piece *pieces; /* without gaps */
    size_t count;
    /* The recent records that follow the pieces or the replica's own, up to next_offset. They begin
     * with the replica's last one, if they have it; in another history, with their first. */
    struct saved_batches recent;
    uint64_t recent_end; /* as in StoreVerdict */
    bool has_damage;     /* some recent changes cannot be read, maybe of other streams */
    uint64_t own_end;    /* of the replica */
    char after[CHUNK_OBJECT_NAME_BYTES]; /* the last name that was listed, such as a useless head */

    /* private: */
    struct list link;
    struct logd *logd;
    struct gather_wait wait;
    bool is_dropped;
    bool only_compares;
    struct recent_state own; /* the replica's history */
    /* If the store has another history: its objects' records around the replica's last one. */
    struct saved_batches seam;
    struct uuid id;
    struct answers *answers;
    struct saved_uploads uploads;
    struct saved_objects *objects; /* NULL: they are not listed yet */
    uint64_t offset;               /* of the next piece */
    struct buf heads;              /* names of those that were not read, each as long as `after` */
};

/* Begin to read the stream's newest state, and to find the records that this replica, which may be
 * NULL, does not know to be uploaded. The result is kept in `all` until stored_drop.
 * `only_compares`: the names of its objects are enough. */
struct stored_stream *stored_read(struct logd *logd, struct list *all, const struct uuid *id,
                                  const struct stream *stream, bool only_compares);
void stored_drop(struct stored_stream **self); /* accepts NULL */
/* Free what is left. Call it when the bus is closed. */
void stored_destroy_all(struct list *all);

/* The store's newest state. */
struct stream_state_view stored_state(const struct stored_stream *self);

/* Compare with a replica, also with its entries that may not be committed. `stream` may be NULL. */
Railgun__StoreVerdict__Kind stored_compare(const struct stored_stream *self, struct stream *stream);

/* The offset after a replica's last record, if all its entries count. */
uint64_t stored_own_end(const struct stream *stream);
/* The time of a record in a replica; 0: it is a blank, or cannot be read here. */
uint64_t stored_own_time_us(struct stream *stream, uint64_t offset);

#endif
