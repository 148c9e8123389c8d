/* kept_users: the users of a lone node in a file, for a frontd that starts while raftd is away. The
 * file is RUN_DIR/frontd-N.users. It has hashes of tokens, but no tokens. A node of a cluster has no
 * such file, because other nodes can revoke a token while this one is down. */
#ifndef FRONTD_CATALOG_KEPT_USERS_H
#define FRONTD_CATALOG_KEPT_USERS_H

#include "frontd/base/frontd.h"

/* Write the users that raftd has sent, in place of those in the file. */
void kept_users_write(const struct frontd *frontd);
/* Remove the file, because it is outdated. */
void kept_users_remove(const struct frontd *frontd);
/* Use the users from the file until raftd sends them. A damaged file is logged and ignored. */
void kept_users_take(const struct frontd *frontd);

#endif
