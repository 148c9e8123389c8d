/* push_report: what pushd has last reported about a push, and the state that clients are shown. It
 * is in the group's note, so it outlives restarts and leaders. */
#ifndef LOGD_CONSUMERS_PUSH_REPORT_H
#define LOGD_CONSUMERS_PUSH_REPORT_H

#include "common/base/buf.h"

struct group;

/* Store a PushReport. */
void push_report_take(struct group *group, struct span message);
/* The newest PushReport. Like a pause, it may not be replicated yet. Valid until the group
 * changes. */
struct span push_report_of(struct group *group);

/* Drop what the receiver has said, because it may quote a record. Returns whether there was any. */
bool push_report_forget_answer(struct group *group);

/* The records that were removed before the push had posted them, since their loss was last
 * accepted. 0 for other groups. */
uint64_t push_report_lost(struct group *group);
void push_report_accept_loss(struct group *group);

/* Append the fields of a GroupInfo or a ListItem, if the group is a push. */
void push_report_append_info(struct group *group, struct buf *out);
void push_report_append_item(struct group *group, struct buf *out);

#endif
