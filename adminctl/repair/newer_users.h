/* newer_users: the changes of users that the store's last owner has made since this cluster was
 * restored or copied from it. A user or token that is older than the store's catalogue, but missing
 * there, counts as revoked, even if it was created here. Returns 0, or an exit code after printing
 * the error. */
#ifndef ADMINCTL_REPAIR_NEWER_USERS_H
#define ADMINCTL_REPAIR_NEWER_USERS_H

#include "adminctl/repair/left_behind.h"

/* Make them here, and those of quotas. Prints each change. */
int newer_users_take(const struct left_behind *found);

#endif
