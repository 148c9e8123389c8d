/* log_clock: the rule of a stream's time. Leases, TTLs, ages, windows and delays are measured by
 * the stream's own clock, never by a date. That clock may lose time, but must never gain any.
 *
 * 1. The leader's clock is the stream's clock. It runs with the machine's steady clock.
 * 2. Every other replica keeps a lower bound, which it learns from entries and from what the others
 *    tell it. A bound is good for the entries up to some term, because a later leader may have lost
 *    time. So news of a later term, or from the leader, replaces the bound. Other news of the same
 *    term can only raise it.
 * 3. A new leader continues from its bound. Its voters have told it theirs, so it loses no time
 *    that one of them has counted.
 * 4. No steady clock counts while machines are off. Each replica guesses that time by its own wall
 *    clock, and a new leader adds what a majority has guessed. It always counts for delays. It
 *    counts for ages only in a table.
 * 5. A table with one replica has no voters to ask. It counts its guess for ages as far as the date
 *    of most nodes confirms it. So a standalone node never does.
 *
 * Dates are another matter: see timeline.h. Pure values. */
#ifndef LOGD_RECORDS_LOG_CLOCK_H
#define LOGD_RECORDS_LOG_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

enum {
    LOG_CLOCK_DRIFT = 2000,    /* two steady clocks may drift apart by one part in this many */
    LOG_CLOCK_GUESSES_MAX = 7, /* a stream has at most eight members */
};

/* This machine's clocks now: see common/store/steady.h. */
struct own_time {
    uint64_t steady_us;
    uint64_t off_us;
};

/* What a replica knows at one moment. */
struct log_time {
    uint64_t term;      /* it is good for the entries up to this term */
    uint64_t steady_us; /* the clock for ages */
    uint64_t wait_us;   /* the clock for delays */
    uint64_t guess_us;  /* wait_us, and the time that nobody has counted */
};

/* A zeroed struct shows this machine's clocks. Differences are modulo 2^64. Any earlier state stays
 * true, so it need not be saved after each change. */
struct log_clock {
    bool is_known; /* otherwise any news replaces it, and it is neither told nor saved */
    /* The other replicas that have told a guess for `term`; 0: unused. Not saved. */
    uint32_t guessers[LOG_CLOCK_GUESSES_MAX];
    uint64_t term;
    uint64_t ahead_us;       /* steady_us minus the machine's steady clock */
    uint64_t off_us;         /* wait_us minus steady_us */
    uint64_t guess_ahead_us; /* guess_us minus the machine's clock for delays */
    uint64_t learnt_us;      /* since then, the bound allows for drift; 0: this replica has led */
    uint64_t unconfirmed_us; /* the part of off_us that waits for rule 5; not saved */
    uint64_t guesses_ahead_us[LOG_CLOCK_GUESSES_MAX]; /* of this machine's steady clock */
};

struct log_time log_clock_read(const struct log_clock *self, struct own_time now);

/* Show this time until there is news. */
void log_clock_assume(struct log_clock *self, struct own_time now, uint64_t steady_us,
                      uint64_t off_us);

/* News for a follower: an applied entry with this steady time (timeline_steady), or the time of
 * another replica. Both return true if the change is worth saving. */
bool log_clock_apply(struct log_clock *self, struct own_time now, uint64_t term, uint64_t steady_us,
                     uint64_t off_us);
bool log_clock_hear(struct log_clock *self, struct own_time now, const struct log_time *told,
                    uint32_t node, bool is_leader);

/* Begin to lead, after all entries of earlier leaders were applied. Returns true if that has added
 * time. */
bool log_clock_lead(struct log_clock *self, struct own_time now, unsigned voters, bool is_table);
/* By the date, the clock for ages should show `dated_us`; 0: the date is not known. Call it before
 * the leader's first entry with a time. Returns true if it has added time. */
bool log_clock_confirm(struct log_clock *self, struct own_time now, uint64_t dated_us);
/* The leader has applied an entry of its own. Returns true if the change is worth saving. */
bool log_clock_apply_own(struct log_clock *self, uint64_t term);

#endif
