/* zone: the time zones of tzdata. A zone is read once, and stays until the process ends.
 *
 * Times are seconds since 1970. A local time is a time plus the zone's offset. A NULL zone is UTC.
 * @thread any */
#ifndef COMMON_SCHEDULE_ZONE_H
#define COMMON_SCHEDULE_ZONE_H

#include "common/base/buf.h"

struct zone;

/* Find a zone by a name such as Europe/Berlin. An empty name is UTC, which needs no tzdata.
 * Returns 0, or ERR_NOT_FOUND and appends the reason to `why`. */
int zone_find(struct span name, struct buf *why, const struct zone **ret_zone);
/* Are the names equal, or do both mean UTC? */
bool zone_is_same(struct span one, struct span other);
/* The version of tzdata when it was first needed, such as "2025b"; "" if it is unknown. */
const char *zone_data_version(void);
/* The folder from which zones are read; "" if there is none. */
const char *zone_data_folder(void);

int64_t zone_offset_s(const struct zone *self, int64_t time_s);
/* Go from one time to another, forwards or backwards. If the zone's rules change on the way, tell
 * the first second beyond the nearest change. */
bool zone_changes(const struct zone *self, int64_t from_s, int64_t to_s, int64_t *ret_time_s);
/* When do the zone's clocks first show this local time, or jump over it? */
int64_t zone_reaches_s(const struct zone *self, int64_t local_s);
/* The highest local time that they have shown until this time. */
int64_t zone_reached_s(const struct zone *self, int64_t time_s);

#endif
