/* short_stints: lets stints (common/run/stint.h) end by a count instead of by time. */
#ifndef TESTS_LIB_SHORT_STINTS_H
#define TESTS_LIB_SHORT_STINTS_H

#include "common/run/stint.h"
#include "common/run/turns.h"

enum { SHORT_STINT_LOOKS = 32 }; /* each look at a stint counts, and each begin and end of a job */

/* A look reads two clocks. */
static inline uint64_t short_stints_read_us(void)
{
    static uint64_t now_us;
    now_us += STINT_US / (2 * SHORT_STINT_LOOKS) + 1;
    return now_us;
}

static inline void short_stints_ignore(void *ud, const struct turn *turn)
{
    (void) ud;
    (void) turn;
}

/* Until turns_stop. */
static inline void short_stints_start(void)
{
    turns_start(&(struct turns_options){short_stints_read_us, short_stints_read_us,
                                        short_stints_read_us, short_stints_ignore, NULL});
}

#endif
