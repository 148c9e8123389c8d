/* memory_groups: consumer groups of a stream that exist only in memory. They work like other
 * groups, but are neither in the log nor in the catalogue: acknowledgements are applied directly. A
 * group ends 5 s after its last member left, and with the process. */
#ifndef LOGD_CONSUMERS_MEMORY_GROUPS_H
#define LOGD_CONSUMERS_MEMORY_GROUPS_H

#include "common/base/hash.h"
#include "common/base/list.h"

struct groups;
struct hosted;

enum { MEMORY_GROUPS_MAX = 10000 /* of one stream */, MEMORY_GROUP_REST_MS = 5000 };

/* Part of struct groups. */
struct memory_groups {
    struct hash *by_name;
    struct list resting; /* groups without members, sorted by the time when they end */
    uint64_t last_id;
};

void memory_groups_init(struct memory_groups *self);
void memory_groups_release(struct memory_groups *self);

struct wish;
/* Find or create the group of that name. If there is a durable group of this name, returns the
 * durable group. May return ERR_QUOTA, ERR_BAD_CONFIG (dead letters are set, or a limit is too
 * high), and the errors of start_resolve. If the name is empty, one is generated. */
int memory_groups_open(struct groups *groups, const struct wish *wish, struct hosted **ret_hosted,
                       bool *ret_created);
/* Returns NULL if there is none. */
struct hosted *memory_groups_find(const struct groups *groups, struct span name);

/* A member has joined. */
void memory_group_busy(struct groups *groups, struct hosted *hosted);
/* The last member has left. */
void memory_group_rests(struct groups *groups, struct hosted *hosted);
/* A durable group of this name was created: the members of the in-memory group are told to attach
 * again. */
void memory_groups_yield(struct groups *groups, struct span name);
/* Another replica leads now: end all in-memory groups. Their members get the position of the
 * group. */
void memory_groups_follow(struct groups *groups);
/* Apply the accepted changes. */
void memory_group_apply(struct groups *groups, struct hosted *hosted);
/* End groups whose time is over. Returns the loop time of the next call; UINT64_MAX: none waits. */
uint64_t memory_groups_turn(struct groups *groups, uint64_t now_ms);

#endif
