/* retention_spec: what the retention of a stream means for its limits. */
#ifndef COMMON_WIRE_RETENTION_SPEC_H
#define COMMON_WIRE_RETENTION_SPEC_H

#include <stdbool.h>

#include "common/wire/client.pb-c.h"

/* May its limits remove records that are not acknowledged? */
static inline bool retention_spec_has_limits(const Railgun__StreamSpec *spec)
{
    return spec->retention == RAILGUN__STREAM_SPEC__RETENTION__LIMITS || spec->retention_force;
}

#endif
