/* Requests for the keys of a role, and answers, as texts: nothing is sent. */
#include "tierd/store/role_source.h"

#include "common/base/str.h"
#include "tests/lib/test.h"

static const char *variables; /* NAME=VALUE, separated by spaces */

static struct span variable(const char *name)
{
    for (struct span rest = span_of(variables); rest.size != 0;) {
        struct span value = str_take(&rest, ' ');
        if (span_is(str_take(&value, '='), name)) {
            return value;
        }
    }
    return span_of("");
}

#define WEB   "AWS_WEB_IDENTITY_TOKEN_FILE=LICENSE AWS_ROLE_ARN=a "
#define AGENT "AWS_CONTAINER_CREDENTIALS_FULL_URI="

TEST(the_variables_choose_the_service)
{
    static const struct {
        const char *variables;
        const char *outcome; /* a part of it */
    } cases[] = {
        {WEB, "remote https://sts.amazonaws.com"},
        {WEB "AWS_REGION=eu-west-1 " AGENT "a", "remote https://sts.eu-west-1.amazonaws.com"},
        {WEB "AWS_DEFAULT_REGION=cn-north-1", "remote https://sts.cn-north-1.amazonaws.com.cn"},
        {WEB "AWS_ENDPOINT_URL=a AWS_ENDPOINT_URL_STS=b", "remote b"},
        {"AWS_WEB_IDENTITY_TOKEN_FILE=LICENSE", "AWS_ROLE_ARN is missing"},
        {AGENT "http://127.0.0.2:81/a", "local http://127.0.0.2:81/a"},
        {AGENT "http://[::1]/a", "local http://[::1]/a"},
        {AGENT "https://keys.invalid", "remote https://keys.invalid"},
        {AGENT "http://127.0.0.1.invalid", "must use https"},
        {AGENT "http://localhost@keys.invalid", "must use https"},
        {AGENT "http://localhost AWS_CONTAINER_AUTHORIZATION_TOKEN=a\nb", "must be one line"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct role_request request CLOSED_BY(role_request_release) = {0};
        LOCAL_BUF(text);
        variables = cases[i].variables;
        if (role_request_init(&request, variable, &text) == 0) {
            buf_printf(&text, "%s %s", request.is_local ? "local" : "remote",
                       buf_text(&request.url));
        }
        ck_assert_msg(strstr(buf_text(&text), cases[i].outcome) != NULL, "%s", buf_text(&text));
    }
}

static uint64_t expiry_of(const char *token, const char *date)
{
    struct role_keys keys = {0};
    const char *text = STR_FORMAT(
        200, "{\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"b\",\"Token\":%s,\"Expiration\":\"%s\"}",
        token, date);
    return role_keys_read(ROLE_AGENT, span_of(text), &keys) == 0 ? keys.expiry_s : 0;
}

TEST(an_answer_needs_all_keys_and_a_date)
{
    ck_assert_uint_eq(expiry_of("\"c\"", "1970-01-02T00:00:00Z"), 86400);
    ck_assert_uint_eq(expiry_of("\"c\"", "1970-01-02T02:00:00.123456+02:00"), 86400);
    ck_assert_uint_eq(expiry_of("\"c\"", "soon"), 0);
    ck_assert_uint_eq(expiry_of("null", "1970-01-02T00:00:00Z"), 0);
    ck_assert_uint_eq(expiry_of("\"c\\nd\"", "1970-01-02T00:00:00Z"), 0);
}
