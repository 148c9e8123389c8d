/* sums: the sizes of a stream's records, added up for runs of offsets. The runs follow each other
 * without gaps. Their number and their length grow like the square root of the stream's length.
 * A zeroed struct is empty. */
#ifndef LOGD_RECORDS_SUMS_H
#define LOGD_RECORDS_SUMS_H

#include "common/base/buf.h"
#include "common/wire/offset_set.h"

/* These numbers are stored. Two runs that are joined get the higher one. */
enum sum_state {
    SUM_EXACT,
    SUM_STALE,   /* some of the records that were counted may be gone */
    SUM_UNKNOWN, /* it may have records that were never counted */
    SUM_STATE_COUNT,
};

struct sum {
    uint64_t first;
    uint64_t end;
    uint64_t records; /* that were counted */
    uint64_t size;    /* of these records */
    uint64_t work;    /* about how many bytes must be read to count them again */
    enum sum_state state;
    bool is_measured; /* this process has seen all its records, so their sizes add up to `size` */
};

struct sums {
    struct sum *items;
    size_t count;
    size_t capacity;
    size_t exact_below; /* all runs below this index are exact */
    size_t tidy_at;     /* with so many runs, the empty ones are joined */
    uint64_t size[SUM_STATE_COUNT];
    uint64_t runs[SUM_STATE_COUNT];
};

void sums_release(struct sums *self);
bool sums_invariant(const struct sums *self);

/* Add a run at the end, or let the last one grow by it. `gone` has the offsets without records. */
void sums_append(struct sums *self, struct sum run, const struct offset_set *gone);
/* Make the runs cover the offsets from `first` to before `end`, and no others. */
void sums_fit(struct sums *self, uint64_t first, uint64_t end);
/* These offsets have lost their records. */
void sums_forget(struct sums *self, uint64_t first, uint64_t last);
/* Doubt each run whose number of records does not agree with `gone`. */
void sums_check(struct sums *self, const struct offset_set *gone);

/* The first run that is not exact and ends after `offset`, or NULL. Valid until the next change. */
const struct sum *sums_find_inexact(struct sums *self, uint64_t offset);
/* The beginning of such a run, or all of it, was counted again. */
void sums_put(struct sums *self, struct sum part);
/* The work at which a run should end. */
uint64_t sums_work_max(const struct sums *self);

/* Encode the runs for StreamState.sizes. Neighbours are joined, so that it stays small. */
void sums_write(const struct sums *self, struct buf *out);
/* Replace the runs by encoded ones, up to the first that is malformed. */
void sums_read(struct sums *self, struct span bytes);

#endif
