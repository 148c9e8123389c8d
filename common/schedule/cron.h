/* cron: reads a cron expression, and finds its runs.
 *
 * The fields are [second] minute hour day month weekday. Each is a list of values, ranges or `*`,
 * which may have a /step. A range such as 22-2 wraps around. Months and weekdays also have names,
 * and Sunday is 0 or 7. The day L is the last of a month, MON#1 its first Monday, and MON#L its
 * last one. If neither day nor weekday begins with a star, it is enough that one of them matches.
 * There are also @hourly, @daily, @midnight, @weekly, @monthly, @yearly and @annually.
 *
 * If the expression names hours, a time that the zone's clocks skip runs at the end of the gap, and
 * one that they repeat runs the first time. Other expressions run whenever the clocks match. */
#ifndef COMMON_SCHEDULE_CRON_H
#define COMMON_SCHEDULE_CRON_H

#include "common/base/buf.h"

#define CRON_NEVER UINT64_MAX

enum { CRON_TEXT_SIZE_MAX = 512 };

/* A plain value, which owns nothing. Each field has a bit for each number that matches. */
struct cron {
    const struct zone *zone;
    uint64_t seconds;
    uint64_t minutes;
    uint64_t weekdays; /* seven bits for each week of a month: any, the first to fifth, the last */
    uint32_t hours;
    uint32_t days; /* bit 0: the last one */
    uint16_t months;
    bool takes_either; /* of `days` and `weekdays`; otherwise a date must match both */
    bool names_hours;
    bool needs_level_seven; /* it has a # or a range that wraps around */
    bool is_ambiguous; /* it has a ? as in Quartz, where Sunday is 1, and numbers of weekdays */
};

/* An empty zone is UTC. Returns 0; ERR_BAD_FORMAT, also for a date that never comes; or
 * ERR_NOT_FOUND if only the zone is unknown here. An error appends its field, the reason and an
 * example to `why`. */
int cron_parse(struct span text, struct span zone, struct buf *why, struct cron *ret_cron);

/* The first run after this time, in microseconds since 1970; CRON_NEVER if none is before 2400. */
uint64_t cron_next_us(const struct cron *self, uint64_t after_us);
/* The newest run at or before this time; 0 if there is none. */
uint64_t cron_newest_us(const struct cron *self, uint64_t until_us);

#endif
