/* burst: see the header. Owns only numbers, and reads no clock. Must never let a steady load count
 * as a series of bursts. */
#include "logd/recovery/burst.h"

#include "common/base/invariant.h"

enum { SAMPLE_MS_MIN = 500 }; /* over a shorter time, one large batch would look like a burst */

void burst_sample(struct burst *self, uint64_t now_ms, uint64_t written_bytes)
{
    INVARIANT(now_ms >= self->sampled_ms && written_bytes >= self->sampled_bytes);
    uint64_t passed_ms = now_ms - self->sampled_ms;
    if (passed_ms < SAMPLE_MS_MIN) {
        return;
    }
    if ((written_bytes - self->sampled_bytes) / passed_ms >= BURST_BYTES_PER_S / 1000) {
        self->began_ms = now_ms < self->until_ms ? self->began_ms : now_ms;
        self->until_ms = now_ms + BURST_PAUSE_MS;
    }
    self->sampled_ms = now_ms;
    self->sampled_bytes = written_bytes;
}

bool burst_is_under_way(const struct burst *self, uint64_t now_ms, uint64_t longest_ms)
{
    return now_ms < self->until_ms && now_ms - self->began_ms < longest_ms;
}
