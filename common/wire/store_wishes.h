/* store_wishes: two wishes of adminctl that have no field of their own. Each is sent as a field
 * that is present and zero. Only this file may write or read them. */
#ifndef COMMON_WIRE_STORE_WISHES_H
#define COMMON_WIRE_STORE_WISHES_H

#include <stdbool.h>

#include "common/wire/catalog.pb-c.h"
#include "common/wire/client.pb-c.h"

/* A take-over that sets the address and the key, but does not change the store yet. */
static inline void take_over_set_only_prepares(Railgun__Cluster *request)
{
    request->has_accept_loss = true;
    request->accept_loss = false;
}

static inline bool take_over_only_prepares(const Railgun__Cluster *request)
{
    return request->has_accept_loss && !request->accept_loss;
}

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
