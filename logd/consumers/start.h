/* start: where a consumer group without a position begins. Pure. */
#ifndef LOGD_CONSUMERS_START_H
#define LOGD_CONSUMERS_START_H

#include "common/base/span.h"

enum start_at {
    START_DEFAULT,
    START_FIRST,
    START_LATEST,
    START_LAST_N,
    START_OFFSET,
    START_TIMESTAMP,
};

enum start_gap { START_GAP_ERROR, START_GAP_FIRST, START_GAP_LATEST };

struct start {
    enum start_at at;
    uint64_t offset; /* START_OFFSET: the offset; START_LAST_N: how many records */
    uint64_t ts_us;  /* START_TIMESTAMP: the time */
    bool allow_future;
};

/* Read the `start` of an encoded GroupSpec; START_DEFAULT if absent. Returns 0 or
 * ERR_BAD_REQUEST. */
int start_of_spec(struct span spec, struct start *ret_start);
/* Read an encoded Start. Returns 0 or ERR_BAD_REQUEST. */
int start_read(struct span bytes, struct start *ret_start);

/* Get the floor of a group that begins at `self` in a stream with records [first, next). Returns 0,
 * ERR_OUT_OF_RANGE, ERR_BAD_REQUEST, or ERR_UNSUPPORTED (the caller resolves START_TIMESTAMP). */
int start_resolve(const struct start *self, enum start_gap on_gap, uint64_t first, uint64_t next,
                  uint64_t *ret_floor);

#endif
