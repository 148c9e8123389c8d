#include "common/access/rules.h"
#include "common/access/rules_advice.h"

#include <stdio.h>
#include <string.h>

#include "common/access/reserved.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/kafka_group.h"
#include "tests/lib/test.h"

/* Check the decision of the rules. `reason`: the rule that must decide; NULL: no rule. */
static void expect(char *const *texts, size_t count, uint32_t verbs, const char *verb,
                   const char *resource, bool is_allowed, const char *reason)
{
    struct rules_wish wish;
    const char *found = NULL;
    struct rules *rules = rules_new(texts, count);
    ck_assert_ptr_null(rules_read_wish(span_of(verb), span_of(resource), &wish));
    ck_assert_msg(rules_allow(rules, verbs, &wish, &found) == is_allowed, "%s %s", verb, resource);
    ck_assert_msg(reason == NULL ? found == NULL : found != NULL && strcmp(found, reason) == 0,
                  "%s %s: decided by %s", verb, resource, found != NULL ? found : "no rule");
    rules_destroy(&rules);
}

TEST(rules_add_to_roles_and_deny_always_wins)
{
    char orders[] = "allow pub,sub stream:orders.#";
    char secret[] = "deny pub stream:*.secret";
    char billing[] = "allow consume stream:orders@billing.*";
    char pay[] = "deny sub topic:pay.#";
    char *texts[] = {orders, secret, billing, pay};
    expect(texts, 4, 0, "pub", "stream:orders", true, orders);
    expect(texts, 4, 0, "pub", "stream:orders.eu", true, orders);
    expect(texts, 4, 0, "sub", "stream:orders.secret", true, orders);
    expect(texts, 4, 0, "pub", "stream:orders.secret", false, secret);
    expect(texts, 4, ACCESS_PUB, "pub", "stream:x.secret", false, secret);
    expect(texts, 4, ACCESS_PUB, "pub", "stream:x", true, NULL);
    expect(texts, 4, 0, "pub", "stream:x", false, NULL);
    expect(texts, 4, 0, "pub", "topic:orders", false, NULL);
    expect(texts, 4, 0, "consume", "stream:orders@billing.eu", true, billing);
    expect(texts, 4, 0, "consume", "stream:orders@shop", false, NULL);
    expect(texts, 4, 0, "consume", "stream:orders", false, NULL);
    expect(texts, 4, ACCESS_SUB, "sub", "topic:#", false, pay);
    expect(texts, 4, ACCESS_SUB, "sub", "topic:fleet.#", true, NULL);
}

TEST(a_rule_that_cannot_be_read_is_refused_and_a_stored_one_denies_everything)
{
    static const char *const bad[] = {"",
                                      "allow",
                                      "allow pub",
                                      "permit pub stream:a",
                                      "allow pub,fly stream:a",
                                      "allow pub, stream:a",
                                      "allow pub queue:a",
                                      "allow pub stream:",
                                      "allow pub stream:a..b",
                                      "allow pub stream:a@",
                                      "allow pub  stream:a",
                                      "allow pub stream:a b",
                                      "allow pub topic:a.>",
                                      "allow pub stream:a*.b",
                                      "allow pub stream:a**",
                                      "allow pub stream:*a",
                                      "allow pub txn:",
                                      "allow pub txn:a*b",
                                      "allow manage txn:a",
                                      "allow pub subject:>.a",
                                      "allow pub subject:a.",
                                      "allow pub subject:a q",
                                      "allow sub subject:a q r",
                                      "allow pub stream:a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        ck_assert_msg(rule_problem(span_of(bad[i])) != NULL, "accepted: '%s'", bad[i]);
    }
    char good[] = "allow pub stream:a";
    char newer[] = "allow pub key:a";
    char *texts[] = {good, newer};
    expect(texts, 2, UINT32_MAX, "pub", "stream:a", false, NULL);
}

TEST(a_name_that_is_none_is_never_allowed)
{
    char all[] = "allow pub stream:#";
    char *texts[] = {all};
    struct rules *rules = rules_new(texts, 1);
    struct rules_wish wish = {.verb = ACCESS_PUB,
                              .kind = RULES_STREAM,
                              .name = span_of("a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a.a")};
    ck_assert(!rules_allow(rules, 0, &wish, NULL));
    ck_assert_uint_eq(rules_verbs(rules, 0, wish.name, span_of("")), 0);
    ck_assert_uint_eq(rules_verbs(rules, ACCESS_SUB, span_of("a"), span_of("")),
                      ACCESS_PUB | ACCESS_SUB);
    rules_destroy(&rules);
}

/* --- wildcards cannot bypass a rule: short patterns are compared with all short topics --- */

enum { TEXT_SIZE = 16, PATTERNS = 4 + 16 + 64, TOPICS = 3 + 9 + 27 + 81 + 243 };

/* Make all texts of 1 to `words_max` words. Returns their number. */
static size_t make_texts(const char *words, size_t words_max, char (*ret_texts)[TEXT_SIZE])
{
    size_t base = strlen(words);
    size_t count = 0;
    size_t of_length = 1;
    for (size_t length = 1; length <= words_max; length++) {
        of_length *= base;
        for (size_t number = 0; number < of_length; number++) {
            size_t rest = number;
            for (size_t i = 0; i < length; i++, rest /= base) {
                ret_texts[count][2 * i] = words[rest % base];
                ret_texts[count][2 * i + 1] = i + 1 < length ? '.' : '\0';
            }
            count++;
        }
    }
    return count;
}

TEST_WITHIN(a_subscription_is_allowed_only_if_all_its_topics_are, 120)
{
    static char patterns[PATTERNS][TEXT_SIZE];
    static char topics[TOPICS][TEXT_SIZE];
    static bool matches[PATTERNS][TOPICS];
    ck_assert_uint_eq(make_texts("ab*#", 3, patterns), PATTERNS);
    ck_assert_uint_eq(make_texts("abc", 5, topics), TOPICS);
    for (size_t p = 0; p < PATTERNS; p++) {
        for (size_t t = 0; t < TOPICS; t++) {
            matches[p][t] = topic_matches(span_of(patterns[p]), span_of(topics[t]));
        }
    }
    unsigned covered = 0;
    unsigned refused = 0;
    for (size_t p = 0; p < PATTERNS; p++) {
        char allow[64];
        char deny[64];
        char *allows[] = {allow};
        char *denies[] = {deny};
        (void) snprintf(allow, sizeof(allow), "allow sub topic:%.*s", TEXT_SIZE, patterns[p]);
        (void) snprintf(deny, sizeof(deny), "deny sub topic:%.*s", TEXT_SIZE, patterns[p]);
        struct rules *allowing = rules_new(allows, 1);
        struct rules *denying = rules_new(denies, 1);
        for (size_t q = 0; q < PATTERNS; q++) {
            struct rules_wish wish = {
                .verb = ACCESS_SUB, .kind = RULES_TOPIC, .name = span_of(patterns[q])};
            bool is_covered = true;
            /* Two patterns that consist only of `#` both match the empty topic, which is not in
             * `topics`. */
            bool meets = strspn(patterns[p], "#.") == strlen(patterns[p]) &&
                         strspn(patterns[q], "#.") == strlen(patterns[q]);
            for (size_t t = 0; t < TOPICS; t++) {
                is_covered = is_covered && (matches[p][t] || !matches[q][t]);
                meets = meets || (matches[p][t] && matches[q][t]);
            }
            bool is_allowed = rules_allow(allowing, 0, &wish, NULL);
            ck_assert_msg(!is_allowed || is_covered, "%s allowed by %s", patterns[q], allow);
            ck_assert_msg(rules_allow(denying, ACCESS_SUB, &wish, NULL) == !meets, "%s with %s",
                          patterns[q], deny);
            covered += is_covered;
            refused += is_covered && !is_allowed;
        }
        rules_destroy(&allowing);
        rules_destroy(&denying);
    }
    ck_assert_msg(refused * 8 < covered, "%u of %u are refused without need", refused, covered);
}

TEST(denying_sub_for_a_stream_denies_consume_too)
{
    char text[] = "deny sub stream:pay";
    char *texts[] = {text};
    struct rules *rules CLOSED_BY(rules_destroy) = rules_new(texts, 1);
    struct rules_wish wish = {ACCESS_CONSUME, RULES_STREAM, span_of("pay"), span_of("g")};
    ck_assert(!rules_allow(rules, ACCESS_SUB | ACCESS_CONSUME, &wish, NULL));
    ck_assert_uint_eq(rules_verbs(rules, ACCESS_SUB | ACCESS_CONSUME, wish.name, span_of("")), 0);
    wish.name = span_of("orders");
    ck_assert(rules_allow(rules, ACCESS_SUB | ACCESS_CONSUME, &wish, NULL));
}

TEST(rules_that_do_not_do_what_they_seem_to_have_a_flaw)
{
    static const uint32_t consume = ACCESS_SUB | ACCESS_CONSUME;
    struct {
        uint32_t verbs;
        char rule[40];
        char other[40];
        const char *warning; /* a part of it, about `rule`; NULL: none */
    } cases[] = {
        {0, "allow consume topic:a", "", "only pub and sub"},
        {0, "allow pub stream:a@g", "", "does not apply to a group"},
        {0, "allow sub stream:a@g", "", "only its events"},
        {consume, "deny sub stream:a@g", "", "can still read"},
        {consume, "deny consume stream:a", "", "can still read"},
        {0, "deny consume stream:a", "allow sub,consume stream:#", "can still read"},
        {0, "allow consume stream:a@g", "deny sub stream:#", "allows nothing"},
        {ACCESS_PUB, "allow pub stream:a", "", "limits nothing"},
        {0, "deny pub stream:a", "", "nothing at all"},
        {ACCESS_ROOT - 1, "deny manage stream:a", "", "role operator"},
        {consume, "deny sub stream:a._p0", "", "partition 0"},
        {0, "allow consume stream:*._p0.#@g", "", "partition 0"},
        {consume, "deny sub stream:a._p10", "", NULL},
        {consume, "deny sub stream:a", "", NULL},
        {consume, "deny consume stream:a@g", "", NULL},
        {0, "allow pub stream:a.#", "deny pub stream:a.b", NULL},
        {0, "allow consume stream:a@g", "", NULL},
        {ACCESS_SUB, "allow sub topic:_INBOX.payroll", "", NULL},
        {ACCESS_SUB, "allow sub stream:_amqp.relay", "deny sub stream:a", NULL},
        {ACCESS_SUB, "allow sub,ensure stream:#", "", NULL},
        {ACCESS_PUB, "allow ensure stream:a", "deny manage stream:#", NULL},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char *texts[] = {cases[i].rule, cases[i].other};
        struct rules *rules = rules_new(texts, cases[i].other[0] != '\0' ? 2 : 1);
        const char *warning = rules_flaw(rules, cases[i].verbs, 0);
        bool is_right = cases[i].warning == NULL
                            ? warning == NULL
                            : warning != NULL && strstr(warning, cases[i].warning) != NULL;
        ck_assert_msg(is_right, "%s: %s", cases[i].rule, warning != NULL ? warning : "no warning");
        rules_destroy(&rules);
    }
}

/* --- level 5 --- */

/* `lines`: a rule in each. */
static struct rules *rules_from(const char *lines)
{
    char *copy = mem_strdup(lines);
    char *texts[RULES_MAX];
    size_t count = 0;
    for (char *rest = copy; rest != NULL; count++) {
        texts[count] = strsep(&rest, "\n");
        ck_assert_msg(rule_problem(span_of(texts[count])) == NULL, "%s", texts[count]);
    }
    struct rules *rules = rules_new(texts, count);
    mem_free(copy);
    return rules;
}

static bool may(const struct rules *rules, const char *verb, const char *resource)
{
    struct rules_wish wish;
    ck_assert_ptr_null(rules_read_wish(span_of(verb), span_of(resource), &wish));
    return rules_allow(rules, 0, &wish, NULL);
}

TEST(each_kind_of_target_has_its_own_wildcards)
{
    static const char queues[] =
        "allow sub subject:>\nallow sub subject:a v1.*\ndeny sub subject:> *.prod";
    static const struct {
        const char *rules, *verb, *resource;
        bool is_allowed;
    } cases[] = {
        {"allow pub subject:>", "pub", "subject:$JS.API.INFO", true},
        {"allow pub subject:>", "pub", "topic:a", false},
        {"allow pub subject:a.>", "pub", "subject:a", false},
        {"allow pub subject:a.#", "pub", "subject:a.b", false},
        {"allow pub subject:a*", "pub", "subject:ab", false},
        {"allow pub subject:a.*\ndeny pub subject:a.b", "pub", "subject:a.>", true},
        {"allow sub subject:a.*", "sub", "subject:a.>", false},
        {"allow sub subject:a q", "sub", "subject:a", false},
        {queues, "sub", "subject:a", true},
        {queues, "sub", "subject:a v1.dev", true},
        {queues, "sub", "subject:a v2", false},
        {queues, "sub", "subject:b v2", true},
        {queues, "sub", "subject:a v1.prod", false},
        {"allow pub txn:red.*", "pub", "txn:red.a.b", true},
        {"allow pub txn:red.#", "sub", "txn:red..b c", true},
        {"allow pub txn:#", "pub", "txn:$a", true},
        {"allow pub txn:a@b c", "pub", "txn:a@b c", true},
        {"allow sub txn:*", "pub", "txn:a", false},
        {"allow pub topic:red-*", "pub", "topic:red-a.b", true},
        {"allow pub stream:a._*", "pub", "stream:a._p1", false},
        {"allow pub stream:a.*.#", "pub", "stream:a._p1", false},
        {"allow pub stream:a.*", "pub", "stream:a.b._p1", true},
        {"allow pub stream:a\ndeny pub stream:a.*", "pub", "stream:a._p1", true},
        {"allow pub stream:a\ndeny pub stream:*._p1.#", "pub", "stream:a._p1", false},
        {"allow pub stream:a", "pub", "stream:a._p01", false},
        {"allow pub stream:a", "pub", "stream:a._p1._p1", false},
        {"allow pub stream:a", "pub", "stream:a-dead", false},
        {"allow sub stream:#\ndeny sub stream:a", "sub", "stream:a.*", false},
        /* "red:1" */
        {"allow pub stream:red*", "pub", "stream:_b64-cmVkOjE", true},
        {"allow pub stream:_*", "pub", "stream:_b64-cmVkOjE", false},
        {"allow consume stream:a@red:1", "consume", "stream:a@_b64-cmVkOjE", true},
        {"allow consume stream:a@_*", "consume", "stream:a@_b64-cmVkOjE", false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct rules *rules CLOSED_BY(rules_destroy) = rules_from(cases[i].rules);
        ck_assert_msg(may(rules, cases[i].verb, cases[i].resource) == cases[i].is_allowed, "%s: %s",
                      cases[i].rules, cases[i].resource);
    }
}

TEST(a_prefix_applies_to_a_group_whose_name_is_stored_as_a_hash)
{
    LOCAL_BUF(resource);
    buf_append_text(&resource, "stream:a@");
    kafka_group_native(&resource, span_of(STR_FORMAT(400, "red-%0300d", 0)));
    struct rules *own CLOSED_BY(rules_destroy) = rules_from("allow consume stream:a@red-*");
    struct rules *other CLOSED_BY(rules_destroy) =
        rules_from(STR_FORMAT(200, "allow consume stream:#\ndeny consume stream:a@red-%060d*", 0));
    ck_assert(may(own, "consume", buf_text(&resource)));
    ck_assert(!may(other, "consume", buf_text(&resource)));
    resource.data[strlen("stream:")] = '#';
    ck_assert(!may(other, "consume", buf_text(&resource)));
}

TEST(a_second_set_of_subject_rules_only_narrows)
{
    struct rules *base = rules_from("allow pub subject:a.*");
    struct rules *limit = rules_from("allow pub subject:*.a");
    struct rules *both CLOSED_BY(rules_destroy) = rules_narrow(base, limit);
    ck_assert(!rules_equal(both, base));
    rules_destroy(&base);
    rules_destroy(&limit);
    ck_assert(may(both, "pub", "subject:a.a"));
    ck_assert(!may(both, "pub", "subject:a.b"));
    ck_assert(!may(both, "pub", "subject:b.a"));
}

TEST(each_of_a_thousand_rules_is_found)
{
    static const char *const ends[] = {"", ".#", "-*", ".*.z"};
    static const char *const names[] = {"", ".y", "-y.z", ".y.z"};
    LOCAL_BUF(lines);
    for (int i = 0; i < RULES_MAX; i++) {
        buf_printf(&lines, "%sallow pub topic:%c.t%d%s", i != 0 ? "\n" : "", "x*#"[i % 3], i,
                   ends[i % 4]);
    }
    struct rules *rules CLOSED_BY(rules_destroy) = rules_from(buf_text(&lines));
    for (int i = 0; i < 2 * RULES_MAX; i++) {
        ck_assert(may(rules, "pub", STR_FORMAT(64, "topic:x.t%d%s", i, names[i % 4])) ==
                  (i < RULES_MAX));
    }
    buf_set(&lines, span_of("topic:"));
    for (int i = 0; i < 100; i++) {
        buf_append_text(&lines, "t4.");
    }
    buf_append_text(&lines, "t8");
    ck_assert(may(rules, "pub", buf_text(&lines)));
}

TEST(a_name_is_reserved_in_one_namespace_while_any_user_names_it)
{
    struct {
        char rule[48];
        const char *name;
        bool is_reserved;
    } cases[] = {
        {"allow pub txn:red-*", "red-1.x", true},
        {"allow pub txn:red", "red-1", false},
        {"allow pub txn:*", "red", false},
        {"allow pub txn:#", "red", false},
        {"allow sub txn:red", "red", false},
        {"deny pub txn:red", "red", false},
        {"allow sub topic:_INBOX.red", "_INBOX.red.1", true},
        {"allow sub topic:_INBOX.red.#", "_INBOX.red", true},
        {"allow sub topic:_INBOX.red*", "_INBOX.reddish", true},
        {"allow sub topic:_INBOX.red.a*", "_INBOX.reddish", false},
        {"allow sub subject:_INBOX.red.>", "_INBOX.red", true},
        {"allow sub subject:_INBOX.>", "_INBOX.red", false},
        {"allow sub topic:_INBOX.*", "_INBOX.red", false},
        {"allow pub topic:_INBOX.red", "_INBOX.red", false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char games[] = "games";
        Railgun__User user = {
            .namespace_ = games, .rules = (char *[]){cases[i].rule}, .n_rules = 1};
        struct reserved *set CLOSED_BY(reserved_destroy) = NULL;
        struct span name = span_of(cases[i].name);
        enum rules_kind kind = name.data[0] == '_' ? RULES_TOPIC : RULES_TXN;
        reserved_add(&set, &user);
        reserved_add(&set, &user);
        reserved_remove(&set, &user);
        ck_assert_msg(reserved_has(set, span_of(games), kind, name) == cases[i].is_reserved, "%s",
                      cases[i].rule);
        ck_assert(!reserved_has(set, span_of("default"), kind, name));
        reserved_remove(&set, &user);
        ck_assert(!reserved_has(set, span_of(games), kind, name));
    }
}
