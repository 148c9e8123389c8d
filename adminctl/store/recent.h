/* recent: reads the objects with recent changes (common/chunk/recents.h) for a restore. */
#ifndef ADMINCTL_STORE_RECENT_H
#define ADMINCTL_STORE_RECENT_H

#include "common/chunk/recents.h"

struct ctl;

/* Read all objects. Destroy the result in any case. Returns 0, or an exit code after printing the
 * error. */
int recents_read(struct ctl *ctl, struct recents **ret_recents);

#endif
