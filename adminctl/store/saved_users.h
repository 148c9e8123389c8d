/* saved_users: makes the users, quotas, exchanges and locks of a lost cluster again, from the copy
 * of its catalogue. What exists already stays as it is. Functions return 0, or an exit code after
 * printing the error. */
#ifndef ADMINCTL_STORE_SAVED_USERS_H
#define ADMINCTL_STORE_SAVED_USERS_H

#include <stdint.h>

#include "common/base/span.h"

#include "adminctl/store/saved_catalog.h"

struct lost_access { /* how many were made */
    uint64_t users;
    uint64_t quotas;
    uint64_t exchanges;
};

/* The users and quotas of a UserTable. */
int lost_access_users(struct ctl *ctl, struct span table, struct lost_access *made);
/* One user. If it exists, it gets only the tokens that were made after `since_us`. */
int lost_access_user(struct ctl *ctl, const Railgun__User *user, uint64_t since_us);
/* The settings of `adminctl cluster set` that are not the defaults. */
int lost_settings(struct ctl *ctl, const struct cluster_settings *settings);
/* For these two, `ctl` is in the right namespace. `message` is a CatalogExchange. */
int lost_access_exchange(struct ctl *ctl, struct span message, struct lost_access *made);
int lost_access_locks(struct ctl *ctl, const struct lost_entry *entry);

#endif
