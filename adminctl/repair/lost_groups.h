/* lost_groups: reads the groups and settings of a replica, and enters those again that the
 * catalogue has lost. Both take several messages if the stream has many groups. */
#ifndef ADMINCTL_REPAIR_LOST_GROUPS_H
#define ADMINCTL_REPAIR_LOST_GROUPS_H

#include "adminctl/repair/census.h"

/* So many fit into one command of the catalogue, with any settings. */
enum { LOST_GROUPS_AT_ONCE = 32 };

/* Zeroed: there are none. */
struct replica_groups {
    uint64_t log_group;
    Railgun__CatalogGroup **items; /* in the order of their IDs */
    size_t count;
    size_t capacity;
    Railgun__EntryConfig *config; /* the replica's settings; NULL: it has none */
};

/* Ask the logd of `node`. Returns 0 or an error. Release `self` in both cases. */
int replica_groups_read(struct replica_groups *self, struct census *census, uint32_t node,
                        uint64_t log_group);
void replica_groups_release(struct replica_groups *self);

/* Count the lost groups, from item `first` on. With `enters`, enter them, too. Returns
 * 0 or an error. */
int lost_groups_find(const struct replica_groups *groups, struct census *census, size_t first,
                     bool enters, size_t *ret_count);
/* The same for the settings, if the replica has newer ones than the catalogue. */
int lost_settings_find(const struct replica_groups *groups, struct census *census, bool enters,
                       size_t *ret_count);

#endif
