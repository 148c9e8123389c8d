/* progress: shows the progress of long work on a terminal, and limits its rate. */
#include "adminctl/base/progress.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/clock.h"

enum { SHOW_EVERY_US = 200000 };

void progress_start(struct progress *self, const char *what, uint64_t total, uint64_t rate)
{
    *self = (struct progress){.what = what,
                              .total = total,
                              .rate = rate,
                              .started_us = clock_now_us(),
                              .on_terminal = isatty(STDERR_FILENO) == 1};
    self->shown_us = self->started_us;
}

static void show(struct progress *self, uint64_t now)
{
    double seconds = (double) (now - self->started_us) / 1e6;
    if (self->total > 0) {
        (void) fprintf(stderr, "\r%s %" PRIu64 " of %" PRIu64 " (%.0f %%, %.0f/s)\033[K",
                       self->what, self->count, self->total,
                       100.0 * (double) self->count / (double) self->total,
                       (double) self->count / seconds);
    } else {
        (void) fprintf(stderr, "\r%s %" PRIu64 " (%.0f/s)\033[K", self->what, self->count,
                       (double) self->count / seconds);
    }
    (void) fflush(stderr);
    self->shown_us = now;
}

void progress_step(struct progress *self, uint64_t more)
{
    self->count += more;
    if (self->rate == 0 && !self->on_terminal) {
        return;
    }
    uint64_t now = clock_now_us();
    if (self->rate > 0) {
        uint64_t due = self->started_us + self->count * 1000000 / self->rate;
        if (due > now + 1000) { /* avoids many short waits */
            (void) poll(NULL, 0, (int) ((due - now) / 1000));
            now = clock_now_us();
        }
    }
    if (self->on_terminal && now - self->shown_us >= SHOW_EVERY_US) {
        show(self, now);
    }
}

uint64_t progress_stop(struct progress *self)
{
    if (self->on_terminal && self->shown_us != self->started_us) {
        (void) fprintf(stderr, "\r\033[K");
    }
    return clock_now_us() - self->started_us;
}
