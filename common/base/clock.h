/* clock: a source of time that is passed to functions, so that tests can set the time. */
#ifndef COMMON_BASE_CLOCK_H
#define COMMON_BASE_CLOCK_H

#include <stddef.h>
#include <stdint.h>

/* A source of time. Zero the struct and set the first two functions; `ud` is passed to them. */
struct timesource {
    uint64_t (*monotonic_us)(void *ud); /* never goes back; not related to the date */
    uint64_t (*real_us)(void *ud);      /* microseconds since 1970, may jump */
    void *ud;
    /* Like monotonic_us, but also counts while the machine sleeps. NULL: monotonic_us is used. */
    uint64_t (*boot_us)(void *ud);
};

/* The system's clocks. Never freed. @thread any */
const struct timesource *timesource_system(void);

static inline uint64_t timesource_monotonic_us(const struct timesource *self)
{
    return self->monotonic_us(self->ud);
}

static inline uint64_t timesource_monotonic_ms(const struct timesource *self)
{
    return self->monotonic_us(self->ud) / 1000;
}

static inline uint64_t timesource_boot_us(const struct timesource *self)
{
    return self->boot_us != NULL ? self->boot_us(self->ud) : self->monotonic_us(self->ud);
}

static inline uint64_t timesource_real_us(const struct timesource *self)
{
    return self->real_us(self->ud);
}

/* The times of timesource_system. */
uint64_t clock_now_us(void); /* monotonic */
uint64_t clock_real_us(void);

#endif
