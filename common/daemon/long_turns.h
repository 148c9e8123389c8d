/* long_turns: shows the longest turns of a daemon's loop in its metrics and its log. */
#ifndef COMMON_DAEMON_LONG_TURNS_H
#define COMMON_DAEMON_LONG_TURNS_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/run/metrics.h"
#include "common/run/turns.h"

struct turn_times {
    uint64_t processor_us;
    uint64_t elapsed_us;
};

/* Starts as zeros. */
struct long_turns {
    uint64_t minute;
    struct turn_times longest[2]; /* in that minute, and in the one before */
    uint64_t count;
    uint64_t quiet_until_us;
    struct turn_times told; /* the longest that were logged since the quiet time began */
};

/* Measure the calling thread until turns_stop. */
void long_turns_start(struct long_turns *self, struct metrics *metrics);

/* Count a turn. Returns true if it deserves a line in the log: a long one does once in 10 s, and
 * meanwhile if it is twice as long as those before. */
bool long_turns_note(struct long_turns *self, const struct turn *turn, uint64_t now_us);
/* Of the last one to two minutes. */
struct turn_times long_turns_longest(struct long_turns *self, uint64_t now_us);
void long_turns_describe(const struct turn *turn, struct buf *out);

#endif
