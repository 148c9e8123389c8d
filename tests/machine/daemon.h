/* The faults of a node's machine: the content of the file `machine` in the node's folder. */
#ifndef TESTS_MACHINE_DAEMON_H
#define TESTS_MACHINE_DAEMON_H

#include <stdint.h>

struct machine_faults {
    int64_t clock_s;   /* how far the wall clock is ahead */
    int64_t sync_ms;   /* how much longer each sync takes */
    int64_t skipped_s; /* time that has passed at once: all clocks are this far ahead */
};

#endif
