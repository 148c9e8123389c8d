/* Random rules decide as a model does that turns each pattern into a regular expression. */
#include <regex.h>
#include <stdio.h>

#include "common/access/pattern.h"
#include "common/access/rules.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "tests/lib/test.h"

enum { SIZE = 64, COUNT_MAX = 6, USERS = 300, WISHES = 100 };

/* Join up to three of these words. One time in three, `end` follows. */
static void draw(struct prng *prng, const char *words, const char *end, char out[SIZE])
{
    struct span all[TOPIC_WORDS_MAX];
    size_t count = topic_split(span_of(words), all);
    LOCAL_BUF(text);
    for (uint64_t left = 1 + prng_below(prng, 3); left-- > 0;) {
        bool is_end = left == 0 && end != NULL && prng_below(prng, 3) == 0;
        buf_append(&text, is_end ? span_of(end) : all[prng_below(prng, count)]);
        buf_append_text(&text, left != 0 ? "." : "");
    }
    (void) snprintf(out, SIZE, "%s", buf_text(&text));
}

static void model_compile(const char *pattern, regex_t *out)
{
    LOCAL_BUF(text);
    for (struct span rest = span_of(pattern); rest.size != 0;) {
        struct span word = str_take(&rest, '.');
        buf_append_text(&text, span_is(word, "#")   ? "([.].*)?"
                               : span_is(word, "*") ? "[.][^.]*"
                               : span_is(word, ">") ? "[.].+"
                               : span_is(word, "a*")
                                   ? "[.]a.*"
                                   : STR_FORMAT(SIZE, "[.]%.*s", (int) word.size, word.data));
    }
    ck_assert_int_eq(
        regcomp(out, STR_FORMAT(256, "^%s$", buf_text(&text)), REG_EXTENDED | REG_NOSUB), 0);
}

static bool model_matches(const regex_t *pattern, struct span name)
{
    return regexec(pattern, STR_FORMAT(300, ".%.*s", (int) name.size, name.data), 0, NULL, 0) == 0;
}

struct model {
    struct model_rule {
        char text[3 * SIZE];
        char name[SIZE];
        char group[SIZE];
        regex_t names;
        regex_t groups;
        bool is_deny;
        enum access_verb verb;
    } items[COUNT_MAX];
    size_t count;
    struct rules *rules;
};

static enum access_verb draw_verb(struct prng *prng)
{
    return prng_below(prng, 2) == 0 ? ACCESS_PUB : ACCESS_CONSUME;
}

static void model_draw(struct model *self, struct prng *prng, bool is_current)
{
    char *texts[COUNT_MAX];
    *self = (struct model){.count = 1 + prng_below(prng, COUNT_MAX)};
    for (size_t i = 0; i < self->count; i++) {
        struct model_rule *rule = &self->items[i];
        rule->is_deny = prng_below(prng, 3) == 0;
        rule->verb = draw_verb(prng);
        draw(prng, "a.a.ab.b._p1.*.#.#", is_current ? "a*" : NULL, rule->name);
        if (prng_below(prng, 3) == 0) {
            draw(prng, "a.b.*.#", is_current ? "a*" : NULL, rule->group);
        }
        model_compile(rule->name, &rule->names);
        model_compile(rule->group, &rule->groups);
        texts[i] = str_format(rule->text, sizeof(rule->text), "%s %s stream:%s%s%s",
                              rule->is_deny ? "deny" : "allow", rules_verb_name(rule->verb),
                              rule->name, rule->group[0] != '\0' ? "@" : "", rule->group);
    }
    ck_assert(is_current || !rules_need_level_5(texts, self->count));
    self->rules = rules_of_user(
        &(Railgun__User){.rules = texts, .n_rules = self->count, .current_rules = is_current});
}

static void model_release(struct model *self)
{
    for (size_t i = 0; i < self->count; i++) {
        regfree(&self->items[i].names);
        regfree(&self->items[i].groups);
    }
    rules_destroy(&self->rules);
}

/* What a Kafka client asks for. */
struct request {
    char topic[SIZE];
    char group[SIZE];
    char room[NAME_SIZE_MAX];
    uint32_t verbs;
    struct rules_wish wish;
};

static void request_draw(struct request *self, struct prng *prng, struct buf *native)
{
    do {
        draw(prng, "a.a.a.ab.b.._p1", NULL, self->topic);
    } while (kafka_topic_problem(span_of(self->topic)) != NULL);
    draw(prng, "a.a.b.a:b", NULL, self->group);
    buf_reset(native);
    if (prng_below(prng, 3) != 0) {
        kafka_group_native(native, span_of(self->group));
    }
    self->verbs = prng_below(prng, 3) == 0 ? ACCESS_PUB | ACCESS_CONSUME : 0;
    self->wish = (struct rules_wish){.verb = draw_verb(prng), .group = buf_span(native)};
    self->wish.name =
        kafka_partition_name(span_of(self->topic), (int64_t) prng_below(prng, 2), self->room);
}

static bool applies_now(const struct model_rule *rule, const struct request *request)
{
    const struct rules_wish *wish = &request->wish;
    struct span first;
    (void) kafka_partition_of(wish->name, &first);
    struct span sibling = span_of(STR_FORMAT(300, "%.*s.other", (int) first.size, first.data));
    bool names_partition =
        model_matches(&rule->names, wish->name) && !model_matches(&rule->names, sibling);
    bool name_fits = model_matches(&rule->names, span_of(request->topic)) ||
                     (!str_ends_with(rule->name, "a*") &&
                      (names_partition || model_matches(&rule->names, first)));
    bool group_fits = model_matches(&rule->groups, span_of(request->group)) ||
                      model_matches(&rule->groups, wish->group);
    return name_fits && (rule->group[0] == '\0' || (wish->group.size != 0 && group_fits));
}

/* Version 0.3.0 knew only the stored names. */
static bool applied_before(const struct model_rule *rule, const struct request *request)
{
    const struct rules_wish *wish = &request->wish;
    return topic_matches(span_of(rule->name), wish->name) &&
           (rule->group[0] == '\0' ||
            (wish->group.size != 0 && topic_matches(span_of(rule->group), wish->group)));
}

/* A deny of that version also counts under the names that the client wrote. */
static bool may_apply(const struct model_rule *rule, const struct request *request)
{
    const struct rules_wish *wish = &request->wish;
    bool denies_written_group = rule->is_deny && wish->group.size != 0 &&
                                topic_matches(span_of(rule->name), wish->name) &&
                                model_matches(&rule->groups, span_of(request->group));
    return applies_now(rule, request) || denies_written_group;
}

static bool model_allows(const struct model *self, const struct request *request,
                         bool (*applies)(const struct model_rule *, const struct request *))
{
    bool found[2] = {request->verbs != 0, false};
    for (size_t i = 0; i < self->count; i++) {
        const struct model_rule *rule = &self->items[i];
        found[rule->is_deny] |= rule->verb == request->wish.verb && applies(rule, request);
    }
    return found[false] && !found[true];
}

/* Returns how often the decision is not that of version 0.3.0. */
static unsigned compare(bool is_current)
{
    struct prng prng;
    struct model model;
    struct request request;
    unsigned changed = 0;
    LOCAL_BUF(native);
    prng_init(&prng, test_seed());
    for (int user = 0; user < USERS; user++) {
        model_draw(&model, &prng, is_current);
        for (int i = 0; i < WISHES; i++) {
            request_draw(&request, &prng, &native);
            const char *reason = NULL;
            bool now = rules_allow(model.rules, request.verbs, &request.wish, &reason);
            bool before = model_allows(&model, &request, applied_before);
            bool wanted = model_allows(&model, &request, applies_now);
            bool may_be_lost = !model_allows(&model, &request, may_apply) &&
                               (!span_is(request.wish.name, request.topic) ||
                                !span_is(request.wish.group, request.group));
            if (is_current ? now != wanted : now != before && (now || !may_be_lost)) {
                ck_abort_msg("user %d, %s@%s: %d by '%s'", user, request.topic, request.group, now,
                             or_empty(reason));
            }
            changed += now != before;
        }
        model_release(&model);
    }
    return changed;
}

TEST_WITHIN(rules_apply_to_the_names_that_the_client_wrote, 120)
{
    ck_assert_uint_gt(compare(true), 100);
}

TEST_WITHIN(released_rules_gain_nothing_and_lose_only_other_names_of_what_is_denied, 120)
{
    ck_assert_uint_gt(compare(false), 10);
}

/* "#" is looked up by the group, but "#.#" is compared with each rule. */
TEST_WITHIN(the_index_of_groups_misses_no_rule, 120)
{
    struct prng prng;
    struct model model;
    struct request request;
    LOCAL_BUF(native);
    prng_init(&prng, test_seed());
    for (int user = 0; user < USERS; user++) {
        model_draw(&model, &prng, user % 3 != 0);
        for (int i = 0; i < WISHES; i++) {
            request_draw(&request, &prng, &native);
            request.wish.name = span_of("#");
            bool indexed = rules_allow(model.rules, request.verbs, &request.wish, NULL);
            request.wish.name = span_of("#.#");
            if (indexed != rules_allow(model.rules, request.verbs, &request.wish, NULL)) {
                ck_abort_msg("user %d, group %s", user, request.group);
            }
        }
        model_release(&model);
    }
}

/* --- patterns against patterns --- */

enum { PATTERNS = 40, NAMES = 4 + 16 + 64 + 256 + 1024 };

/* Each number stands for another name. */
static void name_make(size_t number, struct buf *out)
{
    static const char *const words[] = {"a", "ab", "b", "ax"};
    buf_reset(out);
    for (number++; number != 0; number = (number - 1) / 4) {
        buf_printf(out, "%s%s", out->size != 0 ? "." : "", words[(number - 1) % 4]);
    }
}

static void compare_patterns(enum pattern_syntax syntax, const char *words, const char *end)
{
    static char texts[PATTERNS][SIZE];
    static bool matches[PATTERNS][NAMES];
    struct pattern patterns[PATTERNS];
    struct prng prng;
    LOCAL_BUF(name);
    prng_init(&prng, test_seed());
    for (size_t p = 0; p < PATTERNS; p++) {
        regex_t model;
        draw(&prng, words, end, texts[p]);
        bool is_prefix = str_ends_with(texts[p], "a*");
        patterns[p] =
            (struct pattern){span_make(texts[p], strlen(texts[p]) - is_prefix), syntax, is_prefix};
        model_compile(texts[p], &model);
        for (size_t n = 0; n < NAMES; n++) {
            name_make(n, &name);
            matches[p][n] = model_matches(&model, buf_span(&name));
            if (pattern_matches(&patterns[p], buf_span(&name)) != matches[p][n]) {
                ck_abort_msg("%s and %s", texts[p], buf_text(&name));
            }
        }
        regfree(&model);
    }
    for (size_t pair = 0; pair < (size_t) PATTERNS * PATTERNS; pair++) {
        size_t p = pair / PATTERNS;
        size_t q = pair % PATTERNS;
        bool covers = true;
        bool meets = false;
        for (size_t n = 0; n < NAMES; n++) {
            covers &= matches[p][n] || !matches[q][n];
            meets |= matches[p][n] && matches[q][n];
        }
        bool says_covers = pattern_covers(&patterns[p], &patterns[q]);
        bool may_miss = syntax != PATTERN_SUBJECT && p != q;
        ck_assert_msg(pattern_meets(&patterns[p], &patterns[q]) == meets &&
                          (says_covers == covers || (covers && may_miss)),
                      "%s and %s", texts[p], texts[q]);
    }
}

TEST_WITHIN(prefixes_and_subjects_cover_and_meet_as_their_names_do, 120)
{
    compare_patterns(PATTERN_MATCHER, "a.ab.b.*.#", "a*");
    compare_patterns(PATTERN_SUBJECT, "a.ab.b.*", ">");
}
