/* long_turns: see the header. Owns nothing. Must never fill the log, nor wake an idle daemon. */
#include "common/daemon/long_turns.h"

#include <ctype.h>
#include <inttypes.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"

enum {
    LONG_PROCESSOR_US = 30 * 1000,
    LONG_ELAPSED_US = 250 * 1000,
    QUIET_US = 10 * 1000 * 1000,
    MINUTE_US = 60 * 1000 * 1000,
};

static struct turn_times longer(struct turn_times a, struct turn_times b)
{
    return (struct turn_times){max_u64(a.processor_us, b.processor_us),
                               max_u64(a.elapsed_us, b.elapsed_us)};
}

static void forget_old(struct long_turns *self, uint64_t now_us)
{
    uint64_t minute = now_us / MINUTE_US;
    if (minute != self->minute) {
        self->longest[1] = minute == self->minute + 1 ? self->longest[0] : (struct turn_times){0};
        self->longest[0] = (struct turn_times){0};
        self->minute = minute;
    }
}

struct turn_times long_turns_longest(struct long_turns *self, uint64_t now_us)
{
    forget_old(self, now_us);
    return longer(self->longest[0], self->longest[1]);
}

static bool is_long(const struct turn *turn)
{
    return turn->processor_us >= LONG_PROCESSOR_US || turn->elapsed_us >= LONG_ELAPSED_US;
}

bool long_turns_note(struct long_turns *self, const struct turn *turn, uint64_t now_us)
{
    struct turn_times times = {turn->processor_us, turn->elapsed_us};
    forget_old(self, now_us);
    self->longest[0] = longer(self->longest[0], times);
    if (!is_long(turn)) {
        return false;
    }
    self->count++;
    if (now_us >= self->quiet_until_us) {
        self->quiet_until_us = now_us + QUIET_US;
        self->told = (struct turn_times){0};
    }
    if (times.processor_us < max_u64(2 * self->told.processor_us, LONG_PROCESSOR_US) &&
        times.elapsed_us < max_u64(2 * self->told.elapsed_us, LONG_ELAPSED_US)) {
        return false;
    }
    self->told = longer(self->told, times);
    return true;
}

void long_turns_describe(const struct turn *turn, struct buf *out)
{
    const ProtobufCEnumValue *type =
        protobuf_c_enum_descriptor_get_value(&railgun__bus_type__descriptor, turn->job.bus_type);
    buf_printf(out, "processor_ms=%" PRIu64 " elapsed_ms=%" PRIu64 " doing=\"%s",
               turn->processor_us / 1000, turn->elapsed_us / 1000,
               turn->job.what != NULL ? turn->job.what : "other work");
    if (turn->job.bus_type != 0 && type != NULL) {
        buf_append_byte(out, ':');
        for (const char *at = type->name + strlen("BUS"); *at != '\0'; at++) {
            buf_append_byte(out, (uint8_t) (*at == '_' ? ' ' : tolower(*at)));
        }
    }
    buf_append_byte(out, '"');
    if (turn->stream_path.size != 0) {
        buf_printf(out, " stream=\"%s\"", STR_ESCAPE(512, turn->stream_path));
    }
}

/* The line is no warning: a busy machine is cause enough. */
static void on_turn(void *ud, const struct turn *turn)
{
    bool is_news = long_turns_note(ud, turn, clock_now_us());
    if (is_long(turn)) {
        LOCAL_BUF(text);
        long_turns_describe(turn, &text);
        log_line(is_news ? LOG_LEVEL_INFO : LOG_LEVEL_DEBUG, "long turn", "%s", buf_text(&text));
    }
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    struct long_turns *self = ud;
    struct turn_times longest = long_turns_longest(self, clock_now_us());
    metrics_put(out, "railgun_turn_processor_us_max", longest.processor_us,
                "The longest turn of the event loop in the last one to two minutes, in processor "
                "time. All requests wait while a turn lasts.");
    metrics_put(out, "railgun_turn_elapsed_us_max", longest.elapsed_us,
                "The longest turn of the event loop in the last one to two minutes, including "
                "waits for a disk or a core.");
    metrics_put(out, "railgun_long_turns_total", self->count,
                "Turns of the event loop that took 30 ms of processor time, or 250 ms in all.");
}

static uint64_t read_us(clockid_t id)
{
    struct timespec now = {0};
    (void) clock_gettime(id, &now); /* fails only for an unknown clock */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

static uint64_t read_coarse_us(void)
{
    return read_us(CLOCK_MONOTONIC_COARSE);
}

static uint64_t read_processor_us(void)
{
    return read_us(CLOCK_THREAD_CPUTIME_ID);
}

void long_turns_start(struct long_turns *self, struct metrics *metrics)
{
    metrics_source(metrics, put_metrics, self);
    turns_start(&(struct turns_options){.now_us = clock_now_us,
                                        .coarse_us = read_coarse_us,
                                        .processor_us = read_processor_us,
                                        .on_turn = on_turn,
                                        .ud = self});
}
