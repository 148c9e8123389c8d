/* list_topics: finds the partitions, groups and members of Kafka's topics, for one page of a list.
 * All results are valid until the catalogue changes. */
#ifndef FRONTD_RGP_LIST_TOPICS_H
#define FRONTD_RGP_LIST_TOPICS_H

#include "frontd/catalog/catalog.h"

struct session;

/* Set the first three members; the rest is zeroed. */
struct list_topics {
    const struct session *session;
    struct catalog *catalog;
    struct span namespace_;
    struct hash64 *readers; /* by log group: the rosters whose members have that topic */
    struct hash *members;   /* by roster and topic: their number */
};
void list_topics_release(struct list_topics *self);

/* A stream that belongs to no topic is one with a single partition. */
struct listed_topic {
    const struct catalog_stream *first;
    struct span name;
    uint32_t count;
    uint32_t partition; /* of the stream that was asked about */
};
struct listed_topic list_topics_find(const struct list_topics *self,
                                     const struct catalog_stream *stream);
/* NULL: the partition's stream was deleted. */
const struct catalog_stream *list_topics_partition(const struct list_topics *self,
                                                   const struct listed_topic *topic,
                                                   uint32_t partition);

/* The groups of a topic have a position in any of its partitions, or members that read it.
 * Returns the first name after `after` that begins with `prefix`; empty if there is none. */
struct span list_topics_next_group(struct list_topics *self, const struct listed_topic *topic,
                                   struct span after, struct span prefix);
size_t list_topics_count_groups(struct list_topics *self, const struct listed_topic *topic);
/* The streams after `after` under which a list with sums may show a group that begins with
 * `prefix`, in order of name, and then NULL. Free the array. Returns NULL if so many groups match
 * that a walk over all streams is cheaper. */
const struct catalog_stream **list_topics_with_groups(struct list_topics *self, struct span after,
                                                      struct span prefix);

/* NULL: Kafka does not know the group. */
const struct roster *list_topics_roster(const struct list_topics *self, struct span group);
/* How many members of Kafka read the topic in this group, or wait for partitions? */
uint64_t list_topics_count_members(struct list_topics *self, const struct listed_topic *topic,
                                   struct span group);
/* The RosterMember that reads each partition, or an empty span. Free the array. */
struct span *list_topics_owners(const struct listed_topic *topic, const struct roster *roster);

#endif
