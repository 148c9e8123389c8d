/* group_sets: an index of groups by namespace and name. A Kafka group has a native group of the
 * same name in each partition. A question about the Kafka group must not visit them all. */
#ifndef FRONTD_CATALOG_GROUP_SETS_H
#define FRONTD_CATALOG_GROUP_SETS_H

#include "common/base/list.h"

#include "frontd/catalog/catalog.h"

/* The groups that have one name, without those of deleted streams. Valid until the next
 * catalog_apply. */
struct group_set {
    const struct catalog_group **all; /* in order of stream, and then NULL */
    size_t count;
    /* The groups from all[i] to before all[topic_ends[i]] are in partitions of one topic. Partition
     * 0 is always alone in its range. */
    size_t *topic_ends;
    bool has_share;  /* a group belongs to a share group of Kafka */
    bool has_rate;   /* a group has a limit on its rate */
    bool has_copied; /* a mirror copies a group */
    bool has_pull;   /* a group is not a push */
};

/* Never returns NULL. Only the first call after a change of these groups visits the groups. */
const struct group_set *catalog_find_group_set(const struct catalog *catalog,
                                               struct span namespace_, struct span name);
/* Iterate over the namespace's group names in no order: start with *cursor = 0; NULL at the end. */
const struct group_set *catalog_walk_group_sets(const struct catalog *catalog,
                                                struct span namespace_, size_t *cursor);

/* --- only for catalog.c --- */

/* A member of the catalogue's struct for a group. */
struct group_set_link {
    struct list link;
    struct group_set_entry *entry;
    const struct catalog_stream *stream;
    const struct catalog_group *group;
};

/* Returns the table of struct group_set_entry by path. */
struct hash *catalog_group_sets(const struct catalog *self);
void group_set_add(struct group_set_link *self, struct hash *sets,
                   const struct catalog_stream *stream, const struct catalog_group *group);
void group_set_remove(struct group_set_link *self, struct hash *sets);
/* Call it after the group's stream has changed. */
void group_set_invalidate(const struct group_set_link *self);

#endif
