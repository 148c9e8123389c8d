/* stall: tells a part that works in rounds for how long its loop has stood still. The loop's own
 * time would hide a stall in this turn, and a machine that has slept. @thread loop */
#ifndef COMMON_RUN_STALL_H
#define COMMON_RUN_STALL_H

#include "common/base/clock.h"

struct stall {
    uint64_t awake_ms;
};

/* The time since stall_note_awake. More than a round means a stall. */
static inline uint64_t stall_gap_ms(const struct stall *self)
{
    return timesource_boot_us(timesource_system()) / 1000 - self->awake_ms;
}

/* Call it in each round. Returns the gap that ends now. */
static inline uint64_t stall_note_awake(struct stall *self)
{
    uint64_t gap_ms = stall_gap_ms(self);
    self->awake_ms += gap_ms;
    return gap_ms;
}

#endif
