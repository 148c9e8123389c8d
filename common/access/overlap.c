/* overlap: see the header. Owns nothing. */
#include "common/access/overlap.h"

#include "common/access/rule.h"

static bool meets_deny(const struct rules *rules, const struct pattern *subjects)
{
    size_t count = rules != NULL && rules_have_deny(rules, RULES_SUBJECT) ? rules->count : 0;
    for (size_t i = 0; i < count; i++) {
        const struct rule *rule = &rules->items[i];
        if (rule->is_deny && (rule->verbs & ACCESS_SUB) != 0 &&
            pattern_meets(&rule->name, subjects)) {
            return true;
        }
    }
    return false;
}

bool overlap_with_deny(const struct rules *rules, const struct rules_wish *wish)
{
    const struct pattern subjects = {wish->name, PATTERN_SUBJECT, false};
    return rules != NULL && (wish->group.size != 0 || pattern_has_wildcard(&subjects)) &&
           (meets_deny(base_of(rules), &subjects) || meets_deny(rules->limit, &subjects));
}
