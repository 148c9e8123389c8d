/* read_limit: see the header. Owns only numbers, and reads no clock. Must never stop readers. */
#include "logd/stream/read_limit.h"

#include "common/base/invariant.h"
#include "common/base/minmax.h"

enum {
    SLACK_US_MIN = 50,
    SLACK_US_MAX = 10000,
    SLACK_PER_PAUSE = 3,
    TRIP_US = 2000,    /* beside readers, an answer and the next publish may travel so long */
    SILENCE_MS = 1000, /* a shorter time without answered publishes may be a stall */
    BURST_BYTES_PER_US = 128,
    BURST_BYTES_MIN = 128 << 10,
    BURST_BYTES_MAX = 1 << 20,
    BURST_MS = 8,
};

void read_limit_init(struct read_limit *self)
{
    *self = (struct read_limit){.bytes_per_ms = READ_LIMIT_NONE, .slack_us = SLACK_US_MAX};
}

/* A flood always waits long, and must not take the whole node for that. */
static uint64_t least_limit(const struct read_limit *self)
{
    return max_u64(self->new_per_ms / 2, READ_LIMIT_MIN);
}

static uint64_t next_limit(const struct read_limit *self, uint64_t wait_us, uint64_t read_per_ms)
{
    if (wait_us > self->usual_us + self->slack_us && read_per_ms != 0) {
        return min_u64(self->bytes_per_ms, read_per_ms) / 2;
    }
    if (!self->is_busy) {
        return 2 * self->bytes_per_ms;
    }
    /* A queue that builds up here stays for long, so readers begin slowly. */
    return min_u64(self->bytes_per_ms + self->bytes_per_ms / 8, 2 * (read_per_ms + READ_LIMIT_MIN));
}

static uint64_t next_usual_us(const struct read_limit *self, uint64_t wait_us, uint64_t read_per_ms)
{
    bool is_calm = self->bytes_per_ms == least_limit(self) || read_per_ms < READ_LIMIT_MIN / 2;
    if (wait_us < self->usual_us / 8) { /* the load has changed, and readers may cause this wait */
        return is_calm ? wait_us : wait_us / 4;
    }
    if (!is_calm && wait_us >= self->usual_us / 2) {
        return self->usual_us;
    }
    uint64_t most_us = 2 * (self->usual_us + self->slack_us); /* so one stall counts little */
    return (7 * self->usual_us + min_u64(wait_us, most_us)) / 8;
}

static void judge_period(struct read_limit *self, uint64_t passed_ms)
{
    const struct read_period *period = &self->period;
    uint64_t wait_us = period->waited_us / period->publishes;
    uint64_t gap_us = passed_ms * 1000 / period->publishes;
    uint64_t read_per_ms = period->read_bytes / passed_ms;
    /* The less programs pause between publishes, the more each delay costs them. */
    uint64_t pause_us = gap_us - min_u64(gap_us, wait_us + TRIP_US);
    self->is_busy = pause_us == 0;
    self->usual_us = next_usual_us(self, wait_us, read_per_ms);
    self->slack_us = min_u64(SLACK_US_MIN + SLACK_PER_PAUSE * pause_us, SLACK_US_MAX) +
                     min_u64(self->usual_us / 2, SLACK_US_MAX);
    self->new_per_ms = (3 * self->new_per_ms + period->new_bytes / passed_ms) / 4;
    uint64_t limit = next_limit(self, wait_us, read_per_ms);
    self->bytes_per_ms = min_u64(max_u64(limit, least_limit(self)), READ_LIMIT_NONE);
}

void read_limit_advance(struct read_limit *self, uint64_t now_ms)
{
    INVARIANT(now_ms >= self->period.began_ms);
    uint64_t passed_ms = now_ms - self->period.began_ms;
    /* Answers come in waves, and a period should have two of them. */
    uint64_t period_ms =
        min_u64(max_u64(2 * self->usual_us / 1000, READ_LIMIT_PERIOD_MS), SILENCE_MS / 4);
    if (passed_ms >= SILENCE_MS) {
        self->bytes_per_ms = READ_LIMIT_NONE;
        self->slack_us = SLACK_US_MAX;
        self->is_busy = false;
    } else if (passed_ms >= period_ms && self->period.publishes != 0) {
        judge_period(self, passed_ms);
    } else {
        return;
    }
    self->period = (struct read_period){.began_ms = now_ms};
}

void read_limit_note_publish(struct read_limit *self, uint64_t waited_us)
{
    self->period.publishes++;
    self->period.waited_us += waited_us;
}

void read_limit_note_new(struct read_limit *self, uint64_t bytes)
{
    self->period.new_bytes += bytes;
}

void read_limit_note_read(struct read_limit *self, uint64_t bytes)
{
    self->period.read_bytes += bytes;
}

uint64_t read_limit_burst(const struct read_limit *self)
{
    uint64_t bytes = max_u64(self->slack_us * BURST_BYTES_PER_US, BURST_BYTES_MIN);
    return min_u64(min_u64(bytes, self->bytes_per_ms * BURST_MS), BURST_BYTES_MAX);
}

uint64_t read_limit_seal_ms(const struct read_limit *self, uint64_t bytes)
{
    return self->is_busy ? bytes / max_u64(self->new_per_ms * 9 / 8, READ_LIMIT_MIN) : 0;
}
