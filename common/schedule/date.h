/* date: reads and writes dates in the form of RFC 3339: for timers, positions and JetStream. */
#ifndef COMMON_SCHEDULE_DATE_H
#define COMMON_SCHEDULE_DATE_H

#include "common/base/buf.h"

/* Read a timer's date, such as 2030-05-17T09:30:00.25+02:00, to microseconds since 1970: at least
 * 1, and rounded up, so that no timer is early. A space may stand for the T, and the seconds or the
 * whole time may be missing. The date ends with Z, UTC, an offset or a zone's name; otherwise
 * `zone` must name one. Skipped and repeated times count as in cron.h.
 * A number of ten digits is in seconds since 1970, and one of thirteen in milliseconds.
 *
 * Returns 0, ERR_BAD_FORMAT, or ERR_NOT_FOUND for an unknown zone. An error appends the reason and
 * an example to `why`. */
int date_parse(struct span text, struct span zone, struct buf *why, uint64_t *ret_us);

/* Read a date like date_parse, but round down, accept no names of zones, and take UTC by default.
 * A space may stand for the + of an offset, as in a URL. Returns false if it is malformed. */
bool date_read(struct span text, uint64_t *ret_us);
/* The same for seconds since 1970, such as 1795000000.25. */
bool date_read_seconds(struct span text, uint64_t *ret_us);

/* Append 2030-05-17T09:30:00+02:00, with a fraction if there is one. If the zone is empty or
 * unknown, the date is in UTC and ends with Z. */
void date_append(struct buf *out, uint64_t time_us, struct span zone);

#endif
