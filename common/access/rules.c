/* rules: see the header. Makes a user's rules, and decides by them. A name is looked up in an
 * index; only a wish with wildcards is compared with each rule. */
#include "common/access/rules.h"

#include "common/access/acls.h"
#include "common/access/group_index.h"
#include "common/access/guest_rules.h"
#include "common/access/reserved.h"
#include "common/access/rule.h"
#include "common/access/rule_names.h"
#include "common/access/rules_groups.h"
#include "common/base/mem.h"
#include "common/base/topic.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

/* --- making --- */

static void rules_add(struct rules *self, struct span text)
{
    struct rule *rule = &self->items[self->count];
    if (rule_read(text, rule) != NULL) {
        self->is_unreadable = true;
        return;
    }
    struct span topic;
    rule->names_partition = kafka_partition_of(rule_trim_hashes(rule->name.text), &topic) != 0;
    struct rules_of_kind *kind = &self->kinds[rule->kind];
    struct pattern_index **index =
        (rule->verbs & ACCESS_PUB) != 0 ? &kind->publishing : &kind->others;
    if (*index == NULL) {
        *index = pattern_index_new();
    }
    (void) pattern_index_add(*index, &rule->name); /* it is never removed */
    *(rule->is_deny ? &kind->denied : &kind->allowed) |= rule->verbs;
    kind->names_partition |= rule->names_partition;
    self->count++;
}

static struct rules *rules_make(char *const *texts, size_t count, const Railgun__User *user)
{
    struct rules *self = MEM_NEW(struct rules);
    self->references = 1;
    self->is_current = user->current_rules;
    self->items = MEM_NEW_ARRAY(count + 1, struct rule);
    for (size_t i = 0; i < count; i++) {
        buf_append(&self->source, span_make(texts[i], strlen(texts[i]) + 1));
    }
    for (size_t i = 0; i < user->n_acls; i++) {
        scan_pack_field(&self->source, USER__ACLS, &user->acls[i]->base);
    }
    for (size_t i = 0, at = 0; i < count; i++) {
        struct span text = span_of((const char *) self->source.data + at);
        rules_add(self, text);
        at += text.size + 1;
    }
    self->groups = group_index_new(self->items, self->count);
    reserved_add(&self->reserved, user);
    self->acls = acls_new(user);
    return self;
}

struct rules *rules_of_user(const Railgun__User *user)
{
    LOCAL_BUF(room);
    Railgun__User home = guest_rules_pick(user, span_of(""), &room);
    bool has_only_roles = home.n_roles != 0 && home.n_rules + home.n_acls == 0;
    return has_only_roles ? NULL : rules_make(home.rules, home.n_rules, &home);
}

struct rules *rules_new(char *const *texts, size_t count)
{
    return count != 0 ? rules_make(texts, count, &(Railgun__User){.current_rules = true}) : NULL;
}

struct rules *rules_narrow(struct rules *base, struct rules *limit)
{
    if (limit == NULL) {
        return rules_ref(base);
    }
    struct rules *self = MEM_NEW(struct rules);
    self->references = 1;
    self->base = rules_ref(base);
    self->limit = rules_ref(limit);
    return self;
}

struct rules *rules_ref(struct rules *self)
{
    if (self != NULL) {
        self->references++;
    }
    return self;
}

static void rules_unref(struct rules *self)
{
    if (self == NULL || --self->references != 0) {
        return;
    }
    for (size_t i = 0; i < RULE_KIND_COUNT; i++) {
        pattern_index_destroy(&self->kinds[i].publishing);
        pattern_index_destroy(&self->kinds[i].others);
    }
    acls_destroy(&self->acls);
    group_index_destroy(&self->groups);
    reserved_destroy(&self->reserved);
    buf_release(&self->source);
    mem_free(self->items);
    mem_free(self);
}

void rules_destroy(struct rules **self)
{
    if (*self != NULL && (*self)->references == 1) {
        rules_unref((*self)->base);
        rules_unref((*self)->limit);
    }
    rules_unref(*self);
    *self = NULL;
}

static const struct rules *limit_of(const struct rules *self)
{
    return self != NULL ? self->limit : NULL;
}

static bool has_same_source(const struct rules *a, const struct rules *b)
{
    return a == b || (a != NULL && b != NULL && a->is_current == b->is_current &&
                      span_equal(buf_span(&a->source), buf_span(&b->source)));
}

bool rules_equal(const struct rules *a, const struct rules *b)
{
    return has_same_source(base_of(a), base_of(b)) && has_same_source(limit_of(a), limit_of(b));
}

/* --- finding the rules that apply --- */

/* Which rules are compared with a name. */
enum {
    SEES_PARTITION = 1 << 0, /* those that name a partition */
    SEES_OTHER = 1 << 1,
    SEES_PREFIX = 1 << 2,
    SEES_PLAIN = SEES_PARTITION | SEES_OTHER,
    SEES_ALL = SEES_PLAIN | SEES_PREFIX,
};

struct search {
    const struct rules *rules;
    const struct rules_wish *wish;
    struct group_names group;
    struct span written; /* by the client; empty: it follows from the name */
    bool is_for_any_group;
    bool is_dead_letters; /* the name is that of their queue */
    unsigned allows_see;
    unsigned denies_see;
    rules_denial_fn *on_denial; /* may be NULL */
    void *ud;

    /* The results. Each rule is the first of its kind. */
    uint32_t allowed;
    uint32_t denied;
    const struct rule *allow;
    const struct rule *deny;
    const struct rule *deny_of_all;
    const struct rule *queue_allow;
    bool names_queues; /* an allow rule for the subject does */
};

static bool group_fits(const struct search *self, const struct rule *rule)
{
    const struct pattern *pattern = &rule->group;
    const struct group_names *group = &self->group;
    const struct pattern wanted = {group->stored, pattern->syntax, false};
    if (self->is_for_any_group || group->stored.size == 0) {
        return self->is_for_any_group && !rule->is_deny;
    }
    if (rule->kind == RULES_SUBJECT) {
        return pattern_covers(pattern, &wanted);
    }
    if (topic_has_wildcard(group->stored)) {
        return (rule->is_deny ? pattern_meets : pattern_covers)(pattern, &wanted);
    }
    if (!pattern->is_prefix && pattern_matches(pattern, group->stored)) {
        return true;
    }
    if (!self->rules->is_current && !rule->is_deny) {
        return false;
    }
    if (!group->is_cut) {
        return pattern_matches(pattern, group->written);
    }
    return rule->is_deny ? pattern_matches(pattern, group->written) ||
                               span_begins_with(pattern->text, group->written)
                         : pattern->is_prefix && pattern_matches(pattern, group->written);
}

static void keep_first(const struct rule **first, const struct rule *rule)
{
    *first = *first == NULL || rule < *first ? rule : *first;
}

/* The rule's name fits the wish: all of it, or a part. */
static void search_note(struct search *self, const struct rule *rule, bool is_whole)
{
    unsigned sees = rule->is_deny ? self->denies_see : self->allows_see;
    unsigned plain = rule->names_partition ? SEES_PARTITION : SEES_OTHER;
    bool allows_group = !rule->is_deny && rule->has_group;
    if ((rule->verbs & self->wish->verb) == 0 || (allows_group && self->is_dead_letters) ||
        (sees & (rule->name.is_prefix ? SEES_PREFIX : plain)) == 0) {
        return;
    }
    bool allows_queue = allows_group && rule->kind == RULES_SUBJECT;
    self->names_queues |= allows_queue;
    if (rule->has_group && !group_fits(self, rule)) {
        return;
    }
    if (!rule->is_deny) {
        self->allowed |= rule->verbs;
        keep_first(allows_queue ? &self->queue_allow : &self->allow, rule);
        return;
    }
    if (self->on_denial != NULL) {
        self->on_denial(self->ud, rule->name.text, rule->name.is_prefix);
    }
    self->denied |= rule->verbs;
    keep_first(&self->deny, rule);
    if (is_whole) {
        keep_first(&self->deny_of_all, rule);
    }
}

static void search_visit(void *ud, const struct pattern *pattern)
{
    search_note(ud, (const struct rule *) pattern, true);
}

static void search_name(struct search *self, struct span name, unsigned allows_see,
                        unsigned denies_see)
{
    const struct rules_of_kind *kind = &self->rules->kinds[self->wish->kind];
    self->allows_see = allows_see;
    self->denies_see = denies_see;
    pattern_index_find(kind->publishing, name, search_visit, self);
    if (self->wish->verb != ACCESS_PUB) {
        pattern_index_find(kind->others, name, search_visit, self);
    }
}

static void search_pattern(struct search *self, const struct pattern *wanted, unsigned allows_see)
{
    self->allows_see = allows_see;
    self->denies_see = SEES_ALL;
    for (size_t i = 0; i < self->rules->count; i++) {
        const struct rule *rule = &self->rules->items[i];
        if (rule->kind != self->wish->kind || (rule->verbs & self->wish->verb) == 0) {
            continue;
        }
        bool is_whole = pattern_covers(&rule->name, wanted);
        if (is_whole ||
            (rule->is_deny && !self->is_for_any_group && pattern_meets(&rule->name, wanted))) {
            search_note(self, rule, is_whole);
        }
    }
}

/* A deny counts under each name, but an allow from below level 5 only where it always did. A prefix
 * is never compared with a name that a gateway made up. From level 5 on, no wildcard stands for
 * the word that numbers a partition. */
static void search_names(struct search *self, struct span stream, struct span spec)
{
    LOCAL_BUF(room);
    struct stream_names names = self->wish->kind == RULES_EXCHANGE
                                    ? exchange_names_of(stream, spec, &room)
                                    : stream_names_of(stream, spec, &room);
    if (self->written.size != 0 && !span_equal(self->written, stream)) {
        names.written = self->written;
    }
    unsigned current = self->rules->is_current ? SEES_ALL : 0;
    unsigned always = self->is_dead_letters ? current : SEES_ALL;
    bool is_partition = names.first.size != names.stored.size;
    bool is_made_up = names.written.data != names.first.data;
    if (!is_partition && !is_made_up) {
        search_name(self, stream, always, SEES_ALL);
        return;
    }
    unsigned stored = is_partition && self->rules->is_current ? SEES_PARTITION : SEES_PLAIN;
    search_name(self, names.stored, always & stored, is_made_up ? stored : stored | SEES_PREFIX);
    search_name(self, names.written, current, SEES_ALL);
    if (is_partition && is_made_up) {
        search_name(self, names.first, current & SEES_PLAIN, SEES_PLAIN);
    }
}

/* The topics of the partitions that a matcher's last words stand for: "a" for "a.*". */
static struct span topics_of(struct span matcher)
{
    struct span topics;
    matcher = rule_trim_hashes(matcher);
    if (matcher.size > 2 && span_is(span_after(matcher, matcher.size - 2), ".*")) {
        return span_make(matcher.data, matcher.size - 2);
    }
    return kafka_partition_of(matcher, &topics) != 0 ? topics : span_of("");
}

static void search_in_all_streams(void *ud, const struct rule *rule, bool covers_all_streams)
{
    if (covers_all_streams || rule->is_deny) {
        search_note(ud, rule, covers_all_streams);
    }
}

static void search_stream(struct search *self, struct span spec)
{
    struct span stream = self->wish->name;
    if (span_is(stream, "#") && self->group.stored.size != 0 &&
        !topic_has_wildcard(self->group.stored)) {
        self->allows_see = self->denies_see = SEES_ALL;
        group_index_find(self->rules->groups, &self->group, search_in_all_streams, self);
        return;
    }
    if (topic_has_wildcard(stream)) {
        const struct pattern topics = {topics_of(stream), PATTERN_MATCHER, false};
        search_pattern(self, &(struct pattern){stream, PATTERN_MATCHER, false}, SEES_ALL);
        if (topics.text.size != 0) {
            search_pattern(self, &topics, 0);
        }
        return;
    }
    search_names(self, stream, spec);
    struct span queue = stream_names_queue(stream, spec);
    if (queue.size != 0) {
        self->is_dead_letters = true;
        search_names(self, queue, span_of(""));
    }
}

/* --- deciding --- */

struct verdict {
    enum rules_reach reach;
    const char *reason;
    const char *denial;
};

/* Why no rule can allow the wish, or NULL. */
static const char *wish_problem(const struct rules *self, const struct rules_wish *wish)
{
    if (self->is_unreadable) {
        return "this version cannot read one of the user's rules";
    }
    if (wish->kind != RULES_SUBJECT && rules_have(self, RULES_SUBJECT)) {
        return "a user with subject: rules can use only NATS";
    }
    bool is_valid = wish->kind == RULES_SUBJECT || wish->kind == RULES_TXN ||
                    ((topic_check_matcher(wish->name) == NULL ||
                      (wish->kind == RULES_TOPIC && topic_check_subject(wish->name) == NULL)) &&
                     topic_check_matcher(wish->group) == NULL);
    return is_valid ? NULL : "the name is not valid";
}

struct question {
    const struct rules_wish *wish;
    struct span spec;
    bool is_pattern; /* for subjects: `*` and `>` in the name are wildcards */
    struct span written;
};

static struct verdict verdict_of(const struct search *found, uint32_t verbs)
{
    /* As in NATS, rules that name queues replace the others for a member of a queue. */
    const struct rule *allow =
        found->names_queues && found->wish->group.size != 0 ? found->queue_allow : found->allow;
    bool has_role = (verbs & found->wish->verb) != 0;
    if (found->deny != NULL) {
        bool has_rest = found->deny_of_all == NULL && (has_role || allow != NULL);
        const char *text = (found->deny_of_all != NULL ? found->deny_of_all : found->deny)->text;
        return (struct verdict){has_rest ? RULES_SOME : RULES_NONE, text, text};
    }
    return (struct verdict){has_role || allow != NULL ? RULES_ALL : RULES_NONE,
                            !has_role && allow != NULL ? allow->text : NULL, NULL};
}

/* `self` is not narrowed. */
static struct verdict judge_by(const struct rules *self, uint32_t verbs,
                               const struct question *question)
{
    const struct rules_wish *wish = question->wish;
    if (self == NULL) {
        return (struct verdict){.reach = (verbs & wish->verb) != 0 ? RULES_ALL : RULES_NONE};
    }
    const char *problem = wish_problem(self, wish);
    if (problem != NULL) {
        return (struct verdict){RULES_NONE, NULL, problem};
    }
    LOCAL_BUF(room);
    struct search search = {
        .rules = self, .wish = wish, .group.stored = wish->group, .written = question->written};
    bool is_subject = wish->kind == RULES_SUBJECT;
    const struct pattern wanted = {wish->name, is_subject ? PATTERN_SUBJECT : PATTERN_MATCHER,
                                   false};
    if (wish->kind == RULES_STREAM) {
        search.group = group_names_of(wish->group, &room);
        search_stream(&search, question->spec);
    } else if (wish->kind == RULES_EXCHANGE && !pattern_has_wildcard(&wanted)) {
        search_names(&search, wish->name, question->spec);
    } else if ((is_subject ? question->is_pattern : wish->kind != RULES_TXN) &&
               pattern_has_wildcard(&wanted)) {
        search_pattern(&search, &wanted, SEES_ALL);
    } else {
        search_name(&search, wish->name, SEES_ALL, SEES_ALL);
    }
    return verdict_of(&search, verbs);
}

/* Like rules_verbs, without the ACLs. `self` is not narrowed. */
static struct search search_verbs(const struct rules *self, uint32_t verbs, struct span stream,
                                  struct span spec)
{
    const struct rules_wish wish = {
        .verb = (enum access_verb) RULE_VERBS, .kind = RULES_STREAM, .name = stream};
    struct search search = {.rules = self, .wish = &wish, .is_for_any_group = true};
    if (wish_problem(self, &wish) != NULL) {
        return (struct search){.denied = RULE_VERBS};
    }
    search_stream(&search, spec);
    return (struct search){.allowed = ((verbs & RULE_VERBS) | search.allowed) & ~search.denied,
                           .denied = search.denied};
}

/* For a request that any right allows. "#" is the cluster. */
static struct verdict judge_any(const struct rules *self, uint32_t verbs, struct span stream,
                                struct span spec)
{
    if (self == NULL || span_is(stream, "#")) {
        for (size_t kind = 0; self != NULL && kind < RULES_SUBJECT; kind++) {
            verbs |= self->kinds[kind].allowed;
        }
        return (struct verdict){.reach = verbs != 0 ? RULES_ALL : RULES_NONE};
    }
    const struct search found = search_verbs(self, verbs, stream, spec);
    return (struct verdict){.reach = found.allowed != 0 ? RULES_ALL : RULES_NONE,
                            .denial = found.denied == RULE_VERBS ? "rules deny all verbs" : NULL};
}

static enum acl_verdict ask_acls(const struct acls *acls, const struct rules_wish *wish,
                                 enum acl_operation operation, struct span spec,
                                 const char **ret_reason)
{
    LOCAL_BUF(room);
    if (wish->kind == RULES_TXN) {
        return acls_ask(acls, ACL_TRANSACTIONAL_ID, wish->name,
                        wish->verb == ACCESS_SUB ? ACL_DESCRIBE : ACL_WRITE, ret_reason);
    }
    if (wish->kind != RULES_STREAM) {
        return ACL_SILENT;
    }
    const struct stream_names names = stream_names_of(wish->name, spec, &room);
    struct span topic = names.first; /* Kafka's clients do not see the name that NATS has for it */
    if (names.written.data != names.first.data && rules_need_spec(wish->name)) {
        topic = names.written;
    }
    struct span queue = stream_names_queue(wish->name, spec);
    if (queue.size != 0 &&
        acls_judge(acls, wish->verb, operation, queue, wish->group, NULL) == ACL_DENIES) {
        topic = queue;
    }
    return acls_judge(acls, wish->verb, operation, topic, wish->group, ret_reason);
}

/* The ACLs count like one more rule. */
static struct verdict judge_with_acls(const struct rules *self, uint32_t verbs,
                                      struct question question)
{
    struct rules_wish wish = *question.wish;
    enum acl_operation operation = (wish.verb & ACL_VERB_MASK) >> ACL_VERB_SHIFT;
    const char *reason = NULL;
    wish.verb &= ~(uint32_t) ACL_VERB_MASK;
    question.wish = &wish;
    struct verdict own = wish.verb == ACCESS_FREE && operation != ACL_BY_VERB
                             ? judge_any(self, verbs, wish.name, question.spec)
                             : judge_by(self, verbs, &question);
    if (self == NULL || self->acls == NULL) {
        return own;
    }
    enum acl_verdict verdict = ask_acls(self->acls, &wish, operation, question.spec, &reason);
    if (verdict == ACL_DENIES) {
        return (struct verdict){RULES_NONE, reason, reason};
    }
    return verdict == ACL_ALLOWS && own.denial == NULL ? (struct verdict){RULES_ALL, reason, NULL}
                                                       : own;
}

static struct verdict judge(const struct rules *self, uint32_t verbs,
                            const struct question *question)
{
    if (question->wish->kind != RULES_SUBJECT) {
        return judge_with_acls(base_of(self), verbs, *question);
    }
    struct verdict own =
        judge_by(base_of(self), rules_have(self, RULES_SUBJECT) ? 0 : RULE_VERBS, question);
    if (limit_of(self) == NULL) {
        return own;
    }
    struct verdict limit = judge_by(limit_of(self), 0, question);
    struct verdict both = limit.reach < own.reach ? limit : own;
    both.denial = own.denial != NULL ? own.denial : limit.denial;
    return both;
}

static enum rules_reach tell(struct verdict verdict, const char **ret_reason)
{
    if (ret_reason != NULL) {
        *ret_reason = verdict.reason;
    }
    return verdict.reach;
}

bool rules_allow_stream(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                        struct span spec, const char **ret_reason)
{
    const struct question question = {wish, spec, wish->verb != ACCESS_PUB, {0}};
    return tell(judge(self, verbs, &question), ret_reason) == RULES_ALL;
}

bool rules_allow_written(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                         struct span written, const char **ret_reason)
{
    const struct question question = {.wish = wish, .written = written};
    return tell(judge(self, verbs, &question), ret_reason) == RULES_ALL;
}

bool rules_allow(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                 const char **ret_reason)
{
    return rules_allow_stream(self, verbs, wish, span_of(""), ret_reason);
}

const char *rules_denial(const struct rules *self, const struct rules_wish *wish)
{
    return judge(self, 0, &(struct question){wish, span_of(""), wish->verb != ACCESS_PUB, {0}})
        .denial;
}

const char *rules_stream_denial(const struct rules *self, enum access_verb verb, struct span stream,
                                struct span spec)
{
    const struct rules *base = base_of(self);
    const struct rules_wish wish = {.verb = verb, .kind = RULES_STREAM, .name = stream};
    const char *reason = NULL;
    if (base == NULL || ask_acls(base->acls, &wish, ACL_BY_VERB, spec, &reason) == ACL_DENIES) {
        return reason;
    }
    const struct question question = {.wish = &wish, .spec = spec};
    return judge_by(base, 0, &question).denial;
}

void rules_each_denial(const struct rules *self, const struct rules_wish *wish,
                       rules_denial_fn *visit, void *ud)
{
    const struct rules *layers[] = {base_of(self), limit_of(self)};
    enum pattern_syntax syntax = wish->kind == RULES_SUBJECT ? PATTERN_SUBJECT : PATTERN_MATCHER;
    for (size_t i = 0; i < sizeof(layers) / sizeof(layers[0]); i++) {
        struct search search = {.rules = layers[i],
                                .wish = wish,
                                .group.stored = wish->group,
                                .on_denial = visit,
                                .ud = ud};
        if (layers[i] != NULL && wish_problem(layers[i], wish) == NULL) {
            search_pattern(&search, &(struct pattern){wish->name, syntax, false}, 0);
        }
    }
}

enum rules_reach rules_reach(const struct rules *self, uint32_t verbs,
                             const struct rules_wish *wish, const char **ret_reason)
{
    return tell(judge(self, verbs, &(struct question){wish, span_of(""), true, {0}}), ret_reason);
}

uint32_t rules_verbs(const struct rules *self, uint32_t verbs, struct span stream, struct span spec)
{
    const struct rules *base = base_of(self);
    if (base == NULL) {
        return verbs;
    }
    struct search found = search_verbs(base, verbs, stream, spec);
    for (uint32_t verb = 1; base->acls != NULL && verb < RULE_VERBS; verb <<= 1) {
        const struct rules_wish wish = {.verb = verb, .kind = RULES_STREAM, .name = stream};
        enum acl_verdict verdict = ask_acls(base->acls, &wish, ACL_BY_VERB, spec, NULL);
        found.allowed |= verdict == ACL_ALLOWS ? verb : 0;
        found.denied |= verdict == ACL_DENIES ? verb : 0;
    }
    return found.allowed & ~found.denied;
}

/* --- what kinds of rules there are --- */

static const struct rules_of_kind *kind_of(const struct rules *self, enum rules_kind kind)
{
    static const struct rules_of_kind none = {0};
    const struct rules *base = base_of(self);
    return base != NULL && !base->is_unreadable ? &base->kinds[kind] : &none;
}

uint32_t rules_stream_verbs(const struct rules *self)
{
    return kind_of(self, RULES_STREAM)->allowed;
}

/* Rules from below level 5 see the name of each partition. A deny may reach a single partition by a
 * prefix, or through the dead letters in that partition. ACLs see only the topic. */
bool rules_tell_partitions_apart(const struct rules *self)
{
    const struct rules_of_kind *kind = kind_of(self, RULES_STREAM);
    return kind->names_partition || rules_have_deny(self, RULES_STREAM) ||
           (kind->allowed != 0 && !base_of(self)->is_current);
}

static void search_in_any_stream(void *ud, const struct rule *rule, bool covers_all_streams)
{
    struct search *self = ud;
    (void) covers_all_streams;
    if (!rule->is_deny && (!rule->has_group || group_fits(self, rule))) {
        self->allowed |= rule->verbs;
    }
}

static void search_named_groups(void *ud, const struct rule *rule, bool covers_all_streams)
{
    if (rule->has_group || covers_all_streams) {
        search_in_any_stream(ud, rule, covers_all_streams);
    }
}

static uint32_t group_verbs(const struct rules *self, struct span group, group_visit_fn *visit)
{
    LOCAL_BUF(room);
    struct search search = {.rules = base_of(self), .group = group_names_of(group, &room)};
    if (topic_check_matcher(group) == NULL && rules_stream_verbs(self) != 0) {
        group_index_find(search.rules->groups, &search.group, visit, &search);
    }
    return search.allowed;
}

uint32_t rules_group_verbs(const struct rules *self, struct span group)
{
    return group_verbs(self, group, search_in_any_stream);
}

uint32_t rules_named_group_verbs(const struct rules *self, struct span group)
{
    return group_verbs(self, group, search_named_groups);
}

uint32_t rules_open_txn_verbs(const struct rules *self, uint32_t verbs)
{
    verbs |= rules_stream_verbs(self);
    if ((kind_of(self, RULES_TXN)->allowed & ACCESS_PUB) != 0) {
        return 0;
    }
    return (verbs & ACCESS_PUB) | ((verbs & (ACCESS_PUB | ACCESS_MANAGE)) != 0 ? ACCESS_SUB : 0);
}

size_t rules_count(const struct rules *self)
{
    return base_of(self) != NULL ? base_of(self)->count : 0;
}

bool rules_have(const struct rules *self, enum rules_kind kind)
{
    return (kind_of(self, kind)->allowed | kind_of(self, kind)->denied) != 0;
}

bool rules_have_deny(const struct rules *self, enum rules_kind kind)
{
    return kind_of(self, kind)->denied != 0 ||
           (kind == RULES_STREAM && base_of(self) != NULL && acls_have_deny(base_of(self)->acls));
}

bool rules_judge_subjects(const struct rules *self)
{
    return limit_of(self) != NULL || rules_have(self, RULES_SUBJECT);
}

const struct reserved *rules_reserved(const struct rules *self)
{
    return base_of(self) != NULL ? base_of(self)->reserved : NULL;
}
