/* short_stints: lets stints (common/run/stint.h) end by a count instead of by time. */
#ifndef TESTS_LIB_SHORT_STINTS_H
#define TESTS_LIB_SHORT_STINTS_H

#include "common/run/stint.h"
#include "common/run/turns.h"

static unsigned short_stints_looks;

static inline uint64_t short_stints_read_us(void)
{
    static uint64_t now_us;
    now_us += STINT_US / short_stints_looks + 1;
    return now_us;
}

static inline void short_stints_ignore(void *ud, const struct turn *turn)
{
    (void) ud;
    (void) turn;
}

/* Until turns_stop, a stint ends after so many looks. The begin and end of a job count, too. */
static inline void short_stints_start(unsigned looks)
{
    short_stints_looks = looks;
    turns_start(&(struct turns_options){short_stints_read_us, short_stints_read_us,
                                        short_stints_read_us, short_stints_ignore, NULL});
}

#endif
