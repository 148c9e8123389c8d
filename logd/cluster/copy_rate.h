/* copy_rate: says when a node may ask for the next piece of a copy. All its copies together get
 * the cluster's copy_rate, and those that may wait get half of that. Time without copies earns
 * nothing. A zeroed struct allows a request at once. */
#ifndef LOGD_CLUSTER_COPY_RATE_H
#define LOGD_CLUSTER_COPY_RATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/minmax.h"

struct copy_rate {
    uint64_t next_us;      /* no request before this time */
    uint64_t next_slow_us; /* the same for copies that may wait */
};

static inline bool copy_rate_allows(const struct copy_rate *self, uint64_t now_us, bool may_wait)
{
    return now_us >= self->next_us && (!may_wait || now_us >= self->next_slow_us);
}

/* A request that was allowed is sent. */
static inline void copy_rate_ask(struct copy_rate *self, uint64_t now_us, bool may_wait)
{
    self->next_us = now_us;
    self->next_slow_us = may_wait ? now_us : self->next_slow_us;
}

/* Its answer has come. */
static inline void copy_rate_count(struct copy_rate *self, uint64_t bytes_per_s, uint64_t bytes,
                                   bool may_wait)
{
    uint64_t takes_us = bytes * 1000000 / bytes_per_s;
    self->next_us += takes_us;
    self->next_slow_us += may_wait ? 2 * takes_us : 0;
}

/* The size of a piece. A copy asks for one at a time, so a high rate needs larger ones. */
static inline size_t copy_rate_piece_bytes(uint64_t bytes_per_s)
{
    enum { PIECES_PER_S = 64, BYTES_MIN = 256 << 10, BYTES_MAX = 4 << 20 };
    return min_u64(max_u64(bytes_per_s / PIECES_PER_S, BYTES_MIN), BYTES_MAX);
}

#endif
