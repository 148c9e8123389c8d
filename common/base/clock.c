/* clock: the system's clocks. */
#include "common/base/clock.h"

#include <time.h>

static uint64_t clock_read_us(clockid_t id)
{
    struct timespec now;
    (void) clock_gettime(id, &now); /* cannot fail for these ids */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

static uint64_t system_monotonic_us(void *ud)
{
    (void) ud;
    return clock_read_us(CLOCK_MONOTONIC);
}

static uint64_t system_real_us(void *ud)
{
    (void) ud;
    return clock_read_us(CLOCK_REALTIME);
}

static uint64_t system_boot_us(void *ud)
{
    (void) ud;
    return clock_read_us(CLOCK_BOOTTIME);
}

const struct timesource *timesource_system(void)
{
    static const struct timesource source = {system_monotonic_us, system_real_us, NULL,
                                             system_boot_us};
    return &source;
}

uint64_t clock_now_us(void)
{
    return timesource_monotonic_us(timesource_system());
}

uint64_t clock_real_us(void)
{
    return timesource_real_us(timesource_system());
}
