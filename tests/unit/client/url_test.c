/* url: connection strings. */
#include "client/base/url.h"

#include <stdio.h>
#include <string.h>

#include "common/base/causes.h"
#include "common/base/err.h"

#include "tests/unit/client/fake.h"

#define PIN "6ydn5ybrztmjzavgkxxpeqejxbsgx27vpiuf5wuw2ej4pzzkyr2q"

TEST(a_connection_string_has_all_parts)
{
    struct url url;
    const char *problem = NULL;
    ck_assert_int_eq(
        url_parse(span_of("railgun://rgt1.abc-_@a.example:7470,[::1]:1/?ca=" PIN "&namespace=shop"),
                  &url, &problem),
        0);
    ck_assert(span_is(url.token, "rgt1.abc-_"));
    ck_assert(span_is(url.hosts, "a.example:7470,[::1]:1"));
    ck_assert(span_is(url.ca, PIN));
    ck_assert(span_is(url.namespace_, "shop"));
}

TEST(all_but_the_host_may_be_missing)
{
    static const char *const texts[] = {"railgun://h", "railgun://h/", "railgun://h?",
                                        "railgun://h/?"};
    for (size_t i = 0; i < 4; i++) {
        struct url url;
        const char *problem = NULL;
        ck_assert_int_eq(url_parse(span_of(texts[i]), &url, &problem), 0);
        ck_assert(span_is(url.hosts, "h"));
        ck_assert_uint_eq(url.token.size + url.ca.size + url.namespace_.size, 0);
    }
}

TEST(errors_do_not_show_the_token)
{
    static const char *const texts[] = {"railgun://",
                                        "railgun://secret@",
                                        "railgun://secret@h/x",
                                        "railgun://secret@h?ca",
                                        "railgun://secret@h?ca=",
                                        "railgun://secret@ h",
                                        "railgun://secret@h?tls=on",
                                        "railgun://secret@h?ca=sy",
                                        "railgun://secret@secret@h",
                                        "railgun://@secret",
                                        "railgun://secret@h:x"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct rg_client *client = NULL;
        ck_assert_int_eq(rg_connect(texts[i], NULL, &client), RG_ERR_USAGE);
        ck_assert_ptr_null(strstr(rg_last_error(NULL), "secret"));
    }
}

TEST(a_token_is_not_sent_unencrypted_to_another_machine)
{
    struct rg_client *client = NULL;
    ck_assert_int_eq(rg_connect("railgun://secret@192.0.2.1:7470", NULL, &client), ERR_AUTH_FAILED);
    ck_assert_ptr_nonnull(strstr(rg_last_error(NULL), "ca="));
    ck_assert(cause_is(CAUSE_UNENCRYPTED, span_of(rg_last_error(NULL))));
    ck_assert_ptr_null(strstr(rg_last_error(NULL), "secret"));
}

/* A client with a pin requires TLS. HELLO contains the token, so the client must not send HELLO to
 * a server without TLS. */
TEST(a_client_with_a_pin_tells_a_plain_server_nothing)
{
    char text[200];
    struct rg_client *client = NULL;
    struct fake *fake = fake_new();
    (void) snprintf(text, sizeof(text), "railgun://secret@%s/?ca=" PIN, fake->address);
    ck_assert_int_lt(rg_connect(text, NULL, &client), 0);
    ck_assert_uint_eq(fake_frames(fake, BODY(HELLO)), 0);
    fake_destroy(&fake);
}
