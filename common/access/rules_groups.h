/* rules_groups: what the rules that name a group say about it. Defined in rules.c. */
#ifndef COMMON_ACCESS_RULES_GROUPS_H
#define COMMON_ACCESS_RULES_GROUPS_H

#include "common/access/rules.h"

/* Like rules_group_verbs, but only rules with @GROUP or for all streams count. */
uint32_t rules_named_group_verbs(const struct rules *self, struct span group);
/* Can the user's right to a group differ between the partitions above 0 of one topic? */
bool rules_tell_partitions_apart(const struct rules *self);

#endif
