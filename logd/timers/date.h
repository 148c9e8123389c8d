/* timers_date: the date for timers. Unlike stream_wall_us, it waits until enough clocks are known,
 * because a run cannot be taken back. */
#ifndef LOGD_TIMERS_DATE_H
#define LOGD_TIMERS_DATE_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

#define TIMERS_LACK_DATE "the clocks of most replicas are not known yet"

struct timers_date {
    uint64_t reached_us; /* most clocks have reached it: timers fire by this one */
    uint64_t likely_us;  /* not earlier; delays begin here */
};
/* Returns false if it is not known. */
bool timers_date(const struct stream *stream, struct timers_date *ret_date);

#endif
