/* group_stall: what frontd adds to logd's GroupStall. logd knows only how many members a Kafka
 * group has, so frontd names the member. For a topic, it chooses one partition's stall. */
#ifndef FRONTD_RGP_GROUP_STALL_H
#define FRONTD_RGP_GROUP_STALL_H

#include "common/wire/client.view.h"

/* Append the fields of logd's `answer`, whose field `number` may be the GroupStall `stall`. If
 * Kafka's members are its cause, the stall gets the client and host of the MemberInfo `owner`,
 * which may be empty. */
void group_stall_append_named(struct buf *out, struct span answer, uint32_t number,
                              struct span stall, struct span owner);
/* The MemberInfo of the Kafka member that reads the stream of this GroupInfo; empty: none does. */
struct span group_stall_find_owner(struct span group_info);
/* Append the longest stall of these ListItems to their sum. */
void group_stall_sum(struct view_list parts, struct buf *out);

#endif
