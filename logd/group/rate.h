/* rate: limits the deliveries of a group, over all its members. It is a token bucket in the leader's
 * memory, and each delivery of a message takes a token. In any time T there are at most
 * rate * T + group_rate_burst deliveries, rounded up. */
#ifndef LOGD_GROUP_RATE_H
#define LOGD_GROUP_RATE_H

#include <stdint.h>

struct group_rate {
    uint64_t count;  /* 0: no limit; then none of the functions may be called */
    uint64_t per_ms; /* > 0 */
};

/* A zeroed bucket is full. The rate may change between calls. */
struct group_bucket {
    uint64_t lack;  /* so many parts were missing at `at_ms` */
    uint64_t parts; /* of one token */
    uint64_t at_ms;
};

/* The tokens of a full bucket: at least 1. */
uint64_t group_rate_burst(struct group_rate rate);
uint64_t group_bucket_tokens(const struct group_bucket *self, struct group_rate rate,
                             uint64_t now_ms);
/* The time until it has a token; 0: it has one. */
uint64_t group_bucket_wait_ms(const struct group_bucket *self, struct group_rate rate,
                              uint64_t now_ms);
void group_bucket_take(struct group_bucket *self, struct group_rate rate, uint64_t now_ms,
                       uint64_t tokens);
void group_bucket_empty(struct group_bucket *self, struct group_rate rate, uint64_t now_ms);

#endif
