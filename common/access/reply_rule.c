/* reply_rule: see the header. Owns nothing. Must never let a login give what its user lacks. */
#include "common/access/reply_rule.h"

#include "common/access/rule.h"

bool reply_rule_is_in(const struct rules *rules)
{
    const struct rules *own = base_of(rules);
    size_t count = own != NULL && rules_have(own, RULES_SUBJECT) ? own->count : 0;
    for (size_t i = 0; i < count; i++) {
        const struct rule *rule = &own->items[i];
        if (!rule->is_deny && (rule->verbs & ACCESS_PUB) != 0 &&
            span_is(rule->name.text, "$REPLY")) {
            return true;
        }
    }
    return false;
}

bool reply_rule_allows(const struct rules *rules, struct reply_rights rights, struct span subject)
{
    const struct rules_wish wish = {ACCESS_PUB, RULES_SUBJECT, subject, {0}};
    const struct rules *own = base_of(rules);
    return (rights.of_user ? rules_denial(own, &wish) == NULL : rules_allow(own, 0, &wish, NULL)) &&
           (rights.of_login || own == rules || rules_allow(rules->limit, 0, &wish, NULL));
}
