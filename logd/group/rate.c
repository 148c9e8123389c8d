/* rate: see the header. A token has `per_ms` parts, and each millisecond adds `count` parts, so
 * nothing is rounded. Must never read a clock. */
#include "logd/group/rate.h"

#include "common/base/invariant.h"
#include "common/base/minmax.h"

enum { BURST_MS = 20 }; /* a loop that is so late still reaches a high rate */

static uint64_t capacity(struct group_rate rate)
{
    return max_u64(rate.per_ms, rate.count * BURST_MS);
}

static uint64_t parts_at(const struct group_bucket *self, struct group_rate rate, uint64_t now_ms)
{
    uint64_t lack = self->parts != 0 ? self->lack * rate.per_ms / self->parts : 0;
    uint64_t passed_ms = now_ms - min_u64(now_ms, self->at_ms);
    lack = min_u64(lack, capacity(rate));
    return capacity(rate) - (passed_ms > lack / rate.count ? 0 : lack - passed_ms * rate.count);
}

uint64_t group_rate_burst(struct group_rate rate)
{
    return capacity(rate) / rate.per_ms;
}

uint64_t group_bucket_tokens(const struct group_bucket *self, struct group_rate rate,
                             uint64_t now_ms)
{
    return parts_at(self, rate, now_ms) / rate.per_ms;
}

uint64_t group_bucket_wait_ms(const struct group_bucket *self, struct group_rate rate,
                              uint64_t now_ms)
{
    uint64_t missing = rate.per_ms - min_u64(rate.per_ms, parts_at(self, rate, now_ms));
    return (missing + rate.count - 1) / rate.count;
}

void group_bucket_take(struct group_bucket *self, struct group_rate rate, uint64_t now_ms,
                       uint64_t tokens)
{
    uint64_t parts = parts_at(self, rate, now_ms);
    INVARIANT(tokens * rate.per_ms <= parts);
    group_bucket_empty(self, rate, now_ms);
    self->lack -= parts - tokens * rate.per_ms;
}

void group_bucket_empty(struct group_bucket *self, struct group_rate rate, uint64_t now_ms)
{
    *self = (struct group_bucket){.lack = capacity(rate), .parts = rate.per_ms, .at_ms = now_ms};
}
