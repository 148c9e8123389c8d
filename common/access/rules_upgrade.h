/* rules_upgrade: how rules that were written for version 0.3.0 reach further now. No I/O. */
#ifndef COMMON_ACCESS_RULES_UPGRADE_H
#define COMMON_ACCESS_RULES_UPGRADE_H

#include "common/access/rules.h"

/* Has the user only roles, or rules that were saved below level 5? */
bool rules_are_earlier(const struct rules *self);

/* What this rule also covers once it is saved at level 5, for people; NULL: nothing. */
const char *rule_gain(struct span text);
/* The topics whose partitions it then covers no longer: "a" for "stream:a.*". May be empty. */
struct span rule_lost_partitions(struct span text);
/* The inbox that this rule reserves, if its name was long enough to be open to all; else empty. */
struct span rule_closed_inbox(struct span text);

/* The first deny rule that had no effect on partitions, and has one now; or NULL. */
const char *rules_newly_deny_partitions(const struct rules *self);
/* The same for the stream with the dead letters of a queue. */
const char *rules_newly_deny_dead(const struct rules *self, struct span queue, struct span dead);

#endif
