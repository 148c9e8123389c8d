/* share_type: tells share groups from other groups. A name belongs to one type at a time. */
#ifndef FRONTD_KAFKA_GROUPS_SHARE_TYPE_H
#define FRONTD_KAFKA_GROUPS_SHARE_TYPE_H

#include "frontd/kafka/core/call.h"

bool share_is_native(const struct catalog_group *group);
/* Must the described group stay as it is? A mistyped name must not make a group that is in use
 * discard its failing messages. */
bool share_is_of_others(struct span describe_ok);
/* Is there a share group of this name, with members or with native groups? */
bool share_exists(const struct kafka_call *call, struct span name, struct span native);
/* Set *error, now or before the next step, unless a share group can have this name. */
void share_check_type(struct kafka_call *call, struct span name, struct span native, int *error);
/* Does a consumer hold or await records in the group that this DescribeOk is about? */
bool share_is_at_work(struct span describe_ok);
/* The message for an error of a whole group; mostly null. */
struct span share_problem(int error);

#endif
