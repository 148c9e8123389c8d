/* share_members: what a coordinator knows of share groups. frontd/kafka/share has the rest. */
#ifndef FRONTD_KAFKA_GROUPS_SHARE_MEMBERS_H
#define FRONTD_KAFKA_GROUPS_SHARE_MEMBERS_H

#include "frontd/kafka/core/call.h"

/* The members of one namespace's share groups. */
struct share_members;

struct share_members *share_members_new(void);
void share_members_destroy(struct share_members **self);
/* Remove silent members. Returns false if nothing is left. */
bool share_members_tick(struct share_members *self, uint64_t now_ms);
uint64_t share_members_count(const struct share_members *self);
/* Walk over the names of the groups that have members, as with hash_next. */
const struct buf *share_members_walk(const struct share_members *self, size_t *cursor);

bool share_has_members(const struct kafka_call *call, struct span name);

kafka_step_fn share_heartbeat, share_describe;

#endif
