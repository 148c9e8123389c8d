/* rules_upgrade: see the header. Owns nothing. In doubt, it reports a change. */
#include "common/access/rules_upgrade.h"

#include "common/access/rule.h"

bool rules_are_earlier(const struct rules *self)
{
    const struct rules *base = base_of(self);
    return base == NULL || (base->count != 0 && !base->is_current);
}

static bool ends_with_hash(const struct rule *rule)
{
    return rule->name.text.data[rule->name.text.size - 1] == '#';
}

const char *rule_gain(struct span text)
{
    struct rule rule;
    if (rule_read(text, &rule) != NULL || rule.kind != RULES_STREAM || rule.is_deny) {
        return NULL;
    }
    if (rule.has_group && pattern_has_wildcard(&rule.group) && rule.group.text.size > 1) {
        return "all partitions of these streams, and matching groups with special characters";
    }
    if (rule.has_group) {
        return ends_with_hash(&rule) ? NULL : "all partitions of these streams";
    }
    if (!ends_with_hash(&rule)) {
        return "all partitions of these streams, and the dead letters of JetStream queues";
    }
    return rule.name.text.size > 1 ? "the dead letters of JetStream queues" : NULL;
}

struct span rule_lost_partitions(struct span text)
{
    struct rule rule;
    if (rule_read(text, &rule) != NULL || rule.kind != RULES_STREAM) {
        return span_of("");
    }
    struct span words = rule_trim_hashes(rule.name.text);
    return words.size > 2 && span_is(span_after(words, words.size - 2), ".*")
               ? rule_trim_hashes(span_make(words.data, words.size - 2))
               : span_of("");
}
