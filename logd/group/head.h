/* head: the messages that wait in a queue, with or without members. Its *head* is the one that
 * would be delivered next. Part of the state machine of group.h. `end`: the stream's end. */
#ifndef LOGD_GROUP_HEAD_H
#define LOGD_GROUP_HEAD_H

#include "logd/group/group.h"

enum group_head {
    HEAD_NONE,
    HEAD_FOUND,
    HEAD_UNREAD,  /* priorities must be scanned first */
    HEAD_HELD_UP, /* too many messages are delayed, or wait for the dead-letter stream */
};

/* *ret_run: the head, and the consecutive messages that follow it. */
enum group_head group_find_head(struct group *self, uint64_t end, struct range *ret_run);
/* The record of the head cannot be read: see group_skip. */
void group_skip_head(struct group *self, uint64_t first, uint64_t last);
/* Must the changes be proposed before more messages are scanned, delivered or dropped? */
bool group_is_backed_up(const struct group *self);
/* Do deliveries wait for the log, or for the dead-letter stream? */
bool group_is_congested(const struct group *self);
/* Would a member get a new message now? */
bool group_has_taker(const struct group *self);
/* All records with this group_priority_key wait from the returned offset on. */
uint64_t group_waiting_from(struct group *self, uint64_t end, uint64_t key);
/* The other messages that wait are ready or delayed. Both maps are NULL if there are none. */
struct group_returned {
    const struct ranges *ready;
    const struct ranges *delayed;
};
struct group_returned group_returned(struct group *self, uint64_t end);
/* Acknowledge all that no member holds. All changes must be proposed first. */
void group_discard(struct group *self, uint64_t end);

#endif
