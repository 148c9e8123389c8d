/* inactive: deletes a group that nobody has used for its inactive_ttl. logd asks the catalogue,
 * accepts no members meanwhile, and repeats the request until there is an answer. The group ends
 * when the catalogue reports its deletion. No group is idle while its stream is on hold.
 *
 * The leader counts the time. It also logs since when a group is idle, and takes
 * that back when the group is used. The next leader continues from this mark. Without one it begins
 * again, so the group ends late rather than early. */
#ifndef LOGD_CONSUMERS_INACTIVE_H
#define LOGD_CONSUMERS_INACTIVE_H

#include "common/base/list.h"
#include "common/wire/view.h"

struct groups;

struct inactive {
    struct hash64 *by_id; /* the groups that may expire or have a mark; NULL: there was none yet */
    struct list unlogged; /* those whose mark has to be proposed */
    uint64_t look_ms;     /* loop time before which nothing is due */
    uint64_t proposed;    /* index of this leader's last entry with marks */
};

/* The group exists, with or without a position. */
void inactive_watch(struct groups *self, uint64_t group_id);
/* The group was used or changed: its time begins again. */
void inactive_use(struct groups *self, uint64_t group_id);
/* The group is about to be removed. */
void inactive_forget(struct groups *self, uint64_t group_id);
/* Consumers lost their server: keep all groups until they had time to come back. */
void inactive_keep_for_return(struct groups *self);
/* The group is new, so none of its consumers has to come back. */
void inactive_await_nobody(struct groups *self, uint64_t group_id);
/* The groups may have been closed to consumers. */
void inactive_look(struct groups *self);

/* Have the group deleted now. Returns false if the catalogue cannot be asked. */
bool inactive_expire(struct groups *self, uint64_t group_id);
bool inactive_is_expiring(const struct groups *self, uint64_t group_id);

/* Returns the loop time of the next call. `now_ms` is that of groups_flush. */
uint64_t inactive_turn(struct groups *self, uint64_t now_ms);
/* The entry `index` has these IdleGroups. */
void inactive_apply(struct groups *self, uint64_t index, struct view_list marks);
/* Forget what only the leader knows. inactive_unload also forgets the marks. */
void inactive_follow(struct groups *self);
void inactive_unload(struct groups *self);

#endif
