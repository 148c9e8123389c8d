/* key_filter: valid filters, and which keys they match. */
#include "common/base/key_filter.h"

#include "common/base/buf.h"
#include "common/base/key_shapes.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

static bool matches(const char *text, struct span key)
{
    struct key_filter *filter = key_filter_new(span_of(text));
    bool result = key_filter_matches(filter, key);
    key_filter_destroy(&filter);
    return result;
}

TEST(wildcards_stand_for_whole_words_of_a_key)
{
    ck_assert(matches("eu.*.paid", span_of("eu.17.paid")));
    ck_assert(!matches("eu.*.paid", span_of("eu.paid")));
    ck_assert(!matches("eu", span_of("eu.17")) && !matches("eu", span_of("europe")));
    ck_assert(matches("eu.#", span_of("eu")) && !matches("eu.*.#", span_of("eu")));
    ck_assert(matches("us.#, eu.#", span_of("eu.17")) && matches("", span_of("any")));
    ck_assert(matches("#", span_of("$sys.up")) && matches("*.*.*", span_of("..")));
    ck_assert(matches("*.\xff \n", span_make("\0,.\xff \n", 6)));
}

TEST(words_match_only_if_all_their_bytes_are_equal)
{
    ck_assert(matches("a1234567b", span_of("a1234567b")));
    ck_assert(!matches("a1234567b", span_of("b1234567a")));
    ck_assert(!matches("a", span_make("\0a", 2)));
}

TEST(a_record_without_a_key_matches_only_a_hash)
{
    ck_assert(matches("#", (struct span){0}));
    ck_assert(!matches("*", (struct span){0}) && !matches("*.#,a", (struct span){0}));
}

TEST(invalid_filters_have_a_reason)
{
    static const char *const cases[][2] = {
        {"a,", "a matcher is empty"},
        {" ", "a matcher is empty"},
        {"order*", "a wildcard must be a separate word, between dots"},
        {"a.##", "a wildcard must be a separate word, between dots"},
        {"#................", "a matcher with # before its last word has more than 16 words"},
        {"#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.,#.",
         "more than 16 matchers have # before their last word"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        ck_assert_pstr_eq(key_filter_check(span_of(cases[i][0])), cases[i][1]);
    }
    ck_assert(matches("...............", span_of("...............")));
    ck_assert(matches("a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,b", span_of("b")));
    char text[KEY_MATCHER_SIZE_MAX + 1];
    memset(text, 'a', sizeof(text));
    ck_assert_ptr_null(key_filter_check(span_make(text, KEY_MATCHER_SIZE_MAX)));
    ck_assert_ptr_nonnull(key_filter_check(span_make(text, sizeof(text))));
}

TEST(each_of_the_most_and_longest_matchers_matches_by_itself)
{
    struct buf text = {0};
    struct buf key = {0};
    for (int i = 0; i < SHORT_FILTER_MATCHERS; i++) {
        buf_printf(&text, "%s%d...............%d", i > 0 ? "," : "", i, i);
    }
    for (int i = 0; i < SHORT_FILTER_MATCHERS; i++) {
        for (int j = 0; j < SHORT_FILTER_MATCHERS; j++) {
            buf_reset(&key);
            buf_printf(&key, "%d...............%d", i, j);
            ck_assert(matches(buf_text(&text), buf_span(&key)) == (i == j));
        }
    }
    ck_assert(!matches("a,b", span_of("a.b")) && !matches("a,*,b", span_of("a.x.b")));
    buf_release(&text);
    buf_release(&key);
}

TEST(a_filter_is_long_if_the_previous_release_refuses_it)
{
    char text[1025];
    memset(text, 'a', sizeof(text));
    ck_assert(!key_filter_is_long(span_make(text, 1024)));
    ck_assert(key_filter_is_long(span_make(text, 1025)));
    ck_assert(!key_filter_is_long(span_of("a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,...............")));
    ck_assert(key_filter_is_long(span_of("a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a")));
    ck_assert(key_filter_is_long(span_of("a,................")));
}

TEST(a_long_filter_has_thousands_of_matchers_of_few_shapes)
{
    LOCAL_BUF(text);
    LOCAL_BUF(deep);
    for (int i = 0; i < 10000; i++) {
        buf_printf(&text, "%sa.%d,b.%d.*.#", i > 0 ? "," : "", i, i);
    }
    for (int i = 1; i < KEY_SHAPES_MAX; i++) {
        buf_append_text(&deep, "c.");
        buf_printf(&text, ",%s*", buf_text(&deep));
    }
    const char *all = buf_text(&text);
    ck_assert(matches(all, span_of("a.9999")) && !matches(all, span_of("a.10000")));
    ck_assert(matches(all, span_of("b.7.x.y")) && !matches(all, span_of("b.7")));
    ck_assert(matches(all, buf_span(&deep)) && !matches(all, span_of("b.*.x")));
    buf_append_text(&text, ",*");
    ck_assert_ptr_nonnull(key_filter_check(buf_span(&text)));
}

/* A matcher that goes back would not finish this. */
TEST(a_key_of_many_words_is_read_once)
{
    struct buf key = {0};
    for (int i = 0; i < 100000; i++) {
        buf_append_text(&key, "a.");
    }
    ck_assert(!matches("#.a.#.a.#.a.#.a.#.a.#.a.#.a.#.b", buf_span(&key)));
    buf_append_text(&key, "b");
    ck_assert(matches("#.a.#.a.#.a.#.a.#.a.#.a.#.a.#.b", buf_span(&key)));
    buf_release(&key);
}

/* Here each character is a word. */
static bool matches_slowly(const char *matcher, const char *key)
{
    if (*matcher == '#') {
        return matches_slowly(matcher + 1, key) || (*key != 0 && matches_slowly(matcher, key + 1));
    }
    if (*matcher == 0 || *key == 0) {
        return *matcher == *key;
    }
    return (*matcher == '*' || *matcher == *key) && matches_slowly(matcher + 1, key + 1);
}

/* Choose `count` words of one character. Append them to `text` with dots between them. */
static void choose(struct prng *prng, const char *from, size_t count, char *words, struct buf *text)
{
    for (size_t i = 0; i < count; i++) {
        words[i] = from[prng_below(prng, strlen(from))];
        buf_printf(text, "%s%c", i > 0 ? "." : "", words[i]);
    }
    words[count] = 0;
}

TEST(random_filters_agree_with_a_recursive_matcher)
{
    struct prng prng;
    struct buf text = {0};
    struct buf key = {0};
    size_t matched = 0;
    prng_init(&prng, 28);
    for (int round = 0; round < 20000; round++) {
        char words[SHORT_MATCHER_WORDS + 1];
        char steps[SHORT_MATCHER_WORDS + 1];
        bool expected = false;
        buf_reset(&text);
        buf_reset(&key);
        choose(&prng, "aabc", prng_below(&prng, 9), words, &key);
        for (size_t left = 1 + prng_below(&prng, round % 50 == 0 ? 16 : 2); left > 0; left--) {
            choose(&prng, "##*ab", 1 + prng_below(&prng, round % 10 == 1 ? 16 : 6), steps, &text);
            buf_append_text(&text, left > 1 ? "," : "");
            expected = expected || matches_slowly(steps, words);
        }
        bool is_right = matches(buf_text(&text), buf_span(&key)) == expected;
        buf_append_text(&text, ",................"); /* now it is long */
        if (!is_right || matches(buf_text(&text), buf_span(&key)) != expected) {
            ck_abort_msg("filter '%s', key '%s'", buf_text(&text), buf_text(&key));
        }
        matched += expected;
    }
    ck_assert(matched > 4000 && matched < 16000);
    buf_release(&text);
    buf_release(&key);
}
