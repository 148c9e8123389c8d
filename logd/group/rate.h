/* rate: limits the deliveries of a group, over all its members. Each delivery of a message takes a
 * token. Two rules say how many tokens there are:
 * - A bucket spaces them evenly. A group that is a little late catches up. If it is later, it
 *   counts as idle, and has only group_rate_burst tokens.
 * - No window of `per_ms` has more than `count` deliveries. */
#ifndef LOGD_GROUP_RATE_H
#define LOGD_GROUP_RATE_H

#include <stdint.h>

struct group_rate {
    uint64_t count;  /* 0: no limit; then none of the functions may be called */
    uint64_t per_ms; /* > 0 */
};

/* NULL is the bucket of an idle group. Free it with mem_free. The rate may change between calls;
 * then the window begins again. */
struct group_bucket;

/* At least 1. */
uint64_t group_rate_burst(struct group_rate rate);
uint64_t group_bucket_tokens(const struct group_bucket *self, struct group_rate rate,
                             uint64_t now_ms);
/* The time until it has a token; 0: it has one. */
uint64_t group_bucket_wait_ms(const struct group_bucket *self, struct group_rate rate,
                              uint64_t now_ms);
void group_bucket_take(struct group_bucket **self, struct group_rate rate, uint64_t now_ms,
                       uint64_t tokens);
/* Continue after another leader, whose last delivery was at least `ago_ms` ago. */
void group_bucket_restart(struct group_bucket **self, struct group_rate rate, uint64_t now_ms,
                          uint64_t ago_ms);

#endif
