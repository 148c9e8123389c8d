/* copy_rate: says when a node may ask for the next piece of a copy. All its copies together get
 * COPY_RATE_BYTES_PER_S, and those that may wait get half of that. Time without copies earns
 * nothing. A zeroed struct allows a request at once. */
#ifndef LOGD_CLUSTER_COPY_RATE_H
#define LOGD_CLUSTER_COPY_RATE_H

#include <stdbool.h>
#include <stdint.h>

enum { COPY_RATE_BYTES_PER_S = 64 << 20 };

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
static inline void copy_rate_count(struct copy_rate *self, uint64_t bytes, bool may_wait)
{
    uint64_t takes_us = bytes * 1000000 / COPY_RATE_BYTES_PER_S;
    self->next_us += takes_us;
    self->next_slow_us += may_wait ? 2 * takes_us : 0;
}

#endif
