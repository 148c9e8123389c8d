/* assignors: choose the member that each partition of a group should have (KIP-848). */
#ifndef FRONTD_KAFKA_GROUPS_ASSIGNORS_H
#define FRONTD_KAFKA_GROUPS_ASSIGNORS_H

#include "frontd/kafka/groups/incremental.h"

/* Make group->shares from the subscriptions, in order of topic ID, without owners and targets.
 * `restore` then sets the owners; it may append shares, which get no target. Then set the targets
 * and group->protocol. */
void assignors_run(struct kafka_group *group, void (*restore)(struct kafka_group *group));

#endif
