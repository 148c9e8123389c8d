/* date: reads and writes the dates of timers. It never guesses a zone. */
#ifndef COMMON_SCHEDULE_DATE_H
#define COMMON_SCHEDULE_DATE_H

#include "common/base/buf.h"

/* Read 2030-05-17T09:30:00.25+02:00 to microseconds since 1970, at least 1. A space may stand for
 * the T, and the seconds or the whole time may be missing. The date ends with Z, UTC, an offset or
 * a zone's name; otherwise `zone` must name one. Skipped and repeated times count as in cron.h.
 * A number of ten digits is in seconds since 1970, and one of thirteen in milliseconds.
 *
 * Returns 0, ERR_BAD_FORMAT, or ERR_NOT_FOUND for an unknown zone. An error appends the reason and
 * an example to `why`. */
int date_parse(struct span text, struct span zone, struct buf *why, uint64_t *ret_us);

/* Append 2030-05-17T09:30:00+02:00, with a fraction if there is one. If the zone is empty or
 * unknown, the date is in UTC and ends with Z. */
void date_append(struct buf *out, uint64_t time_us, struct span zone);

#endif
