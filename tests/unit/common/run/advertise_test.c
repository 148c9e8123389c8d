/* advertise: what listen.advertise may be. */
/* @rooms frontd/base */
#include "common/run/advertise.h"

#include "tests/lib/test.h"

TEST(an_advertised_address_may_have_a_port)
{
    static const char *const good[][2] = {
        {"a.example", "a.example:7470"}, {"a.example:17470", "a.example:17470"},
        {"10.0.0.1:1", "10.0.0.1:1"},    {"fd00::1", "[fd00::1]:7470"},
        {"[fd00::1]", "[fd00::1]:7470"}, {"[fd00::1]:443", "[fd00::1]:443"}};
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        struct advertised advertised;
        char text[300];
        ck_assert_ptr_null(advertise_parse(good[i][0], &advertised));
        advertise_format(&advertised, 7470, text, sizeof(text));
        ck_assert_str_eq(text, good[i][1]);
    }
}

TEST(an_address_that_no_client_can_use_is_not_advertised)
{
    static const char *const bad[] = {
        "railgun://a", "a,b",    "a b", "a:",    ":1",   "a:0",    "a:65536", "a:1:2", "7470",
        "0.0.0.0",     "[::]:1", "::",  "[a]:1", "[::1", "[::1]1", "[]",      "a]",    "*.a"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct advertised advertised;
        ck_assert_msg(advertise_parse(bad[i], &advertised) != NULL, "%s", bad[i]);
    }
}
