/* disk_watch: see the header. Counts ticks instead of reading a clock. Otherwise the disk would
 * seem to be slow after the whole process was suspended. */
#include "common/replica/disk_watch.h"

enum {
    TICK_MS = 250,
    SLOW_TICKS = DISK_SLOW_MS / TICK_MS,
    FORGET_TICKS = 10000 / TICK_MS,
};

static void on_tick(struct wheel_timer *timer, void *ud)
{
    struct disk_watch *self = ud;
    uint64_t durable_upto = journal_durable_upto(self->journal);
    bool has_writes = journal_queued_bytes(self->journal) != 0;
    if (durable_upto != self->durable_upto) {
        self->is_slow = self->waiting >= SLOW_TICKS;
        self->durable_upto = durable_upto;
        self->waiting = 0;
    } else if (has_writes && ++self->waiting >= SLOW_TICKS) {
        self->is_slow = true;
    }
    self->idle = has_writes ? 0 : self->idle + 1;
    self->is_slow = self->is_slow && self->idle < FORGET_TICKS;
    if (has_writes || self->is_slow) {
        loop_timer_start(self->loop, timer, TICK_MS);
    }
}

void disk_watch_init(struct disk_watch *self, struct loop *loop)
{
    *self = (struct disk_watch){.loop = loop};
    wheel_timer_init(&self->timer, on_tick, self);
}

void disk_watch_release(struct disk_watch *self)
{
    wheel_cancel(loop_wheel(self->loop), &self->timer);
}

bool disk_watch_turn(struct disk_watch *self, const struct journal *journal)
{
    if (!wheel_timer_is_running(&self->timer) && journal_queued_bytes(journal) != 0) {
        self->journal = journal;
        self->durable_upto = journal_durable_upto(journal);
        self->waiting = 0;
        loop_timer_start(self->loop, &self->timer, TICK_MS);
    }
    return self->is_slow;
}
