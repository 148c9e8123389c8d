/* member: the parts of a coordinator's groups, for the files that make and change groups. Each
 * function keeps coordinator.bytes right. */
#ifndef FRONTD_KAFKA_GROUPS_MEMBER_H
#define FRONTD_KAFKA_GROUPS_MEMBER_H

#include "frontd/kafka/groups/coordinator.h"

enum { MEMBER_COST = 2048 }; /* more than the structs of a member and of its group take */
enum { POSITION_COST = 64, SHARE_COST = 128 };

struct coordinator {
    struct hash *groups;
    struct hash *offers; /* by ID */
    size_t bytes;
    int32_t skipped;             /* see coordinator_skip_generations */
    const struct pauses *pauses; /* NULL: nothing is paused */
    bool (*is_paused)(const struct pauses *pauses, struct span group, struct span topic,
                      int64_t partition);
};

#define MEMBER_OF(node) LIST_ENTRY(node, struct kafka_member, link)

/* A last member without an ID, a join and an assignment. Makes the group if it is missing. */
struct kafka_member *member_add(struct coordinator *self, struct span name,
                                const struct group_join *join, uint64_t now_ms);
/* If the member waits, it gets this error. The group stays, even without members. */
void member_remove(struct kafka_member *member, int error);
/* These two copy the bytes. */
void member_update(struct kafka_member *member, const struct group_join *join);
void member_assign(struct kafka_member *member, struct span assignment);
/* Call the member's waiter, if it has one. */
void member_answer(struct kafka_member *member, int error, uint64_t now_ms);
/* By the instance, if the caller names one; otherwise by the ID. `group` may be NULL. */
struct kafka_member *member_find(const struct kafka_group *group, const struct group_caller *who);

size_t join_size(const struct group_join *join);
/* A new member ID. */
void id_make(char text[COORDINATOR_ID_SIZE], const struct group_join *join);
/* Find or make a position, like coordinator_position. */
struct group_position *position_add(struct kafka_group *group, uint64_t key);
/* In coordinator.c: make the members join again. */
void group_rebalance(struct kafka_group *group, uint64_t now_ms);
void group_next_generation(struct kafka_group *group);
void group_forget_shares(struct kafka_group *group);

#endif
