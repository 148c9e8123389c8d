/* rules_upgrade: see the header. Owns nothing. In doubt, it reports a change. */
#include "common/access/rules_upgrade.h"

#include "common/access/reserved.h"
#include "common/access/rule.h"
#include "common/base/topic.h"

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

struct span rule_closed_inbox(struct span text)
{
    struct rule rule;
    struct pattern inbox;
    return rule_read(text, &rule) == NULL && rule.kind == RULES_TOPIC &&
                   rule_reserves(&rule, &inbox) && reserved_is_long_inbox(inbox.text)
               ? inbox.text
               : span_of("");
}

static bool denies_streams(const struct rule *rule)
{
    return rule->is_deny && rule->kind == RULES_STREAM;
}

/* Do rules deny what `deny` does, for the stored names that the matcher stands for? */
static bool was_denied(const struct rules *self, const struct rule *deny, struct span matcher)
{
    const struct pattern names = {matcher, PATTERN_MATCHER, false};
    uint32_t left = deny->verbs;
    for (size_t i = 0; i < self->count && topic_check_matcher(matcher) == NULL; i++) {
        const struct rule *rule = &self->items[i];
        if (denies_streams(rule) && pattern_covers(&rule->name, &names) &&
            (!rule->has_group || (deny->has_group && pattern_covers(&rule->group, &deny->group)))) {
            left &= ~rule->verbs;
        }
    }
    return left == 0;
}

const char *rules_newly_deny_partitions(const struct rules *self)
{
    LOCAL_BUF(partitions);
    for (size_t i = 0; self != NULL && i < self->count; i++) {
        const struct rule *rule = &self->items[i];
        buf_set(&partitions, rule->name.text);
        buf_append_text(&partitions, ".*");
        if (denies_streams(rule) && !was_denied(self, rule, buf_span(&partitions))) {
            return rule->text;
        }
    }
    return NULL;
}

const char *rules_newly_deny_dead(const struct rules *self, struct span queue, struct span dead)
{
    for (size_t i = 0; self != NULL && i < self->count; i++) {
        const struct rule *rule = &self->items[i];
        if (denies_streams(rule) && pattern_matches(&rule->name, queue) &&
            !was_denied(self, rule, dead)) {
            return rule->text;
        }
    }
    return NULL;
}
