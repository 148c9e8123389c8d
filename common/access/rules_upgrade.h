/* rules_upgrade: how a rule that is stored in format 4 or earlier (without User.current_rules)
 * changes its reach when it is saved again. No I/O. */
#ifndef COMMON_ACCESS_RULES_UPGRADE_H
#define COMMON_ACCESS_RULES_UPGRADE_H

#include "common/access/rules.h"

/* Has the user only roles, or rules in such a format? */
bool rules_are_earlier(const struct rules *self);

/* What this rule also covers once it is saved again, for people; NULL: nothing. */
const char *rule_gain(struct span text);
/* The topics whose partitions it then covers no longer: "a" for "stream:a.*". May be empty. */
struct span rule_lost_partitions(struct span text);

#endif
