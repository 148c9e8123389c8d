/* stall: see the header. Reads the clock that also runs while the machine sleeps. */
#include "common/run/stall.h"

#include "common/run/loop.h"

static uint64_t gap_ms(const struct stall *self)
{
    return timesource_boot_us(timesource_system()) / 1000 - self->awake_ms;
}

uint64_t stall_note_awake(struct stall *self)
{
    uint64_t gap = gap_ms(self);
    self->awake_ms += gap;
    return gap;
}

static void report_stall(struct stall_watch *self)
{
    self->has_stalled = true;
    self->on_stall(self->ud);
}

void stall_watch_check(struct stall_watch *self)
{
    if (gap_ms(&self->stall) >= self->stall_ms) {
        (void) stall_note_awake(&self->stall); /* so that the stall is reported once */
        report_stall(self);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct stall_watch *self = ud;
    loop_timer_start(self->loop, timer, self->round_ms);
    if (stall_note_awake(&self->stall) >= self->stall_ms) {
        report_stall(self);
    }
    bool has_stalled = self->has_stalled;
    self->has_stalled = false;
    self->on_round(self->ud, has_stalled);
}

void stall_watch_start(struct stall_watch *self, struct owner *owner)
{
    (void) stall_note_awake(&self->stall); /* there was no round yet */
    owner_timer(owner, &self->timer, on_timer, self);
    loop_timer_start(self->loop, &self->timer, self->round_ms);
}
