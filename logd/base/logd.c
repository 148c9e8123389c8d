/* logd: functions of the daemon as a whole: loop, bus, clocks, and ending the process. */
#include "logd/base/logd.h"

#include "common/store/steady.h"
#include "logd/base/core.h"

enum { CLOCK_STEP_S = 60 };

enum { STATE_CONTROL_BYTES_MAX = 8 << 20 };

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

/* Report jumps of the wall clock. Nothing else has to be done, because no timer uses the wall
 * clock. */
static void logd_watch_clock(struct logd *self)
{
    int64_t ahead_us = (int64_t) (self->turn_now.real_us - self->turn_now.steady_us);
    int64_t by_s = (ahead_us - self->clock_ahead_us) / 1000000;
    self->clock_ahead_us = ahead_us;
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

uint64_t logd_wait_ms(struct logd *self)
{
    return steady_wait_us(self->steady) / 1000;
}

uint64_t logd_date_of_us(struct logd *self, uint64_t wait_ms)
{
    return timesource_real_us(self->time) + (wait_ms - logd_wait_ms(self)) * 1000;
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
