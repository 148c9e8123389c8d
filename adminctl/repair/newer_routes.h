/* newer_routes: takes the exchanges and bindings of the store's newer catalogue. Without them,
 * this cluster would drop messages that the last owner has routed. */
#ifndef ADMINCTL_REPAIR_NEWER_ROUTES_H
#define ADMINCTL_REPAIR_NEWER_ROUTES_H

#include "adminctl/repair/left_behind.h"

/* Returns 0, or an exit code after printing the error. */
int newer_routes_take(const struct left_behind *found);

#endif
