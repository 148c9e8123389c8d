/* mode: what holds for a cluster as a whole: its level, and what `adminctl cluster recover` has left
 * behind. raftd keeps it in the catalogue (CatalogMode); the other daemons learn it from their
 * watch. */
#ifndef COMMON_WIRE_MODE_H
#define COMMON_WIRE_MODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* The level says which formats may be written, on disk and between nodes. */
enum {
    CLUSTER_LEVEL_OLDEST = 2, /* of data and daemons that do not name their level */
    CLUSTER_LEVEL_REPAIR = 3, /* catalogue and streams can begin again without a majority */
    CLUSTER_LEVEL_NEWEST = 3, /* the highest one that this version supports */
    CLUSTER_SKIPPED_MAX = 64,
};

/* Numbers that lost changes of the catalogue may have assigned. */
struct cluster_skipped {
    struct {
        uint64_t first;
        uint64_t last;
    } ranges[CLUSTER_SKIPPED_MAX]; /* in ascending order */
    size_t count;
};

struct cluster_mode {
    uint32_t level; /* 0: the catalogue was not read yet */
    /* After a recovery, until `cluster resume`: new clients are accepted only locally, nothing is
     * moved or reaped, and nothing in the object store is changed. */
    bool is_on_hold;
    uint32_t recoveries; /* how often the catalogue was recovered */
    uint64_t generation; /* random, a new one for each recovery; 0: there was none */
    uint64_t began_at;   /* the first revision of this generation */
    /* A stream or group with such a number is not deleted for being absent from the catalogue. */
    struct cluster_skipped log_groups;
    struct cluster_skipped group_ids;
};

/* Read a CatalogMode; an empty one means the oldest level. Returns 0 or ERR_BAD_FORMAT. */
int cluster_mode_read(struct span message, struct cluster_mode *ret_mode);
void cluster_mode_write(const struct cluster_mode *self, struct buf *out);
/* Take the mode from a CatalogChanges. Returns false if these say nothing about it. */
bool cluster_mode_learn(struct cluster_mode *self, struct span changes);

bool cluster_skipped_has(const struct cluster_skipped *self, uint64_t number);
/* Add numbers above all present ones. If the list is full, its last range grows. */
void cluster_skipped_add(struct cluster_skipped *self, uint64_t first, uint64_t last);
/* The number is in use again. It stays in the list if there is no room to split its range. */
void cluster_skipped_remove(struct cluster_skipped *self, uint64_t number);

#endif
