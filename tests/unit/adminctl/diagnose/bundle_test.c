/* Tests of adminctl/bundle: it contains no secrets. */
#include "adminctl/diagnose/bundle.h"

#include <string.h>

#include "tests/lib/test.h"

#include "common/daemon/invitation.h"

TEST(settings_are_shown_without_comments_and_secret_values)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    bundle_settings(span_of("# hidden-1\n"
                            "listen = { port = 7470; };\n"
                            "cluster.secret = \"hidden-2\";\n"
                            "tls = { key_file = [\"hidden-3\", \"hidden-4\"]; };\n"
                            "Password = \"hidden-5\";\n"),
                    &out);
    const char *text = buf_text(&out);
    ck_assert_msg(strstr(text, "listen.port = \"7470\"\n") != NULL, "%s", text);
    ck_assert(strstr(text, "cluster.secret = \"(removed)\"\n") != NULL);
    ck_assert_msg(strstr(text, "hidden") == NULL, "%s", text);
}

TEST(a_mistake_in_a_configuration_shows_only_its_line)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    bundle_settings(span_of("a = 1;\nsecret = = hidden;\n"), &out);
    ck_assert_str_eq(buf_text(&out), "not readable: there is a mistake in line 2\n");
}

TEST(join_tokens_are_removed_from_every_file)
{
    enum { HEADER = 512 };
    const struct invitation invitation = {
        .secret = {7, 250, 9}, .ports = {7480}, .hosts = {"a.example"}, .host_count = 1};
    struct buf tar CLOSED_BY(buf_release) = {0};
    struct buf text CLOSED_BY(buf_release) = {0};
    buf_append_text(&text, "up --join ");
    invitation_write(&invitation, &text);
    buf_append_text(&text, " x ");
    invitation_write(&invitation, &text);
    bundle_add(&tar, "log", buf_span(&text), 0);
    ck_assert_uint_eq(tar.size, (size_t) 2 * HEADER);
    ck_assert_str_eq((const char *) tar.data, "log");
    ck_assert_str_eq((const char *) tar.data + HEADER, "up --join rgj1.(removed) x rgj1.(removed)");
}
