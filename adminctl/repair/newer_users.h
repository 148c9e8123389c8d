/* newer_users: the changes of users that the store's last owner has made since this cluster was
 * restored or copied from it. A user or token that only this cluster has may have been revoked
 * there, or created here: only the operator can decide. Functions return 0, or an exit code after
 * printing the error. */
#ifndef ADMINCTL_REPAIR_NEWER_USERS_H
#define ADMINCTL_REPAIR_NEWER_USERS_H

#include "adminctl/repair/left_behind.h"

/* Append a line for each user that would lose a token or a right. */
int newer_users_put_losses(const struct left_behind *found, struct buf *out);
/* Make these users as the store has them, and add the newer users and tokens. */
int newer_users_take(const struct left_behind *found);

#endif
