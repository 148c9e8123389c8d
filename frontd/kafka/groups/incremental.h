/* incremental: the rules of groups with the new consumer protocol (KIP-848). The coordinator
 * chooses a target for each partition. Each heartbeat moves one member towards its targets, and a
 * member gets a partition only after its last owner has given it up. No I/O and no clock. Results
 * are Kafka's error codes. A group_caller's generation is the member's epoch.
 *
 * Such a group is PREPARING if it needs new targets, and COMPLETING until all members have reached
 * theirs. All that lasts is in the members; the group's shares are computed from them. */
#ifndef FRONTD_KAFKA_GROUPS_INCREMENTAL_H
#define FRONTD_KAFKA_GROUPS_INCREMENTAL_H

#include "common/base/uuid.h"

#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/groups/coordinator.h"

enum { EPOCH_JOINS = 0, EPOCH_LEAVES = -1, EPOCH_AWAY = -2 /* a static member will be back */ };

/* A partition in a group. */
struct share {
    struct uuid topic;
    int32_t index;
    int32_t since;    /* the epoch in which the owner got it */
    struct span name; /* empty if no member subscribes to the topic */
    struct kafka_member *target;
    struct kafka_member *owner; /* the one member that may be consuming it */
    bool is_revoked;            /* the owner was told to give it up */
    bool is_reported;           /* the owner has named it in this heartbeat */
};

/* Find the sender of a heartbeat, or the static member that it replaces. NULL: it is new. */
int incremental_find(struct coordinator *self, const struct group_caller *who,
                     struct kafka_member **ret_member);
/* `join` is the member's complete wish. `owned` is the request from its array of partitions on. The
 * member is NULL after it has left; its assignment must be sent if it has named its partitions, or
 * has not confirmed them. */
int incremental_heartbeat(struct coordinator *self, const struct group_caller *who,
                          const struct group_join *join, struct kafka_in owned, uint64_t now_ms,
                          struct kafka_member **ret_member);
/* May the caller commit or fetch an offset? An earlier epoch is good for a partition that it has
 * owned since then. `topic` is an ID, or empty. A classic group is not checked. */
int incremental_check(struct coordinator *self, const struct group_caller *who, struct span topic,
                      int64_t index);
/* Make all members join again, and read their positions anew. Each keeps its partitions until then,
 * because it still reads them. A classic group is dropped. */
void incremental_restart(struct coordinator *self, struct span group);
/* Compute the shares, the targets and the assignor if they are outdated. */
void incremental_plan(struct coordinator *self, struct span group);
/* A partition of a planned group, by its topic's ID; or NULL. */
struct share *incremental_share(const struct kafka_group *group, struct span topic, int64_t index);
enum { SAVED_SHARE_SIZE = 23 }; /* in the user data of an assignment; the topic's ID is first */
/* Write the shares that the member owns to its assignment. */
void incremental_save(struct kafka_member *member);

enum { WITH_IDS = 1, WITH_NAMES = 2, OF_TARGETS = 4 };
/* Write the array of topics with the member's partitions. The group must be planned. */
void incremental_write(struct kafka_out *out, const struct kafka_member *member, int form);

#endif
