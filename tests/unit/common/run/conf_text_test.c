/* conf_text: configuration as people write and save it. */
#include "common/base/text.h"
#include "common/run/conf_text.h"

#include <string.h>

#include "common/base/err.h"

#include "tests/lib/test.h"

/* Check that the text can be parsed, and that `path` has this value. */
static void check(const char *text, const char *path, const char *expected)
{
    config_t config;
    const char *value = NULL;
    struct buf problem CLOSED_BY(buf_release) = {0};
    unsigned line = 0;
    ck_assert_msg(conf_text_parse(span_of(text), &config, &line, &problem) == 0, "line %u: %s",
                  line, buf_text(&problem));
    ck_assert_int_eq(config_lookup_string(&config, path, &value), CONFIG_TRUE);
    ck_assert_str_eq(value, expected);
    config_destroy(&config);
}

TEST(integers_keep_all_their_digits)
{
    check("a = 4299161600;", "a", "4299161600");
    check("a = 18446744073709551615;", "a", "18446744073709551615");
    check("a = -4299161600L;", "a", "-4299161600");
    check("a = +5LL;", "a", "5");
    check("a = 0x100000001;", "a", "4294967297");
    check("a = 0xFFFFFFFFL;", "a", "4294967295");
    check("g = { a = [ 1, 4299161600 ]; };", "g.a.[1]", "4299161600");
    check("l = ( { a = 4299161600; } );", "l.[0].a", "4299161600");
    check("a = 99999999999999999999;", "a", "99999999999999999999");
}

TEST(a_byte_order_mark_and_any_line_ends_are_read)
{
    static const char text[] = "# a comment\r\na = \"\u00e9\U0001F680\";\r\nb = 2;\r\n";
    check(text, "a", "\u00e9\U0001F680");
    check(text, "b", "2");
    check("\xef\xbb\xbf# a comment\ra = 1;\rb = 2;\r", "b", "2");
}

TEST(keys_with_dots_are_members_of_groups)
{
    check("a.b = 1; a.c.d = 2; a = { e = 3; };", "a.b", "1");
    check("a.b = 1; a.c.d = 2; a = { e = 3; };", "a.c.d", "2");
    check("a.b = 1; a.c.d = 2; a = { e = 3; };", "a.e", "3");
}

TEST(values_need_no_quotes_where_they_are_clear)
{
    check("a = INFO;", "a", "INFO");
    check("a = 10 MiB;", "a", "10 MiB");
    check("a = 1 h 30 m # time\n", "a", "1 h 30 m");
    check("a = 1h30m", "a", "1h30m");
    check("a = 1 b = 2", "b", "2");
    check("a = 1 b = 2", "a", "1");
    check("a = 5//five\nb = 6/* six */;", "a", "5");
    check("address = ::1;", "address", "::1");
    check("a =\u00a0True;", "a", "True");
}

TEST(single_or_double_quotes_enclose_a_text)
{
    check("a = \"one \\\" two\";", "a", "one \" two");
    check("a = 'one'; b = 'a \"two\"';", "b", "a \"two\"");
    check("a = \"the \u201cbest\u201d shop's\";", "a", "the \u201cbest\u201d shop's");
    check("a = \"one\\n\" /* and */ \"t\\x77o\\q\";", "a", "one\ntwo\\q");
}

TEST(what_cannot_be_read_is_refused_with_its_line)
{
    static const struct {
        const char *text;
        unsigned line;
        const char *reason;
    } bad[] = {
        {"a = 1;\nb = \"x\n\";\nc = \"y;\n", 4, "this text has no closing quote"},
        {"a = (1\n2);", 2, "',' or ')' is expected here, not '2'"},
        {"a = \"x;\nb = \"y\";\n", 2,
         "'=' is expected here, not '\"' (is a quote missing in line 1?)"},
        {"a = 1;\nb = \u201cx\u201d;", 2,
         "a text with '\\xe2' in it must be in straight (\") quotes"},
        {"a = 1;\nb = \"f\xfcr\";", 2, TEXT_NOT_UTF8},
        {"\xff\xfez", 1, TEXT_NOT_UTF8},
        {"a..b = 1;", 1, ": is not a key"},
        {"a = \"\\x00\";", 1, "a text cannot hold a NUL"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        config_t config;
        struct buf problem = {0};
        unsigned line = 0;
        ck_assert_int_eq(conf_text_parse(span_of(bad[i].text), &config, &line, &problem),
                         ERR_BAD_FORMAT);
        ck_assert_str_eq(buf_text(&problem), bad[i].reason);
        ck_assert_uint_eq(line, bad[i].line);
        buf_release(&problem);
    }
}

TEST(a_group_with_too_many_keys_is_refused_at_the_first_excess_key)
{
    static const char *const forms[][2] = {{"", ""}, {"a = ({", ""}, {"", "a.b."}};
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        LOCAL_BUF(text);
        LOCAL_BUF(problem);
        config_t config;
        unsigned line = 0;
        buf_append_text(&text, forms[i][0]);
        for (unsigned key = 0; key < 30000; key++) {
            buf_printf(&text, "%skey%u = 1;\n", forms[i][1], key);
        }
        ck_assert_int_eq(conf_text_parse(buf_span(&text), &config, &line, &problem),
                         ERR_BAD_FORMAT);
        ck_assert_str_eq(buf_text(&problem), "more than 256 keys in one group");
        ck_assert_uint_eq(line, 257);
    }
}
