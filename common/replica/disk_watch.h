/* disk_watch: says whether the disk of a journal is slow. It is slow from the moment when a write
 * has waited for DISK_SLOW_MS, until a write is done sooner, or none has waited for a while. An
 * idle journal needs no timer. @thread loop */
#ifndef COMMON_REPLICA_DISK_WATCH_H
#define COMMON_REPLICA_DISK_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/run/loop.h"
#include "common/store/journal.h"

enum { DISK_SLOW_MS = 2000 };

struct disk_watch {
    struct loop *loop;
    const struct journal *journal;
    struct wheel_timer timer;
    uint64_t durable_upto; /* at the last tick */
    unsigned waiting;      /* ticks in a row at which the same write has waited */
    unsigned idle;         /* ticks in a row without a write */
    bool is_slow;
};

void disk_watch_init(struct disk_watch *self, struct loop *loop);
void disk_watch_release(struct disk_watch *self);
/* Call it at the end of each turn, after the journal was submitted. The journal is borrowed until
 * the watch is released. Returns whether the disk is slow. */
bool disk_watch_turn(struct disk_watch *self, const struct journal *journal);

#endif
