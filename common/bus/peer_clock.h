/* peer_clock: a lower bound of another process's clock, so that a request can carry its deadline in
 * the clock of its receiver. The two clocks need not agree, and no extra message is needed.
 *
 * Some messages carry a sample of their sender's clock. When the sample arrives, that clock shows
 * at least as much. So the bound is the best sample, plus the time since its arrival, minus the
 * possible drift. A delay only makes the bound lower, and so deadlines earlier.
 *
 * The bound is wrong if the peer's clock stands still, as it may in a frozen virtual machine.
 *
 * A *mark* is a time in a message: the low 32 bits of the milliseconds. The mark 0 means none. */
#ifndef COMMON_BUS_PEER_CLOCK_H
#define COMMON_BUS_PEER_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* The peer's clock may lose one millisecond in so many. That is NTP's limit for two clocks. */
enum { PEER_CLOCK_DRIFT_MS = 1000 };

/* It begins zeroed. */
struct peer_clock {
    bool is_known;
    uint32_t sample;
    uint64_t arrival_ms; /* of the sample, in our clock */
};

/* The mark for a time of our own clock. */
uint32_t peer_clock_mark(uint64_t ms);
/* Take the peer's mark. Read `now_ms` after its message has arrived. */
void peer_clock_note(struct peer_clock *self, uint32_t sample, uint64_t now_ms);
/* A mark that the peer's clock has reached when our clock shows `deadline_ms`. Returns 0 if the
 * peer has sent no sample. */
uint32_t peer_clock_deadline(const struct peer_clock *self, uint64_t deadline_ms);
/* The time of our own clock for a mark that is less than 24 days away from `now_ms`. It is never 0,
 * unless the mark is. */
uint64_t peer_clock_time(uint32_t mark, uint64_t now_ms);

#endif
