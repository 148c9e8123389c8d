/* pattern: RE2's syntax, the same answers as the C library, and the cost of a match. */
#include "frontd/base/pattern.h"

#include <regex.h>

#include "common/base/buf.h"
#include "common/base/rand.h"

#include "tests/lib/test.h"

static bool matches(const char *text, const char *name)
{
    uint64_t work = 0;
    struct pattern *pattern = pattern_new(span_of(text));
    ck_assert_msg(pattern != NULL, "%s", text);
    bool result = pattern_accepts(pattern, span_of(name), &work);
    pattern_destroy(&pattern);
    return result;
}

TEST(a_pattern_must_match_the_whole_name)
{
    static const char *const rows[][3] = {
        {"orders", "orders", "orders2"},
        {"(^a\\..*)|(^b$)", "a.x", "ax"},
        {"t-\\d+", "t-12", "t-"},
        {"\\w+\\W\\D\\S", "a_1.xy", "a_1.2y"},
        {"(?i)[^a]B", "cb", "Ab"},
        {"(?i:a)b(?i)c(?-i)d", "AbCd", "AbCD"},
        {"(?P<x>a)(?<y>b)(?:c)", "abc", "ab"},
        {"\\Qa.(\\E?b", "a.b", "axb"},
        {"[[:digit:][:upper:]x-]{2,3}?", "A-1", "A-1x"},
        {"[\\d-z]+", "1-z", "a"},
        {"a\\b.\\pL\\x41", "a.bA", "abbA"},
        {"a|ab", "ab", "abc"},
        {"\\Aa{2,}\\z", "aaa", "a"},
        {"a{,2}", "a{,2}", "a"},
        {"a{1, 2}", "a{1, 2}", "a"},
        {"\\Qa{,2}\\E", "a{,2}", "a"},
        {"[]a]|", "]", "b"},
        {"(a*)*b{0}", "aa", "aab"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        ck_assert_msg(matches(rows[i][0], rows[i][1]), "%s", rows[i][0]);
        ck_assert_msg(!matches(rows[i][0], rows[i][2]), "%s", rows[i][0]);
    }
}

TEST(a_pattern_that_is_malformed_or_too_large_is_refused)
{
    static const char *const texts[] = {"(",
                                        "a)",
                                        "[a",
                                        "*a",
                                        "a|+",
                                        "\\",
                                        "(a)\\1",
                                        "[z-a]",
                                        "[[:no:]]",
                                        "a{3,2}",
                                        "((a|b){999}){999}"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        ck_assert_msg(pattern_new(span_of(texts[i])) == NULL, "%s", texts[i]);
    }
    static char deep[30000];
    memset(deep, '(', sizeof(deep));
    ck_assert_ptr_null(pattern_new(span_make(deep, sizeof(deep))));
}

TEST(a_match_does_not_backtrack)
{
    char name[255];
    uint64_t work = 0;
    memset(name, 'a', sizeof(name));
    struct pattern *pattern = pattern_new(span_of("((a+)+|(.*)*)*b"));
    ck_assert(!pattern_accepts(pattern, span_make(name, sizeof(name)), &work));
    ck_assert_uint_lt(work, 20 * sizeof(name));
    pattern_destroy(&pattern);
}

TEST(a_match_ends_when_its_work_is_used_up)
{
    uint64_t work = PATTERN_WORK_MAX - 1;
    struct pattern *pattern = pattern_new(span_of("(a|b)*"));
    ck_assert(!pattern_accepts(pattern, span_of("abab"), &work));
    ck_assert_uint_eq(work, PATTERN_WORK_MAX + 1);
    pattern_destroy(&pattern);
}

TEST(random_patterns_match_as_in_the_c_library)
{
    static const char *const atoms[] = {"a", "b", ".", "[ab]", "[^a]"};
    static const char *const repeats[] = {"", "", "", "*", "+", "?", "{2}", "{0,2}", "{2,}"};
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 500; round++) {
        struct buf text = {0};
        buf_append_text(&text, "^(");
        for (int left = 6, depth = 0; left > 0 || depth > 0; left--) {
            uint64_t choice = left > 0 ? prng_below(&prng, 6) : 0;
            bool closes = choice == 0 && depth > 0;
            if (choice == 1 || choice == 2) {
                buf_append_text(&text, choice == 1 ? "(" : "|");
                depth += choice == 1;
            } else {
                buf_printf(&text, "%s%s", closes ? ")" : atoms[prng_below(&prng, 5)],
                           repeats[prng_below(&prng, 9)]);
                depth -= closes;
            }
        }
        buf_append_text(&text, ")$");
        regex_t theirs;
        ck_assert_int_eq(regcomp(&theirs, buf_text(&text), REG_EXTENDED | REG_NOSUB), 0);
        struct pattern *ours = pattern_new(buf_span(&text));
        for (int i = 0; i < 20; i++) {
            char name[8] = "";
            uint64_t work = 0;
            for (uint64_t at = prng_below(&prng, 7); at > 0; at--) {
                name[at - 1] = "abc"[prng_below(&prng, 3)];
            }
            if (pattern_accepts(ours, span_of(name), &work) !=
                (regexec(&theirs, name, 0, NULL, 0) == 0)) {
                ck_abort_msg("%s with %s", buf_text(&text), name);
            }
        }
        pattern_destroy(&ours);
        regfree(&theirs);
        buf_release(&text);
    }
}
