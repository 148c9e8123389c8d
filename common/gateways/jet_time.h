/* jet_time: times and durations as JetStream writes them. No I/O. */
#ifndef COMMON_GATEWAYS_JET_TIME_H
#define COMMON_GATEWAYS_JET_TIME_H

#include "common/base/json_writer.h"

/* Append a time as in RFC 3339, without quotes. */
void jet_time_append(struct buf *out, uint64_t us);
void jet_time_put(struct json_writer *out, const char *name, uint64_t us);
/* The reverse. Returns 0 if it is malformed. */
uint64_t jet_time_read(struct span time);
/* Read a duration as Go writes it, such as "1m2.5s". Returns 0 if it is malformed. */
uint64_t jet_duration_ms(struct span text);

#endif
