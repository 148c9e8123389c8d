/* position: parses a position in a stream, in the forms that people use. */
#ifndef COMMON_SHOW_POSITION_H
#define COMMON_SHOW_POSITION_H

#include <stdint.h>

#include "common/wire/client.pb-c.h"

struct position {
    Railgun__Start__At at;
    uint64_t value; /* an offset, a number of records, or microseconds since 1970 */
};

/* Parse first, latest, an offset, -N, or @TIME. Returns 0 or ERR_BAD_FORMAT. */
int position_parse(const char *text, struct position *ret_position);
/* Parse first, which gives 0, or @TIME. Returns 0 or ERR_BAD_FORMAT. */
int position_parse_time(const char *text, uint64_t *ret_us);
/* Where a trace begins unless the user says otherwise. */
#define TRACE_FROM_DEFAULT "@-24h"

#endif
