/* groups: Kafka's groups of all types: their coordinator, their members, and who may use them.
 * A group is its members here, and the native groups of its name. */
#ifndef FRONTD_KAFKA_GROUPS_GROUPS_H
#define FRONTD_KAFKA_GROUPS_GROUPS_H

#include "frontd/kafka/core/partition_list.h"
#include "frontd/kafka/groups/empty.h"
#include "frontd/kafka/groups/handover.h"
#include "frontd/kafka/groups/namespaces.h"

/* --- groups.c --- */

/* Does FindCoordinator name this broker for the group or transactional ID? */
bool groups_is_coordinator(struct kafka_call *call, struct span key);
/* Can this broker answer about the group? Returns an error, or 0 and the native name. */
int groups_check(struct kafka_call *call, struct span group, struct span *ret_native);
/* The same, and the user must have this right for the group. Each request begins with that. */
int groups_check_for(struct kafka_call *call, enum kafka_need need, struct span group,
                     struct span *ret_native);
/* Call `next`, now or later, when this broker can tell whether the caller is a member. */
void groups_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next);
/* For a request that finds the group with groups_take, which hides what the user may not see. */
int groups_check_look(struct kafka_call *call, struct span group, struct span *ret_native);
/* Like groups_check_for with NEED_CONSUME, for the `next` of groups_await. */
int groups_check_caller(struct kafka_call *call, const struct group_caller *who,
                        struct span *ret_native);
/* The same, and the group must have a name. */
int groups_check_member(struct kafka_call *call, const struct group_caller *who);
/* Has the group a rate in one of these topics (topic_walk.h)? Members would escape it, because a
 * Fetch names no group. */
bool groups_has_rate(struct kafka_call *call, struct span group, struct span topics);
/* It is freed with the call. */
struct span groups_native_name(struct kafka_call *call, struct span group);
/* Like kafka_error_of, with the codes that clients expect from a coordinator. */
int groups_error_of(int error);

/* --- describe.c --- */

/* A group that has members here or positions in streams, or had some a short time ago. */
struct known_group {
    struct span name;                  /* the native one */
    struct span foreign;               /* Kafka's name */
    struct empty_group past;           /* counts while it has no members */
    const struct kafka_group *members; /* NULL: it has none */
    struct partitions positions;       /* those that the user may use */
    bool is_share;
    bool is_of_others; /* the user has no right to its name, nor in a topic that members read */
    bool is_usable;    /* by this user, and it is not taken yet */
};
/* The groups that one step of a request has looked up. Destroy the table in that step; its values
 * are freed with the call. */
struct known_groups {
    struct hash *by_native;
    bool needs_one_position; /* and not all */
    bool sees_all;           /* also the groups and positions that the user has no right to */
};
/* Call it after groups_check. Returns NULL if the user may use no such group, or if it was taken
 * before: a short request could name a large group again and again. */
const struct known_group *groups_take(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native);
/* The error for a deletion, after groups_take has returned NULL. */
int groups_why_missing(const struct known_groups *known, struct span native);
/* These three take NULL. The last returns the message for an error in describing the group. */
bool groups_is_incremental(const struct known_group *group);
struct span groups_protocol_type(const struct known_group *group);
struct span groups_problem(struct kafka_call *call, struct span name,
                           const struct known_group *group, int error);
/* A bit for each of Kafka's operations that the client may do with a group that it sees. */
int64_t groups_operations(struct kafka_call *call, struct span native);
/* The host in a group_join, as Java prints an address. Valid until the end of the block. */
#define GROUPS_HOST(join)                                                                          \
    span_of(STR_FORMAT(80, "/%.*s", (int) (join)->host.size, (const char *) (join)->host.data))

/* --- consumers.c --- */

/* The state of a group with the new protocol, as Kafka names it. */
const char *consumers_state(const struct kafka_group *group);
/* Write a group of ConsumerGroupDescribe, up to its operations. `known` may be NULL. */
void consumers_describe(struct kafka_call *call, struct span name, const struct known_group *known,
                        int error);

/* --- the handlers --- */

kafka_step_fn groups_find_coordinator, groups_list, groups_describe, groups_delete;
kafka_step_fn groups_join, groups_sync, groups_heartbeat, groups_leave;
kafka_step_fn groups_consumer_heartbeat, groups_describe_consumers;

#endif
