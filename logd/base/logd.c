/* logd: functions of the daemon as a whole: loop, bus, clocks, and ending the process. */
#include "logd/base/logd.h"

#include "common/store/steady.h"
#include "logd/base/core.h"

enum { CLOCK_STEP_S = 60, TURN_OLD_US = 1000, SOON_PARTS = 20 };

enum { STATE_CONTROL_BYTES_MAX = 8 << 20 };

uint64_t logd_stalled_after_ms(const struct logd *self)
{
    return self->options.stalled_after_ms;
}

struct loop *logd_loop(struct logd *self)
{
    return self->loop;
}

struct events *logd_events(struct logd *self)
{
    return self->events;
}

struct members *logd_members(struct logd *self)
{
    return self->members;
}

struct metrics *logd_metrics(struct logd *self)
{
    return self->options.metrics;
}

/* Report jumps of the wall clock. No timer uses it. But unless a jump is saved, it would count as
 * time in which the machine was off, after a power loss. */
static void logd_watch_clock(struct logd *self)
{
    int64_t ahead_us = (int64_t) (self->turn_now.real_us - self->turn_now.steady_us);
    int64_t by_s = (ahead_us - self->clock_ahead_us) / 1000000;
    self->clock_ahead_us = ahead_us;
    if (by_s != 0) {
        logd_save_clock_within(self, 0);
    }
    if (by_s >= CLOCK_STEP_S || by_s <= -CLOCK_STEP_S) {
        (*self->count.clock_jumps)++;
        log_warn("the wall clock was set",
                 "by_s=%" PRId64 " action=\"ages and delays are not affected\"", by_s);
    }
}

struct logd_now logd_now(struct logd *self)
{
    if (self->turn_now.real_us == 0) {
        self->turn_now = (struct logd_now){.real_us = timesource_real_us(self->time),
                                           .steady_us = steady_us(self->steady)};
        logd_watch_clock(self);
    }
    return self->turn_now;
}

void logd_renew_now(struct logd *self)
{
    if (steady_us(self->steady) - self->turn_now.steady_us > TURN_OLD_US) {
        self->turn_now = (struct logd_now){0};
    }
}

void logd_save_clock_within(struct logd *self, uint64_t ms)
{
    if (self->clock_timer.due_ms > loop_now_ms(self->loop) + ms) {
        loop_timer_start(self->loop, &self->clock_timer, ms);
    }
}

void logd_fail(struct logd *self, const char *event, const char *detail)
{
    if (self->failed) {
        return;
    }
    self->failed = true;
    if (self->options.on_fail != NULL) {
        self->options.on_fail(self->options.ud, event, detail);
    }
}

void logd_save_soon(struct logd *self)
{
    uint64_t ms = self->options.save_ms / SOON_PARTS;
    if (!wheel_timer_is_running(&self->save_timer) ||
        self->save_timer.due_ms > loop_now_ms(self->loop) + ms) {
        loop_timer_start(self->loop, &self->save_timer, ms);
    }
}

void logd_start_saving(struct logd *self)
{
    if (!wheel_timer_is_running(&self->save_timer)) {
        loop_timer_start(self->loop, &self->save_timer, self->options.save_ms);
    } else if (self->database != NULL && self->unsaved_bytes >= STATE_CONTROL_BYTES_MAX &&
               self->save_timer.due_ms > loop_now_ms(self->loop)) {
        loop_timer_start(self->loop, &self->save_timer, 0);
    }
}

bool logd_expire_group(struct logd *self, struct stream *stream, uint64_t group_id,
                       const char *name)
{
    return self->callbacks->expire_group(self, stream, group_id, name);
}
