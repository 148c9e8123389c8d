/* store_wishes: a wish of adminctl that has no field of its own. It is sent as a field that is
 * present and zero. Only this file may write or read it. */
#ifndef COMMON_WIRE_STORE_WISHES_H
#define COMMON_WIRE_STORE_WISHES_H

#include <stdbool.h>

#include "common/wire/catalog.pb-c.h"

/* A repair that is asked for while no store is set. It gives up nothing of a store. */
static inline void repair_set_lacks_store(Railgun__CatalogRepair *request)
{
    request->has_revision = true;
    request->revision = 0;
}

static inline bool repair_lacks_store(const Railgun__CatalogRepair *request)
{
    return request->has_revision;
}

#endif
