/* time_slice: how long a thread runs at a time while others want its core. A thread with short
 * slices gets a core sooner after it wakes, but no larger share. New threads inherit the choice.
 * Linux before 6.12 ignores it. */
#ifndef COMMON_RUN_TIME_SLICE_H
#define COMMON_RUN_TIME_SLICE_H

/* In microseconds. */
enum time_slice {
    TIME_SLICE_SHORT = 300, /* for threads that each request passes through */
    TIME_SLICE_LONG = 3000,
};

/* For the calling thread, unless the operator has chosen a scheduling policy. */
void time_slice_set(enum time_slice slice);

#endif
