/* vigil: busy-waits for the next frame. Owns nothing. Must never wait longer than its window, and
 * must let other threads run meanwhile. */
#include "common/run/vigil.h"

#include <sched.h>

#include "common/base/clock.h"

enum {
    TRUST_MAX = 8,
    /* With one publish at a time, every second wait is short: the client's next frame follows the
     * answer at once, but the answer takes long. Busy-waiting for it would be in vain. */
    TRUST_NEEDED = 2,
    TRUST_LOST = 4, /* how much `trust` falls after a window without an event */
};

static void vigil_trust(struct vigil *self, int change)
{
    self->trust += change;
    self->trust = self->trust > TRUST_MAX ? TRUST_MAX : self->trust;
    self->trust = self->trust < 0 ? 0 : self->trust;
}

int vigil_wait(struct vigil *self, int epoll_fd, struct epoll_event *events, int events_max,
               int timeout_ms)
{
    if (timeout_ms == 0 || self->window_us == 0) {
        return epoll_wait(epoll_fd, events, events_max, timeout_ms);
    }
    uint64_t began_us = clock_now_us();
    if (self->trust >= TRUST_NEEDED) {
        do {
            int count = epoll_wait(epoll_fd, events, events_max, 0);
            if (count != 0) {
                vigil_trust(self, 1);
                return count;
            }
            (void) sched_yield(); /* cannot fail */
        } while (clock_now_us() - began_us < self->window_us);
        vigil_trust(self, -TRUST_LOST);
        began_us = clock_now_us();
    }
    int count = epoll_wait(epoll_fd, events, events_max, timeout_ms);
    if (count > 0) {
        vigil_trust(self, clock_now_us() - began_us < self->window_us ? 1 : -1);
    }
    return count;
}
