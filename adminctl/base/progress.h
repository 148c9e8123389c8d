/* progress: shows the progress of long work on a terminal, and limits its rate. */
#ifndef ADMINCTL_BASE_PROGRESS_H
#define ADMINCTL_BASE_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct progress {
    const char *what; /* what is counted, for example "published" */
    uint64_t total;   /* 0: unknown */
    uint64_t rate;    /* items per second; 0: unlimited */
    uint64_t started_us;
    uint64_t shown_us;
    uint64_t count;
    bool on_terminal;
};

void progress_start(struct progress *self, const char *what, uint64_t total, uint64_t rate);
/* Call this after processing `more` items. Waits if the rate is too high. If standard error is a
 * terminal, updates the progress line now and then. */
void progress_step(struct progress *self, uint64_t more);
/* Clear the progress line. Returns microseconds since the start. */
uint64_t progress_stop(struct progress *self);

#endif
