/* recovery: restores the catalogue from the data directory: first the database, then the newer part
 * of the log. In an empty directory it creates a new cluster. Contradictions are refused with a
 * reason, never repaired by guessing. */
#ifndef RAFTD_CATALOG_RECOVERY_H
#define RAFTD_CATALOG_RECOVERY_H

#include <stdint.h>

#include "common/base/clock.h"
#include "raftd/catalog/catalog.h"
#include "raftd/catalog/log.h"
#include "raftd/catalog/store.h"

struct recent_command {
    uint64_t index;
    struct buf bytes;
};

struct recovery {
    /* input, borrowed: */
    const char *data_dir;
    uint64_t cache_bytes;
    struct journal_options journal;       /* recovery sets `dir` */
    struct catalog_log_handlers handlers; /* called for the first command of a new cluster */
    catalog_change_fn *on_change;
    void *on_change_ud;
    const struct timesource *time;
    const struct cluster_identity *joined;   /* NULL: this node founded its cluster */
    const struct cluster_identity *identity; /* NULL: this node was never in a cluster */
    /* output, owned by the caller. Each is set as soon as it exists, so that the handlers can use
     * it: */
    int lock_fd;
    struct catalog *catalog;
    struct catalog_store *store; /* NULL: running without the database */
    struct catalog_log *log;
    struct uuid copy_cluster; /* of the saved copy of the catalogue; nil: there is none */
    /* the last committed commands, oldest first and without a gap; perhaps none */
    struct recent_command *recent;
    size_t recent_count;
    size_t recent_capacity;
};

/* Returns 0, or an error after logging the reason. Call recovery_release in both cases. */
int recovery_run(struct recovery *self);
/* Store a CatalogCopy. The log will continue from it. It is on disk when this returns 0. */
int recovery_write_copy(const struct recovery *self, struct span copy);
void recovery_forget_recent(struct recovery *self);
/* Close everything. Uncommitted changes in the database are lost, and will be replayed. */
void recovery_release(struct recovery *self);

#endif
