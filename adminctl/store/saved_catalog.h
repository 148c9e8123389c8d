/* saved_catalog: the copy of a cluster's catalogue in the object store (raftd/store/copy.h).
 * Functions that return an int return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_SAVED_CATALOG_H
#define ADMINCTL_STORE_SAVED_CATALOG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/uuid.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/mode.h"

struct ctl;
struct hash;

/* A stream. Format 2 has only names, locks and versions, and only if there are some. */
struct lost_entry {
    char *path; /* with the namespace */
    struct uuid id;
    Railgun__CatalogStream *stream;
    Railgun__CatalogGroup **groups;
    size_t group_count;
};

/* Zeroed is empty. */
struct lost_copy {
    struct uuid cluster;
    /* 0, ERR_NOT_FOUND, ERR_CORRUPT, ERR_DENIED: it needs another master key, or
     * ERR_TIER_UNAVAILABLE */
    int error;
    int spare_error;    /* the same for its other name, if `error` is 0 */
    struct buf problem; /* the object and the reason */
    struct buf content;
    uint64_t revision;
    struct cluster_mode mode;
    Railgun__StoreCopy *list; /* NULL: the copy has format 2, which does not list all streams */
    struct span users;        /* a UserTable */
    struct lost_entry *entries;
    size_t count;
    struct hash *paths;     /* entries that are not deleted */
    struct hash *relatives; /* by the first bytes of their IDs; those that are not deleted first */
};
void lost_copy_release(struct lost_copy *self);
/* `masters`: the master keys (common/chunk/key.h). */
int lost_copy_read(struct ctl *ctl, struct span masters, const struct uuid *cluster,
                   struct lost_copy *ret_copy);

/* The entry of this stream, or of a relative; NULL: none. */
const struct lost_entry *lost_copy_relative(const struct lost_copy *self, const struct uuid *id);
/* Could the cluster have these without its copy knowing it? They are newer, or it has lost them. */
bool lost_copy_may_lack_stream(const struct lost_copy *self, uint64_t log_group);
bool lost_copy_may_lack_group(const struct lost_copy *self, uint64_t group_id);
/* The cluster from which this one was restored. Returns false if there is none. May be NULL. */
bool lost_predecessor(const Railgun__StoreRestored *restored, struct uuid *ret_cluster);

/* The ID of the cluster that `ctl` is connected to. */
int lost_own_cluster(struct ctl *ctl, struct uuid *ret_cluster);
/* The cluster that the object `owner` names; nil if it cannot be read. */
int lost_owner(struct ctl *ctl, struct uuid *ret_cluster);
/* The cluster that has used the store last; nil if the store is of none. Fails if it cannot
 * tell. */
int lost_last_cluster(struct ctl *ctl, const struct uuid *owner, struct uuid *ret_cluster);
/* Wait until the store has all changes of the catalogue that were made before this call,
 * and raftd has seen that the store still has them, and still belongs to this cluster. */
int lost_copy_wait(struct ctl *ctl);

#endif
