/* group_index: finds a user's rules by their group, for questions about a group in all streams or
 * in any. Only for common/access. */
#ifndef COMMON_ACCESS_GROUP_INDEX_H
#define COMMON_ACCESS_GROUP_INDEX_H

#include "common/access/rule.h"
#include "common/access/rule_names.h"

struct group_index;
/* Borrows the rules. */
struct group_index *group_index_new(const struct rule *rules, size_t count);
void group_index_destroy(struct group_index **self); /* accepts NULL */

/* Visit the stream rules that may fit this group, which has no wildcards. Of rules that differ only
 * in which part of all streams they name, the first stands for the others. */
typedef void group_visit_fn(void *ud, const struct rule *rule, bool covers_all_streams);
void group_index_find(const struct group_index *self, const struct group_names *group,
                      group_visit_fn *visit, void *ud);

#endif
