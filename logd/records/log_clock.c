/* log_clock: see the header. Reads no clock, and sends nothing. */
#include "logd/records/log_clock.h"

#include <string.h>

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "logd/records/timeline.h"

enum { WORTH_SAVING_US = 500000 };

static uint64_t excess(uint64_t value, uint64_t limit)
{
    return value > limit ? value - limit : 0;
}

/* A crash sets the machine's clocks back a little. That must not wrap a time around. */
static uint64_t shifted(uint64_t time_us, uint64_t by_us)
{
    return time_us + by_us <= INT64_MAX ? time_us + by_us : 0;
}

/* The leader's clock has also drifted while this machine was off. */
static uint64_t own_off_us(const struct log_clock *self, struct own_time now)
{
    return now.off_us - (self->learnt_us != 0 ? now.off_us / LOG_CLOCK_DRIFT : 0);
}

struct log_time log_clock_read(const struct log_clock *self, struct own_time now)
{
    uint64_t since_us = self->learnt_us != 0 ? excess(now.steady_us, self->learnt_us) : 0;
    uint64_t own_us = now.steady_us - since_us / LOG_CLOCK_DRIFT;
    struct log_time time = {.term = self->term, .steady_us = shifted(own_us, self->ahead_us)};
    time.wait_us = shifted(time.steady_us, self->off_us);
    time.guess_us =
        max_u64(time.wait_us, shifted(own_us + own_off_us(self, now), self->guess_ahead_us));
    return time;
}

static void set(struct log_clock *self, struct own_time now, const struct log_time *time)
{
    INVARIANT(time->term >= self->term);
    self->term = time->term;
    self->ahead_us = time->steady_us - now.steady_us;
    self->off_us = time->wait_us - time->steady_us;
    self->guess_ahead_us =
        max_u64(time->wait_us, time->guess_us) - now.steady_us - own_off_us(self, now);
}

/* Set the clock, and forget all guesses. */
static void replace(struct log_clock *self, struct own_time now, struct log_time time)
{
    time.guess_us = 0;
    set(self, now, &time);
    self->is_known = true;
    self->unconfirmed_us = 0;
    memset(self->guessers, 0, sizeof(self->guessers));
}

void log_clock_assume(struct log_clock *self, struct own_time now, uint64_t steady_us,
                      uint64_t off_us)
{
    self->learnt_us = 0;
    replace(self, now, (struct log_time){self->term, steady_us, steady_us + off_us, 0});
    self->is_known = false;
}

/* --- following --- */

static bool is_far(uint64_t a_us, uint64_t b_us)
{
    return max_u64(a_us, b_us) - min_u64(a_us, b_us) > WORTH_SAVING_US;
}

static bool learn(struct log_clock *self, struct own_time now, const struct log_time *news,
                  bool is_from_leader)
{
    if (news->term < self->term) {
        return false;
    }
    struct log_time old = log_clock_read(self, now);
    bool is_outdated = !self->is_known || news->term > self->term;
    bool replaces = is_outdated || is_from_leader;
    if (!replaces && news->steady_us <= old.steady_us && news->wait_us <= old.wait_us) {
        return false;
    }
    self->learnt_us = now.steady_us;
    if (replaces) {
        replace(self, now, *news);
    } else {
        set(self, now,
            &(struct log_time){news->term, max_u64(old.steady_us, news->steady_us),
                               max_u64(old.wait_us, news->wait_us), old.guess_us});
    }
    struct log_time time = log_clock_read(self, now);
    return is_outdated || is_far(old.steady_us, time.steady_us) ||
           is_far(old.wait_us, time.wait_us) || is_far(old.guess_us, time.guess_us);
}

bool log_clock_apply(struct log_clock *self, struct own_time now, uint64_t term, uint64_t steady_us,
                     uint64_t off_us)
{
    uint64_t least_us = excess(steady_us, TIMELINE_TOLERATED_US);
    return learn(self, now, &(struct log_time){term, least_us, least_us + off_us, 0}, false);
}

bool log_clock_hear(struct log_clock *self, struct own_time now, const struct log_time *told,
                    uint32_t node, bool is_leader)
{
    bool has_changed = learn(self, now, told, is_leader);
    if (told->term != self->term || told->guess_us <= told->wait_us) {
        return has_changed;
    }
    for (unsigned i = 0; i < LOG_CLOCK_GUESSES_MAX; i++) {
        if (self->guessers[i] == node || self->guessers[i] == 0) {
            self->guessers[i] = node;
            self->guesses_ahead_us[i] = told->guess_us - now.steady_us;
            break;
        }
    }
    return has_changed;
}

/* --- leading --- */

/* The latest time that this many guesses have reached; 0: there are fewer. */
static uint64_t agreed_us(const struct log_clock *self, struct own_time now, unsigned needed)
{
    uint64_t guesses_us[LOG_CLOCK_GUESSES_MAX + 1] = {log_clock_read(self, now).guess_us};
    unsigned count = 1;
    for (unsigned i = 0; i < LOG_CLOCK_GUESSES_MAX && self->guessers[i] != 0; i++) {
        guesses_us[count++] = now.steady_us + self->guesses_ahead_us[i];
    }
    uint64_t latest_us = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned reached = 0;
        for (unsigned k = 0; k < count; k++) {
            reached += guesses_us[k] >= guesses_us[i];
        }
        latest_us = reached >= needed ? max_u64(latest_us, guesses_us[i]) : latest_us;
    }
    return latest_us;
}

bool log_clock_lead(struct log_clock *self, struct own_time now, unsigned voters, bool is_table)
{
    struct log_time time = log_clock_read(self, now);
    uint64_t missed_us = excess(agreed_us(self, now, voters / 2 + 1), time.wait_us);
    time.wait_us += missed_us;
    time.steady_us += is_table && voters > 1 ? missed_us : 0;
    self->learnt_us = 0;
    replace(self, now, time);
    self->unconfirmed_us = is_table && voters <= 1 ? missed_us : 0;
    return missed_us != 0;
}

bool log_clock_confirm(struct log_clock *self, struct own_time now, uint64_t dated_us)
{
    uint64_t missed_us =
        min_u64(self->unconfirmed_us, excess(dated_us, log_clock_read(self, now).steady_us));
    self->ahead_us += missed_us;
    self->off_us -= missed_us;
    self->unconfirmed_us = 0;
    return missed_us != 0;
}

bool log_clock_apply_own(struct log_clock *self, uint64_t term)
{
    bool is_first = !self->is_known || term > self->term;
    self->term = max_u64(self->term, term);
    self->is_known = true;
    return is_first;
}
