/* when: reads the options or headers that say when a timer is due. Limits, and the expression and
 * zone of a schedule, are checked where the timer is stored. */
#ifndef COMMON_SCHEDULE_WHEN_H
#define COMMON_SCHEDULE_WHEN_H

#include "common/base/buf.h"

/* As they were typed. Those that were not given have no `data`. */
struct when_words {
    struct span after; /* this or `at`: the due time, or when a schedule begins */
    struct span at;
    struct span every; /* this or `cron` makes a schedule */
    struct span cron;
    struct span zone; /* of `at` and `cron` */
};

/* The fields of a Timer. Absent ones are 0 or empty. It borrows from the words. */
struct when {
    bool has_after_ms;
    uint64_t after_ms;
    uint64_t at_us; /* Record.not_before_us */
    uint64_t every_ms;
    struct span cron;
    struct span zone; /* only with `cron` */
};

/* Returns 0, or ERR_BAD_FORMAT and appends the field, the reason and an example to `why`. */
int when_parse(const struct when_words *words, struct buf *why, struct when *ret_when);

#endif
