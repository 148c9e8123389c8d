/* time_slice: see the header. Owns nothing. Must never change a thread's priority. */
#include "common/run/time_slice.h"

#include <sched.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

struct attributes { /* as in sched_setattr(2), which older C libraries lack */
    uint32_t size;
    uint32_t policy;
    uint64_t flags_and_priorities[2];
    uint64_t slice_ns;
    uint64_t deadline_and_period[2];
};

void time_slice_set(enum time_slice slice)
{
    struct attributes thread = {0};
    if (syscall(SYS_sched_getattr, 0, &thread, sizeof(thread), 0) == 0 &&
        thread.policy == SCHED_OTHER) {
        thread.slice_ns = (uint64_t) slice * 1000;
        (void) syscall(SYS_sched_setattr, 0, &thread, 0); /* any slice works */
    }
}
