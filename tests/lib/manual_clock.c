/* manual_clock: see the header. */
#include "tests/lib/manual_clock.h"

static uint64_t manual_monotonic_us(void *ud)
{
    return ((const struct timesource_manual *) ud)->monotonic_us;
}

static uint64_t manual_real_us(void *ud)
{
    return ((const struct timesource_manual *) ud)->real_us;
}

struct timesource timesource_manual_make(struct timesource_manual *hands)
{
    return (struct timesource){
        .monotonic_us = manual_monotonic_us, .real_us = manual_real_us, .ud = hands};
}
