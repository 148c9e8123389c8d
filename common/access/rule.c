/* rule: reads rules and wishes. Owns nothing. Must never give another meaning to a text that an
 * earlier release accepted. */
#include "common/access/rule.h"

#include "common/base/json.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/topic.h"

static const char VERBS_PROBLEM[] = "the verbs are pub, sub, consume, ensure and manage";

/* Cut off the part before `end`. If there is no `end`, returns false and cuts nothing. */
static bool cut(struct span *rest, char end, struct span *ret_part)
{
    if (span_find(*rest, end) == rest->size) {
        return false;
    }
    *ret_part = str_take(rest, end);
    return true;
}

/* In the order of their enums. */
static const char *const verb_names[RULE_VERB_COUNT] = {"pub", "sub", "consume", "ensure",
                                                        "manage"};
static const char *const kind_names[RULE_KIND_COUNT] = {"stream", "topic", "txn", "subject",
                                                        "exchange"};

static uint32_t verb_find(struct span name)
{
    for (size_t i = 0; i < RULE_VERB_COUNT; i++) {
        if (span_is(name, verb_names[i])) {
            return UINT32_C(1) << i;
        }
    }
    return 0;
}

const char *rules_verb_name(enum access_verb verb)
{
    for (size_t i = 0; i < RULE_VERB_COUNT; i++) {
        if (verb == UINT32_C(1) << i) {
            return verb_names[i];
        }
    }
    return "describe";
}

const char *rules_kind_name(enum rules_kind kind)
{
    return kind_names[kind];
}

/* --- patterns --- */

static bool has_byte(struct span text, char byte)
{
    return span_find(text, byte) != text.size;
}

/* UTF-8 without control characters, and without spaces at its ends. */
static bool is_printable(struct span text)
{
    for (size_t i = 0, size = 1; i < text.size; i += size) {
        uint8_t byte = text.data[i];
        size = byte < 0x80 ? 1 : utf8_size(span_after(text, i));
        if (size == 0 || byte < ' ' || byte == 0x7f || (byte == 0xc2 && text.data[i + 1] < 0xa0)) {
            return false;
        }
    }
    return text.size != 0 && str_trim(text).size == text.size;
}

/* A word such as `a*b` is refused: it would be no wildcard, and a rule to deny would miss. */
static bool matcher_read(struct span text, struct pattern *out)
{
    struct span words[TOPIC_WORDS_MAX];
    *out = (struct pattern){text, PATTERN_MATCHER, false};
    if (text.size == 0 || topic_check_matcher(text) != NULL || has_byte(text, '>')) {
        return false;
    }
    size_t count = topic_split(text, words);
    for (size_t i = 0; i < count; i++) {
        struct span word = words[i];
        if (topic_word_is_wildcard(word)) {
            continue;
        }
        if (i + 1 == count && word.data[word.size - 1] == '*') {
            out->is_prefix = true;
            out->text.size--;
            word.size--;
        }
        if (has_byte(word, '*') || has_byte(word, '#')) {
            return false;
        }
    }
    return true;
}

/* An ID is any text, so a last `*` stands for any rest, also after a dot. */
static bool id_read(struct span text, struct pattern *out)
{
    if (!is_printable(text)) {
        return false;
    }
    bool is_prefix = text.data[text.size - 1] == '*';
    *out = (struct pattern){span_make(text.data, text.size - is_prefix), PATTERN_TEXT, is_prefix};
    if (!has_byte(out->text, '*') && !topic_has_wildcard(out->text)) {
        return true;
    }
    bool is_valid = matcher_read(text, out);
    out->syntax = PATTERN_WORDS;
    return is_valid;
}

static bool subject_read(struct span text, struct pattern *out)
{
    *out = (struct pattern){text, PATTERN_SUBJECT, false};
    if (!is_printable(text) || has_byte(text, ' ')) {
        return false;
    }
    for (struct span word; cut(&text, '.', &word);) {
        if (word.size == 0 || span_is(word, ">")) {
            return false;
        }
    }
    return text.size != 0;
}

/* --- rules --- */

/* Cut off the namespace before the kind, if there is one. */
static const char *namespace_cut(struct span *text, struct rule *rule)
{
    if (span_find(*text, '/') >= span_find(*text, ':')) {
        return NULL;
    }
    rule->namespace_ = str_take(text, '/');
    if (name_check(rule->namespace_) != NULL) {
        return "the namespace before / is no valid name";
    }
    return span_begins_with(*text, span_of("stream:")) ||
                   span_begins_with(*text, span_of("exchange:"))
               ? NULL
               : "only stream: and exchange: can follow a namespace";
}

/* Sets the kind, and the texts of both patterns. */
static const char *target_split(struct span text, struct rule *rule)
{
    struct span word = str_take(&text, ':');
    size_t kind = 0;
    while (kind < RULE_KIND_COUNT && !span_is(word, kind_names[kind])) {
        kind++;
    }
    if (kind == RULE_KIND_COUNT) {
        return "a resource is stream:PATTERN, topic:PATTERN, exchange:PATTERN, txn:PATTERN or "
               "subject:SUBJECT";
    }
    rule->kind = (enum rules_kind) kind;
    rule->has_group = (kind == RULES_STREAM && cut(&text, '@', &rule->name.text)) ||
                      (kind == RULES_SUBJECT && cut(&text, ' ', &rule->name.text));
    (rule->has_group ? &rule->group : &rule->name)->text = text;
    return NULL;
}

static const char *target_read(struct rule *rule)
{
    struct span name = rule->name.text;
    struct span group = rule->group.text;
    if ((rule->kind == RULES_TXN || rule->kind == RULES_SUBJECT) &&
        (rule->verbs & ~(uint32_t) (ACCESS_PUB | ACCESS_SUB)) != 0) {
        return "only pub and sub apply to txn: and subject:";
    }
    if (rule->kind == RULES_EXCHANGE && (rule->verbs & ACCESS_SUB) != 0) {
        return "sub does not apply to exchange:. Binding to an exchange needs consume";
    }
    if (rule->kind == RULES_TXN) {
        return id_read(name, &rule->name) ? NULL
                                          : "the ID is not valid: it is text, and may end in *";
    }
    if (rule->kind == RULES_SUBJECT) {
        if (rule->has_group && rule->verbs != ACCESS_SUB) {
            return "only sub applies to a subject with a queue";
        }
        return subject_read(name, &rule->name) &&
                       (!rule->has_group || subject_read(str_trim(group), &rule->group))
                   ? NULL
                   : "the subject is not valid: it has words, * and a last >, separated by dots";
    }
    if (rule->has_group && (!matcher_read(group, &rule->group) || has_byte(group, ','))) {
        return "the group after @ is no valid pattern";
    }
    return matcher_read(name, &rule->name) &&
                   (rule->kind != RULES_STREAM || topic_is_plain(rule->name.text))
               ? NULL
               : "the pattern is not valid: it has words, * and #, separated by dots, and may end "
                 "in a prefix such as red-*";
}

const char *rule_read(struct span text, struct rule *ret_rule)
{
    struct rule rule = {.text = (const char *) text.data};
    struct span word;
    struct span verbs;
    struct span verb;
    if (text.size > RULE_SIZE_MAX) {
        return "a rule is too long";
    }
    if (!cut(&text, ' ', &word) || (!span_is(word, "allow") && !span_is(word, "deny")) ||
        !cut(&text, ' ', &verbs)) {
        return "a rule is: allow|deny VERB[,VERB] "
               "stream:PATTERN[@GROUP]|topic:PATTERN|exchange:PATTERN|txn:PATTERN|subject:SUBJECT";
    }
    rule.is_deny = span_is(word, "deny");
    for (bool more = true; more;) {
        more = cut(&verbs, ',', &verb);
        uint32_t found = verb_find(more ? verb : verbs);
        if (found == 0) {
            return !more && verbs.size == 0
                       ? "put one space before the verbs, and none between them"
                       : VERBS_PROBLEM;
        }
        rule.verbs |= found;
    }
    const char *problem = namespace_cut(&text, &rule);
    if (problem != NULL) {
        return problem;
    }
    problem = target_split(text, &rule);
    problem = problem != NULL ? problem : target_read(&rule);
    if (rule.is_deny && rule.kind == RULES_STREAM && (rule.verbs & ACCESS_SUB) != 0) {
        rule.verbs |= ACCESS_CONSUME; /* a consumer gets the same records */
    }
    if (!rule.is_deny && rule.kind == RULES_TXN) {
        rule.verbs |= ACCESS_SUB;
    }
    *ret_rule = rule;
    return problem;
}

bool rule_reserves(const struct rule *self, struct pattern *ret_pattern)
{
    struct span key;
    struct span start = pattern_next_run(&self->name, &(size_t){0});
    if (self->is_deny || self->kind == RULES_STREAM || start.size == 0) {
        return false;
    }
    if (self->kind == RULES_TXN) {
        *ret_pattern = self->name;
        return (self->verbs & ACCESS_PUB) != 0;
    }
    struct span inbox = topic_split_inbox(start, &key);
    *ret_pattern = (struct pattern){inbox, PATTERN_TEXT,
                                    self->name.is_prefix && inbox.size == self->name.text.size};
    return (self->verbs & ACCESS_SUB) != 0 && start.data == self->name.text.data &&
           topic_is_inbox(inbox);
}

const char *rule_problem(struct span text)
{
    struct rule rule;
    return rule_read(text, &rule);
}

struct span rule_trim_hashes(struct span matcher)
{
    while (matcher.size > 2 && span_is(span_after(matcher, matcher.size - 2), ".#")) {
        matcher.size -= 2;
    }
    return matcher;
}

const char *rules_problem(const Railgun__User *user)
{
    size_t subjects = 0;
    if (user->n_rules > RULES_MAX) {
        return "a user has at most 1,000 rules";
    }
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        const char *problem = rule_read(span_of(user->rules[i]), &rule);
        if (problem != NULL) {
            return problem;
        }
        subjects += rule.kind == RULES_SUBJECT;
    }
    return subjects != 0 && subjects != user->n_rules + user->n_roles + user->n_acls
               ? "a user with subject: rules can have no roles, ACLs or other kinds of rules"
               : NULL;
}

bool rules_need_level_5(char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct rule rule;
        if (rule_read(span_of(texts[i]), &rule) != NULL || rule.kind > RULES_TOPIC ||
            rule.name.is_prefix || rule.group.is_prefix || !topic_is_plain(rule.group.text)) {
            return true;
        }
    }
    return count > RULES_MAX_AT_LEVEL_4;
}

bool rules_need_level_6(char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct rule rule;
        if (rule_read(span_of(texts[i]), &rule) == NULL && rule.kind == RULES_EXCHANGE) {
            return true;
        }
    }
    return false;
}

const char *rules_read_wish(struct span verb, struct span resource, struct rules_wish *ret_wish)
{
    struct rule rule = {.verbs = verb_find(verb)};
    const char *problem = rule.verbs == 0 ? VERBS_PROBLEM : target_split(resource, &rule);
    struct span name = rule.name.text;
    *ret_wish = (struct rules_wish){.verb = (enum access_verb) rule.verbs,
                                    .kind = rule.kind,
                                    .name = name,
                                    .group = rule.group.text};
    /* every topic may be asked for, also one that is no valid pattern of a rule */
    if (problem != NULL ||
        (rule.kind == RULES_TOPIC && name.size != 0 && topic_check_subject(name) == NULL)) {
        return problem;
    }
    problem = target_read(&rule);
    return problem == NULL && (rule.name.is_prefix || rule.group.is_prefix)
               ? "a prefix is only for rules: ask about a name"
               : problem;
}
