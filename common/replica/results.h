/* results: what a replicated log has answered to stamped changes (common/wire/stamp.h), so that a
 * repeated change gets the first result and has no second effect.
 *
 * Every replica calls results_put when it applies the entry that has the change's effect, and
 * writes the table into its databases and snapshots. A leader that has applied all entries of
 * earlier terms calls results_find before it looks at a change, and results_begin when it proposes
 * the change. If a stamp has `again`, a final refusal or a "nothing changed" needs an entry, too,
 * unless attempts name their term: the earlier attempt may still arrive, also at the next leader.
 *
 * A result goes when its origin's `oldest` passes it, or when the stamp's life has passed since the
 * result was put or read. Each replica measures that on its own monotonic clock, so the tables of
 * replicas differ: the table must never decide what an entry does.
 *
 * Pure. NULL is an empty table; functions that take its address allocate and free it. */
#ifndef COMMON_REPLICA_RESULTS_H
#define COMMON_REPLICA_RESULTS_H

#include "common/wire/stamp.h"

enum {
    /* For each origin, so that a dead frontd blocks nobody. At either limit, the origin's new
     * changes must wait. The results of changes that have begun are kept all the same. */
    RESULTS_COUNT_MAX = 32768, /* results and begun changes */
    RESULTS_BYTES_MAX = 8 << 20,
    RESULTS_SPARE_MS = 2000, /* added to each life, with 1/64 of it, because clocks drift */
};

struct results;

struct result {
    int status;        /* 0 or an error */
    uint32_t type;     /* of the reply, or whatever else the caller needs */
    struct span reply; /* results_find lends it until the table changes */
};

enum result_state {
    RESULT_NEW,   /* carry the change out; also the answer if there is no stamp */
    RESULT_KNOWN, /* answer with the result */
    RESULT_BEGUN, /* an earlier attempt is under way: wait for its result */
    RESULT_ENDED, /* the origin no longer waits: refuse with EXPIRED */
    RESULT_FULL,  /* it is new, but its origin is at a limit: refuse with OVERLOADED */
};

/* Fills *ret_result only for RESULT_KNOWN. */
enum result_state results_find(const struct results *self, const struct stamp *stamp,
                               struct result *ret_result);

/* Keep a copy of the result; it replaces an earlier one. Does nothing if there is no stamp. */
void results_put(struct results **self, const struct stamp *stamp, const struct result *result,
                 uint64_t now_ms);

/* Note that this leader works on the change. The note is never written, and lasts until results_put
 * or results_abandon. Neither function touches a result, and both accept a missing stamp. */
void results_begin(struct results **self, const struct stamp *stamp);
/* The change will not be applied here: its entry was cut, or was never proposed. */
void results_abandon(struct results *self, const struct stamp *stamp);

/* Remove what has outlived its stamp, and free an empty table. It visits the whole table, but at
 * most once in a second. results_put calls it. Call it also from time to time, and before
 * results_find: a full table gets no results_put. */
void results_prune(struct results **self, uint64_t now_ms);

/* Append the fields of a KeptResults; nothing if the table is empty. */
void results_write(const struct results *self, struct buf *out);
/* Replace the table, also its notes of begun changes, with a KeptResults. Returns ERR_BAD_FORMAT
 * for malformed bytes, and then changes nothing. */
int results_read(struct results **self, struct span bytes, uint64_t now_ms);

void results_destroy(struct results **self);

#endif
