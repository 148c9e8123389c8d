/* rules_advice: finds rules that evidently do not do what their author means. `verbs` is what the
 * user's roles allow. All rules must be valid. No I/O. */
#ifndef COMMON_ACCESS_RULES_ADVICE_H
#define COMMON_ACCESS_RULES_ADVICE_H

#include "common/access/rules.h"

/* Why rule number `index` misses its aim, for people; NULL: it looks right. */
const char *rules_flaw(const struct rules *self, uint32_t verbs, size_t index);
/* The text of a `topic:` rule for this stream's name or subjects, if the user's right for the
 * stream is the opposite; else NULL. */
const char *rules_mistaken_for(const struct rules *self, uint32_t verbs, struct span stream,
                               struct span spec);

#endif
