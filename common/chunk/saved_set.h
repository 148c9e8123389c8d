/* saved_set: chooses the removed offsets that belong to the records in the object store. Pure.
 *
 * A head can be ahead of the uploaded records. Its set then has the old value of a key whose new
 * value is not in the store. So the set of a state *counts* only if the store has the records up
 * to the end of that state. No set from before a repair counts, because offsets are used again.
 *
 * In a stream with Kafka's transactions, only records that the newest state shows as committed may
 * be kept. */
#ifndef COMMON_CHUNK_SAVED_SET_H
#define COMMON_CHUNK_SAVED_SET_H

#include "common/wire/offset_set.h"

/* Zeroed: nothing is removed. */
struct saved_set {
    struct offset_set newest; /* the set of the newest state */
    uint64_t repairs;         /* of that state */
    uint64_t next_offset;
    uint64_t end;             /* the store has the records below this offset */
    bool counts;              /* a set that counts was found */
    struct offset_set chosen; /* the offsets to remove: a part of `newest` */
    bool may_lack_keys;       /* some of them are in no set that counts */
    bool has_txns;
    bool only_aborts;       /* it has transactions, and displaces no records: every set counts */
    struct offset_set open; /* the records of the newest state's open transactions */
    uint64_t stable;        /* a set that counts has all aborted records below this offset */
};
void saved_set_release(struct saved_set *self);

/* Call these functions in this order. A state is an encoded StateContent. */

/* Returns 0 or ERR_BAD_FORMAT. */
int saved_set_read(struct saved_set *self, struct span newest_state);
/* Say where the store's records end. Returns false if older states must be offered. */
bool saved_set_end_at(struct saved_set *self, uint64_t end);
/* Returns whether its set counts: then no earlier state has more. */
bool saved_set_offer(struct saved_set *self, struct span older_state);
/* Take the newest set from `first` to before `end`, even if it does not count. That is for records
 * whose objects are gone, and for all records if no set counts. */
void saved_set_force(struct saved_set *self, uint64_t first, uint64_t end);
/* Add to `out` the offsets from `first` on that were aborted or may have been. Returns how many of
 * them the newest state keeps, or does not know. */
uint64_t saved_set_add_aborted(const struct saved_set *self, uint64_t first,
                               struct offset_set *out);

#endif
