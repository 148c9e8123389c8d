/* peer_clock: see the header. Reads no clock itself. Must round each time towards the past. */
#include "common/bus/peer_clock.h"

/* How far `mark` is after `other`. Marks wrap around after 49 days. */
static int64_t mark_distance(uint32_t mark, uint32_t other)
{
    uint32_t distance = mark - other;
    return distance <= INT32_MAX ? (int64_t) distance : (int64_t) distance - (INT64_C(1) << 32);
}

uint32_t peer_clock_mark(uint64_t ms)
{
    return (uint32_t) ms != 0 ? (uint32_t) ms : UINT32_MAX;
}

/* The least that the peer's clock shows when ours shows `ms`. */
static uint32_t lower_bound(const struct peer_clock *self, uint64_t ms)
{
    enum { ROUNDING_MS = 2 }; /* of the arrival, and of the drift */
    uint64_t distance_ms = ms > self->arrival_ms ? ms - self->arrival_ms : self->arrival_ms - ms;
    uint64_t margin_ms = distance_ms / PEER_CLOCK_DRIFT_MS + ROUNDING_MS;
    return (uint32_t) (self->sample + ms - self->arrival_ms - margin_ms);
}

void peer_clock_note(struct peer_clock *self, uint32_t sample, uint64_t now_ms)
{
    struct peer_clock newer = {true, sample, now_ms};
    if (sample != 0 && (!self->is_known || mark_distance(lower_bound(&newer, now_ms),
                                                         lower_bound(self, now_ms)) > 0)) {
        *self = newer;
    }
}

uint32_t peer_clock_deadline(const struct peer_clock *self, uint64_t deadline_ms)
{
    return self->is_known ? peer_clock_mark(lower_bound(self, deadline_ms)) : 0;
}

uint64_t peer_clock_time(uint32_t mark, uint64_t now_ms)
{
    int64_t ms = (int64_t) now_ms + mark_distance(mark, (uint32_t) now_ms);
    return mark == 0 ? 0 : ms > 0 ? (uint64_t) ms : 1;
}
