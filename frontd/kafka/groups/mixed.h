/* mixed: classic members in a group with the consumer protocol, as during a rolling deploy. A group
 * is incremental exactly while one of its members uses that protocol. Meanwhile the coordinator
 * assigns all partitions, and a classic member's join counts as a heartbeat that names its
 * partitions. No I/O and no clock. Results are Kafka's error codes. */
#ifndef FRONTD_KAFKA_GROUPS_MIXED_H
#define FRONTD_KAFKA_GROUPS_MIXED_H

#include "frontd/kafka/groups/incremental.h"

struct classic_subscription {
    struct span topics; /* an array of names */
    struct span owned;  /* an array of topics with partitions; empty in version 0 */
    struct span rack;
    bool is_bad;
};

struct classic_assignment {
    struct span partitions; /* like `owned` */
    struct span user_data;
};

/* Read what classic consumers send. A part that is missing or malformed is empty. */
struct classic_subscription mixed_subscription(struct span bytes);
struct classic_assignment mixed_assignment(struct span bytes);

/* Classic members name topics, and the consumer protocol has their IDs. */
struct topic_finder {
    /* Returns the number of partitions; 0: the topic is missing or closed (closed.h). */
    int64_t (*find)(void *ud, struct span name, struct uuid *ret_id);
    void *ud;
};

/* Make a classic group incremental, unless its members need their own assignor. They keep their
 * partitions until they have joined again. Other groups stay as they are. */
void mixed_upgrade(struct coordinator *self, struct span group, const struct topic_finder *topics,
                   uint64_t now_ms);
/* Make an incremental group classic if all its members are. Then it returns true, and the group
 * must rebalance. */
bool mixed_downgrade(struct kafka_group *group);

/* Is this the join of a consumer with a well-formed subscription? */
bool mixed_takes(const struct group_join *join);
/* The join has passed all checks. *member is the one that joins again or is replaced, or NULL. It
 * becomes the member, or NULL after an error. */
int mixed_join(struct coordinator *self, const struct group_caller *who,
               const struct group_join *join, const struct topic_finder *topics, uint64_t now_ms,
               struct kafka_member **member);
/* REBALANCE_IN_PROGRESS if the member must join again. */
int mixed_heartbeat(struct kafka_member *member, uint64_t now_ms);
/* Have the topics of this classic member changed? In a classic group, the leader watches them. */
bool mixed_has_new_topics(const struct coordinator *self, const struct group_caller *who,
                          const struct topic_finder *topics);
/* Append the assignment that a classic member is told, in a group of either kind. */
void mixed_put_assignment(const struct kafka_member *member, struct buf *out);

#endif
