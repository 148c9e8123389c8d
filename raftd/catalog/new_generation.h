/* new_generation: makes the first catalogue of a new generation from one that has lost its
 * majority. Changes that only the lost nodes had are gone, so every number that they may have used
 * is skipped. */
#ifndef RAFTD_CATALOG_NEW_GENERATION_H
#define RAFTD_CATALOG_NEW_GENERATION_H

#include "raftd/catalog/catalog.h"

/* So many revisions and numbers are skipped beyond those that are known, because a daemon that does
 * not run may know more. */
enum { CATALOG_GENERATION_MARGIN = 1000000 };

/* The highest numbers that any daemon has seen. */
struct catalog_known {
    uint64_t revision;
    uint64_t term;
    uint64_t log_group;
    uint64_t group_id;
    uint32_t node;
};
/* Let `self` cover `other`, too. */
void catalog_known_add(struct catalog_known *self, const struct catalog_known *other);
/* The numbers that this catalogue has assigned. It knows no term. */
struct catalog_known catalog_known_of(const struct catalog *self);

struct catalog_loss {
    const uint32_t *nodes; /* those that never return */
    size_t node_count;
    struct catalog_known known;
    uint64_t generation;
};
bool catalog_loss_has(const struct catalog_loss *self, uint32_t node);

/* Returns a catalogue with the same content and without on_change, or NULL if `self` is empty. */
struct catalog *catalog_clone(const struct catalog *self);

/* Append what a recovery with this catalogue keeps and loses, as a ClusterRecovery. */
void catalog_preview_loss(const struct catalog *self, const struct catalog_loss *loss,
                          struct buf *out);

/* Begin the generation: remove the lost nodes and all join tokens, skip numbers, raise the level,
 * and put the cluster on hold. Only for a clone that has nodes. */
void catalog_begin_generation(struct catalog *self, const struct catalog_loss *loss);

#endif
