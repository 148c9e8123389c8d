/* rules: see the header. Patterns are split into words once, when the rules are read. */
#include "common/access/rules.h"

#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/topic.h"

struct pattern {
    struct span text;
    struct span words[TOPIC_WORDS_MAX];
    size_t count;
};

struct rule {
    char *text; /* owned; the patterns point into it */
    bool is_deny;
    uint32_t verbs;
    enum rules_kind kind;
    struct pattern name;
    struct pattern group;
    bool has_group;
};

struct rules {
    struct rule items[RULES_MAX];
    size_t count;
    bool is_unreadable; /* this version cannot read one of the rules */
};

/* --- patterns --- */

static bool is_hash(struct span word)
{
    return word.size == 1 && word.data[0] == '#';
}

/* Does `self` begin with a '$' word, and `other` with a wildcard? No wildcard matches a '$'
 * word. */
static bool is_hidden_from(const struct pattern *self, const struct pattern *other)
{
    return self->count > 0 && self->words[0].data[0] == '$' && other->count > 0 &&
           topic_word_is_wildcard(other->words[0]);
}

/* Does `all` match every name that `part` matches? May wrongly return false, but never wrongly
 * true. Bit j of reached[i]: the first i words of `all` cover the first j words of `part`. */
static bool pattern_covers(const struct pattern *all, const struct pattern *part)
{
    uint32_t reached[TOPIC_WORDS_MAX + 1] = {1};
    if (is_hidden_from(part, all)) {
        return false;
    }
    for (size_t i = 0; i < all->count; i++) {
        struct span word = all->words[i];
        for (size_t j = 0; j <= part->count; j++) {
            if ((reached[i] >> j & 1) == 0) {
                continue;
            }
            if (is_hash(word)) {
                reached[i + 1] |= UINT32_C(1) << j;
                reached[i] |= j < part->count ? UINT32_C(2) << j : 0;
            } else if (j < part->count && !is_hash(part->words[j]) &&
                       (topic_word_is_wildcard(word) || span_equal(word, part->words[j]))) {
                reached[i + 1] |= UINT32_C(2) << j;
            }
        }
    }
    return (reached[all->count] >> part->count & 1) != 0;
}

/* Is there a name that both match? Always exact. The bits are as in pattern_covers. */
static bool pattern_meets(const struct pattern *a, const struct pattern *b)
{
    uint32_t reached[TOPIC_WORDS_MAX + 2] = {1};
    if (is_hidden_from(a, b) || is_hidden_from(b, a)) {
        return false;
    }
    for (size_t i = 0; i <= a->count; i++) {
        for (size_t j = 0; j <= b->count; j++) {
            if ((reached[i] >> j & 1) == 0) {
                continue;
            }
            bool has_a = i < a->count;
            bool has_b = j < b->count;
            if (has_a && is_hash(a->words[i])) {
                reached[i + 1] |= UINT32_C(1) << j;
                reached[i] |= has_b ? UINT32_C(2) << j : 0;
            }
            if (has_b && is_hash(b->words[j])) {
                reached[i] |= UINT32_C(2) << j;
                reached[i + 1] |= has_a ? UINT32_C(1) << j : 0;
            }
            if (has_a && has_b &&
                (topic_word_is_wildcard(a->words[i]) || topic_word_is_wildcard(b->words[j]) ||
                 span_equal(a->words[i], b->words[j]))) {
                reached[i + 1] |= UINT32_C(2) << j;
            }
        }
    }
    return (reached[a->count] >> b->count & 1) != 0;
}

/* --- reading --- */

/* Cut off the part before `end`. If there is no `end`, returns false and cuts nothing. */
static bool cut(struct span *rest, char end, struct span *ret_part)
{
    if (span_find(*rest, end) == rest->size) {
        return false;
    }
    *ret_part = str_take(rest, end);
    return true;
}

/* In the order of enum access_verb. */
static const char *const verb_names[] = {"pub", "sub", "consume", "ensure", "manage"};
enum { VERB_COUNT = sizeof(verb_names) / sizeof(verb_names[0]) };

static uint32_t verb_find(struct span name)
{
    for (size_t i = 0; i < VERB_COUNT; i++) {
        if (span_is(name, verb_names[i])) {
            return UINT32_C(1) << i;
        }
    }
    return 0;
}

const char *rules_verb_name(enum access_verb verb)
{
    for (size_t i = 0; i < VERB_COUNT; i++) {
        if (verb == UINT32_C(1) << i) {
            return verb_names[i];
        }
    }
    return "describe";
}

/* A word such as `orders*` is refused: it would be no wildcard, and a rule to deny would miss. */
static bool pattern_is_valid(struct span text, enum rules_kind kind)
{
    struct span words[TOPIC_WORDS_MAX];
    if (text.size == 0 || topic_check_matcher(text) != NULL) {
        return false;
    }
    for (size_t i = topic_split(text, words); i-- > 0;) {
        if (!topic_word_is_wildcard(words[i]) &&
            (memchr(words[i].data, '*', words[i].size) != NULL ||
             memchr(words[i].data, '#', words[i].size) != NULL)) {
            return false;
        }
    }
    return topic_is_plain(text) ||
           (kind == RULES_TOPIC && memchr(text.data, '>', text.size) == NULL);
}

/* Read "stream:PATTERN[@GROUP]" or "topic:PATTERN". */
static const char *resource_read(struct span text, enum rules_kind *ret_kind, struct span *ret_name,
                                 struct span *ret_group)
{
    struct span kind;
    if (!cut(&text, ':', &kind) || (!span_is(kind, "stream") && !span_is(kind, "topic"))) {
        return "a resource is stream:PATTERN or topic:PATTERN";
    }
    *ret_kind = span_is(kind, "stream") ? RULES_STREAM : RULES_TOPIC;
    *ret_group = (struct span){0};
    *ret_name = text;
    if (*ret_kind == RULES_STREAM && cut(&text, '@', ret_name)) {
        *ret_group = text;
        if (!pattern_is_valid(text, RULES_STREAM)) {
            return "the group after @ is no valid pattern";
        }
    }
    return !pattern_is_valid(*ret_name, *ret_kind)
               ? "the pattern is not valid: it has words, * and #, separated by dots"
               : NULL;
}

static struct pattern pattern_read(struct span matcher)
{
    struct pattern self;
    self.text = matcher;
    self.count = topic_split(matcher, self.words);
    return self;
}

static const char *rule_read(struct span text, struct rule *ret_rule)
{
    struct rule rule = {.text = NULL};
    struct span word;
    struct span verbs;
    struct span verb;
    struct span name;
    struct span group;
    if (text.size > RULE_SIZE_MAX) {
        return "a rule is too long";
    }
    if (!cut(&text, ' ', &word) || (!span_is(word, "allow") && !span_is(word, "deny")) ||
        !cut(&text, ' ', &verbs)) {
        return "a rule is: allow|deny VERB[,VERB] stream:PATTERN[@GROUP]|topic:PATTERN";
    }
    rule.is_deny = span_is(word, "deny");
    for (bool more = true; more;) {
        more = cut(&verbs, ',', &verb);
        uint32_t found = verb_find(more ? verb : verbs);
        if (found == 0) {
            return "the verbs are pub, sub, consume, ensure and manage";
        }
        rule.verbs |= found;
    }
    const char *problem = resource_read(text, &rule.kind, &name, &group);
    if (problem == NULL) {
        rule.name = pattern_read(name);
        rule.group = pattern_read(group);
        rule.has_group = group.size != 0;
        if (rule.is_deny && rule.kind == RULES_STREAM && (rule.verbs & ACCESS_SUB) != 0) {
            rule.verbs |= ACCESS_CONSUME; /* a consumer gets the same records */
        }
        *ret_rule = rule;
    }
    return problem;
}

const char *rule_problem(struct span text)
{
    struct rule rule;
    return rule_read(text, &rule);
}

const char *rules_read_wish(struct span verb, struct span resource, struct rules_wish *ret_wish)
{
    struct rules_wish wish = {.verb = (enum access_verb) verb_find(verb)};
    if (wish.verb == ACCESS_FREE) {
        return "the verbs are pub, sub, consume, ensure and manage";
    }
    const char *problem = resource_read(resource, &wish.kind, &wish.name, &wish.group);
    *ret_wish = wish;
    /* every topic may be asked for, also one that is no valid pattern of a rule */
    return wish.kind == RULES_TOPIC && wish.name.size != 0 && topic_check_subject(wish.name) == NULL
               ? NULL
               : problem;
}

struct rules *rules_new(char *const *texts, size_t count)
{
    if (count == 0) {
        return NULL;
    }
    struct rules *self = MEM_NEW(struct rules);
    for (size_t i = 0; i < count && !self->is_unreadable; i++) {
        char *text = mem_strdup(texts[i]);
        if (self->count == RULES_MAX ||
            rule_read(span_of(text), &self->items[self->count]) != NULL) {
            self->is_unreadable = true;
            mem_free(text);
        } else {
            self->items[self->count++].text = text;
        }
    }
    return self;
}

void rules_destroy(struct rules **self)
{
    if (*self == NULL) {
        return;
    }
    for (size_t i = 0; i < (*self)->count; i++) {
        mem_free((*self)->items[i].text);
    }
    MEM_FREE(*self);
}

bool rules_are(const struct rules *self, char *const *texts, size_t count)
{
    if (self == NULL || self->is_unreadable) {
        return self == NULL && count == 0;
    }
    bool is_same = self->count == count;
    for (size_t i = 0; is_same && i < count; i++) {
        is_same = strcmp(self->items[i].text, texts[i]) == 0;
    }
    return is_same;
}

/* --- deciding --- */

/* `name` is NULL for a subject that is too long for a topic. */
static bool rule_applies(const struct rule *self, const struct rules_wish *wish,
                         const struct pattern *name, const struct pattern *group)
{
    bool (*compare)(const struct pattern *, const struct pattern *) =
        self->is_deny ? pattern_meets : pattern_covers;
    return (self->verbs & wish->verb) != 0 && self->kind == wish->kind &&
           (name != NULL ? compare(&self->name, name)
                         : topic_matches(self->name.text, wish->name)) &&
           (!self->has_group || (wish->group.size != 0 && compare(&self->group, group)));
}

bool rules_allow(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                 const char **ret_reason)
{
    bool is_allowed = (verbs & wish->verb) != 0;
    const char *reason = NULL;
    bool is_short = topic_check_matcher(wish->name) == NULL;
    bool is_valid =
        (is_short || (wish->kind == RULES_TOPIC && topic_check_subject(wish->name) == NULL)) &&
        topic_check_matcher(wish->group) == NULL;
    if (self != NULL && (self->is_unreadable || !is_valid)) {
        is_allowed = false;
    } else if (self != NULL) {
        struct pattern name = pattern_read(is_short ? wish->name : span_of(""));
        struct pattern group = pattern_read(wish->group);
        for (size_t i = 0; i < self->count; i++) {
            const struct rule *rule = &self->items[i];
            if ((rule->is_deny || !is_allowed) &&
                rule_applies(rule, wish, is_short ? &name : NULL, &group)) {
                is_allowed = !rule->is_deny;
                reason = rule->text;
                if (rule->is_deny) {
                    break;
                }
            }
        }
    }
    if (ret_reason != NULL) {
        *ret_reason = reason;
    }
    return is_allowed;
}

uint32_t rules_stream_verbs(const struct rules *self)
{
    uint32_t verbs = 0;
    for (size_t i = 0; self != NULL && !self->is_unreadable && i < self->count; i++) {
        const struct rule *rule = &self->items[i];
        verbs |= rule->kind == RULES_STREAM && !rule->is_deny ? rule->verbs : 0;
    }
    return verbs;
}

uint32_t rules_verbs(const struct rules *self, uint32_t verbs, struct span stream)
{
    uint32_t denied = 0;
    if (self == NULL) {
        return verbs;
    }
    verbs &= (UINT32_C(1) << VERB_COUNT) - 1; /* the others are not about streams */
    if (self->is_unreadable || topic_check_matcher(stream) != NULL) {
        return 0;
    }
    struct pattern name = pattern_read(stream);
    for (size_t i = 0; i < self->count; i++) {
        const struct rule *rule = &self->items[i];
        if (rule->kind != RULES_STREAM || (rule->is_deny && rule->has_group) ||
            !pattern_covers(&rule->name, &name)) {
            continue;
        }
        verbs |= rule->is_deny ? 0 : rule->verbs;
        denied |= rule->is_deny ? rule->verbs : 0;
    }
    return verbs & ~denied;
}

/* --- rules that do not do what they seem to --- */

/* Does the deny rule refuse all that the allow rule allows with this verb? */
static bool rule_overrides(const struct rule *deny, const struct rule *allow, uint32_t verb)
{
    return deny->is_deny && (deny->verbs & verb) != 0 && deny->kind == allow->kind &&
           pattern_covers(&deny->name, &allow->name) &&
           (!deny->has_group || (allow->has_group && pattern_covers(&deny->group, &allow->group)));
}

static bool is_overridden(const struct rules *self, const struct rule *allow)
{
    uint32_t left = allow->verbs;
    for (size_t i = 0; i < self->count; i++) {
        for (uint32_t verb = 1; verb < UINT32_C(1) << VERB_COUNT; verb <<= 1) {
            left &= rule_overrides(&self->items[i], allow, verb) ? ~verb : UINT32_MAX;
        }
    }
    return left == 0;
}

/* May the user read some of the streams that this deny rule names? */
static bool is_still_read(const struct rules *self, uint32_t verbs, const struct rule *deny)
{
    bool is_read = (verbs & ACCESS_SUB) != 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct rule *other = &self->items[i];
        if (!other->has_group && rule_overrides(other, deny, ACCESS_SUB)) {
            return false;
        }
        is_read = is_read || (!other->is_deny && (other->verbs & ACCESS_SUB) != 0 &&
                              other->kind == RULES_STREAM && !other->has_group &&
                              pattern_meets(&other->name, &deny->name));
    }
    return is_read;
}

static bool allows_nothing(const struct rules *self, uint32_t verbs)
{
    for (size_t i = 0; i < self->count; i++) {
        verbs |= self->items[i].is_deny ? 0 : self->items[i].verbs;
    }
    return verbs == 0;
}

static const char *deny_warning(const struct rules *self, uint32_t verbs, const struct rule *rule)
{
    if ((verbs & ACCESS_OPERATE) != 0) {
        return (verbs & ACCESS_ROOT) != 0
                   ? "a user with the role root can change its own rules"
                   : "it does not limit what the role operator does with nodes and replicas";
    }
    if (allows_nothing(self, verbs)) {
        return "the user may do nothing at all: give it a role, or a rule that allows something";
    }
    if ((rule->verbs & ACCESS_CONSUME) != 0 && !rule->has_group &&
        is_still_read(self, verbs, rule)) {
        return "the user can still read these records without a group: `deny sub` stops both";
    }
    return NULL;
}

const char *rules_warning(const struct rules *self, uint32_t verbs, size_t index)
{
    const struct rule *rule = &self->items[index];
    if (rule->kind == RULES_TOPIC && (rule->verbs & ~(uint32_t) (ACCESS_PUB | ACCESS_SUB)) != 0) {
        return "only pub and sub apply to topics; a subscriber in a group needs sub";
    }
    if (rule->has_group && (rule->verbs & ACCESS_PUB) != 0) {
        return "pub does not apply to a group: leave out the part from @ on";
    }
    if (rule->has_group && (rule->verbs & ACCESS_SUB) != 0 &&
        (rule->is_deny ? is_still_read(self, verbs, rule) : (rule->verbs & ACCESS_CONSUME) == 0)) {
        return rule->is_deny ? "the user can still read these records without a group"
                             : "with a group, sub allows only its events: a member needs consume";
    }
    if (rule->is_deny) {
        return deny_warning(self, verbs, rule);
    }
    if (is_overridden(self, rule)) {
        return "it allows nothing, because a deny rule covers it and always wins; `deny sub` also "
               "denies consume";
    }
    return (rule->verbs & verbs) != 0 ? "it limits nothing, because a role allows the same for all "
                                        "streams and topics: leave out the role"
                                      : NULL;
}
