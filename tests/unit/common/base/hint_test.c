/* Commands that messages suggest. */
#include "common/base/hint.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/str.h"
#include "tests/lib/test.h"

TEST(a_hint_has_quotes_only_where_they_are_needed_or_wanted)
{
    ck_assert_str_eq(HINT("adminctl stream set %s n=%" PRIu64 " %-s", "a.b", UINT64_C(7), ""),
                     "adminctl stream set a.b n=7");
    ck_assert_str_eq(HINT("adminctl --dir '%s' status", "/run"), "adminctl --dir '/run' status");
    ck_assert_str_eq(HINT("--server unix:%s", "/my disk"), "--server 'unix:/my disk'");
    ck_assert_str_eq(HINT("adminctl read %.*s %s", 3, "a>bc", ""), "adminctl read 'a>b' ''");
}

TEST(an_argument_that_looks_like_an_option_follows_two_dashes)
{
    ck_assert_str_eq(
        HINT("adminctl %-s stream delete %s --now --yes %s", HINT("-N %s", "-n"), "-x", "-x"),
        "adminctl -N -n stream delete --now --yes -x -- -x");
    ck_assert_str_eq(HINT("adminctl group set %s %s a=b --to %u", "s", "-g $", 3U),
                     "adminctl group set s --to 3 -- '-g $' a=b");
}

TEST(a_shell_gets_each_name_as_it_is)
{
    static const char *const names[] = {"a b", "it's", "\"q\"", "$HOME", "*",   "a>b",  "a;b", "~",
                                        "`a`", "a\\",  "#a",    "a\nb",  "{a}", "'';'", "ä",   "!"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        char got[64] = "";
        /* NOLINTNEXTLINE(cert-env33-c): the shell is what is tested */
        FILE *shell = popen(HINT("printf %-s %s", "'<%s>'", names[i]), "r");
        ck_assert_uint_gt(fread(got, 1, sizeof(got) - 1, shell), 0);
        ck_assert_int_eq(pclose(shell), 0);
        ck_assert_str_eq(got, STR_FORMAT(64, "<%s>", names[i]));
    }
}
