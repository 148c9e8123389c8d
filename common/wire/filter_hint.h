/* filter_hint: finds a key filter that is valid, but evidently misses its aim. NATS's wildcard `>`
 * is an ordinary word in a filter, so `eu.>` would match next to nothing. */
#ifndef COMMON_WIRE_FILTER_HINT_H
#define COMMON_WIRE_FILTER_HINT_H

#include "common/base/buf.h"

/* Returns true if a matcher ends with the word `>`, and then appends the remedy. `field` is what
 * the user calls the filter. */
bool filter_hint(const char *field, struct span filter, struct buf *problem);

#endif
