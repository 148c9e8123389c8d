/* manual_clock: a clock that tests set. */
#ifndef TESTS_LIB_MANUAL_CLOCK_H
#define TESTS_LIB_MANUAL_CLOCK_H

#include "common/base/clock.h"

struct timesource_manual {
    uint64_t monotonic_us;
    uint64_t real_us;
};
struct timesource timesource_manual_make(struct timesource_manual *hands);

#endif
