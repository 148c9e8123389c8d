/* table_spec: what it means if a user ensures a table and says no more. */
#ifndef COMMON_WIRE_TABLE_SPEC_H
#define COMMON_WIRE_TABLE_SPEC_H

#include <stdbool.h>

#include "common/wire/client.pb-c.h"

enum { TABLE_TOMBSTONE_MS = 24 * 3600 * 1000 };

/* Give a table one record for each key and tombstones for a day, unless these fields are set. */
static inline void table_spec_complete(Railgun__StreamSpec *spec)
{
    if (spec->table) {
        spec->per_key = spec->has_per_key ? spec->per_key : 1;
        spec->tombstone_ms = spec->has_tombstone_ms ? spec->tombstone_ms : TABLE_TOMBSTONE_MS;
        spec->has_per_key = spec->has_tombstone_ms = true;
    }
}

#endif
