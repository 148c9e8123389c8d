/* The pure parts of pushd: allowed addresses, and the meaning of answers. Connects nowhere. */
#include "common/base/minmax.h"
#include "common/run/networks.h"
#include "common/wire/push_secret.h"
#include "pushd/allow.h"
#include "pushd/answer.h"
#include "pushd/settings.h"
#include "tests/lib/test.h"

static bool allows(const char *list, bool with_loopback, const char *text)
{
    union address address;
    socklen_t size = 0;
    ck_assert_msg(address_parse(text, 80, &address, &size) == 0, "%s", text);
    return allow_address(list, with_loopback, &address);
}

TEST(only_public_addresses_are_allowed_without_a_list)
{
    static const char *const special[] = {
        "127.0.0.1",  "127.255.0.9",       "0.0.0.0",         "10.0.0.1",
        "172.16.0.0", "172.31.255.255",    "192.168.1.1",     "169.254.1.1",
        "100.64.0.1", "224.0.0.1",         "255.255.255.255", "::",
        "::1",        "fe80::1",           "fec0::1",         "fc00::1",
        "fd12::1",    "ff02::1",           "::ffff:10.0.0.1", "::ffff:127.0.0.1",
        "::10.0.0.1", "64:ff9b::10.0.0.1", "2002:a00:1::1"};
    static const char *const others[] = {"198.51.100.7",        "172.15.255.255",
                                         "172.32.0.0",          "2001:db8::1",
                                         "::ffff:198.51.100.7", "64:ff9b::198.51.100.7"};
    for (size_t i = 0; i < sizeof(special) / sizeof(special[0]); i++) {
        ck_assert_msg(!allows("", false, special[i]), "%s", special[i]);
    }
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        ck_assert_msg(allows("", false, others[i]), "%s", others[i]);
    }
}

TEST(a_list_allows_exactly_its_networks)
{
    const char *list = "10.1.0.0/17, fd00::7 192.168.0.9,";
    ck_assert(networks_are_valid(list) && networks_are_valid(""));
    ck_assert(allows(list, false, "10.1.127.255") && !allows(list, false, "10.1.128.0"));
    ck_assert(allows(list, false, "fd00::7") && !allows(list, false, "fd00::8"));
    ck_assert(allows(list, false, "::ffff:192.168.0.9") && !allows(list, false, "192.168.0.8"));
    ck_assert(allows("", true, "127.0.0.2") && allows("", true, "::1"));
    ck_assert(!allows("", true, "10.0.0.1") && !allows("", true, "64:ff9b::127.0.0.1"));
    ck_assert(allows("0.0.0.0/0", false, "10.0.0.1") && !allows("0.0.0.0/0", false, "::1"));
    static const char *const wrong[] = {"localhost", "10.0.0.0/33", "10.0.0.0/",
                                        "10.0.0",    "::/129",      "/8"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_msg(!networks_are_valid(wrong[i]), "%s", wrong[i]);
    }
}

/* Read an answer whose body arrives in small pieces. */
static struct answer answer_of(struct answer_source source, struct span text)
{
    struct answer answer;
    struct answer_body body = {0};
    for (size_t at = 0; at < text.size && !body.is_cut; at += 7) {
        (void) answer_body_add(&body, span_make(text.data + at, min_u64(7, text.size - at)));
    }
    source.body = &body;
    answer_read(&source, &answer);
    answer_body_release(&body);
    return answer;
}

TEST(accepted_is_found_anywhere_in_a_long_answer)
{
    static const struct {
        const char *before;
        const char *repeated;
        const char *after;
        enum answer_kind kind;
    } rows[] = {
        {"{\"accepted\": 701, \"results\": [", "{\"accepted\": 1}, ", "0]}", ANSWER_ACCEPTED},
        {"{\"results\": [", "{\"a\": \"]}\\\"\"}, ", "0], \"accepted\": 701}", ANSWER_ACCEPTED},
        {"\xef\xbb\xbf {\"log\": \"", "\\\\ \\\" {", "\", \"accepted\": \"701\"}", ANSWER_ACCEPTED},
        {"{\"results\": [", "{\"accepted\": 1}, ", "0]}", ANSWER_TAKEN},
        {"<html>", "accepted ", "</html>", ANSWER_TAKEN},
        {"{", "\"name\": 1, ", "\"accepted\": 701}", ANSWER_WAIT},
        {"{\"accepted\": 701, \"results\": [", "1234, ", "", ANSWER_WAIT},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(text);
        buf_append_text(&text, rows[i].before);
        while (text.size < (size_t) 2 * ANSWER_BYTES_MAX) {
            buf_append_text(&text, rows[i].repeated);
        }
        buf_append_text(&text, rows[i].after);
        struct answer answer =
            answer_of((struct answer_source){.status = 200, .is_to_batch = true}, buf_span(&text));
        ck_assert_msg(answer.kind == rows[i].kind, "row %zu: %d", i, answer.kind);
        ck_assert_uint_eq(answer.value, answer.kind == ANSWER_ACCEPTED ? 701 : 0);
    }
}

TEST(an_object_in_utf16_does_not_confirm_the_whole_batch)
{
    for (size_t skipped = 0; skipped <= 2; skipped += 2) { /* with a byte order mark, and without */
        LOCAL_BUF(wide);
        buf_append_text(&wide, "\xff\xfe");
        for (const char *at = "{\"accepted\": 4}"; *at != '\0'; at++) {
            buf_append(&wide, span_make((const char[]){*at, 0}, 2));
        }
        struct answer answer = answer_of((struct answer_source){.status = 200, .is_to_batch = true},
                                         span_after(buf_span(&wide), skipped));
        ck_assert_int_eq(answer.kind, ANSWER_WAIT);
        ck_assert_ptr_nonnull(strstr(answer.text, "in UTF-8"));
    }
}

TEST(each_answer_has_its_meaning)
{
    static const struct {
        long status;
        const char *body;
        const char *retry_after;
        enum answer_kind kind;
        uint64_t value;
    } rows[] = {
        {200, "", NULL, ANSWER_TAKEN, 0},
        {202, "{\"accepted\": true}", NULL, ANSWER_TAKEN, 0},
        {200, "{\"accepted\": false}", NULL, ANSWER_WAIT, 0},
        {200, "{\"accepted\": null}", NULL, ANSWER_WAIT, 0},
        {200, "{\"accepted\": 4.5}", NULL, ANSWER_WAIT, 0},
        {200, "{\"accepted\": 4, \"a\": ", NULL, ANSWER_WAIT, 0},
        {200, "{ok}", NULL, ANSWER_TAKEN, 0},
        {200, "{\"a\": {\"accepted\": 4}}", NULL, ANSWER_TAKEN, 0},
        {200, "\xef\xbb\xbf{\"a\": [1],\r\n\"accepted\":4\r\n}\r\n", NULL, ANSWER_ACCEPTED, 4},
        {409, "{\"expected\": \"9007199254740993\"}", NULL, ANSWER_EXPECTS, 9007199254740993},
        {409, "{\"expected\": -1}", NULL, ANSWER_FAILED, 0},
        {409, "{\"expected\": 12", NULL, ANSWER_FAILED, 0},
        {429, "", "2", ANSWER_WAIT, 2000},
        {429, "", "2.0", ANSWER_WAIT, 2000},
        {503, "", " 0.25", ANSWER_WAIT, 1000},
        {429, "", "0", ANSWER_WAIT, 100},
        {503, "", "Thu, 01 Jan 1970 00:01:45 GMT", ANSWER_WAIT, 5000},
        {503, "", "18446744073709551615", ANSWER_WAIT, 604800000},
        {503, "", "soon", ANSWER_UNSENT, 0},
        {429, "", NULL, ANSWER_WAIT, 0},
        {500, "", "2", ANSWER_FAILED, 0},
        {410, "", NULL, ANSWER_GONE, 0},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct answer answer = answer_of(
            (struct answer_source){rows[i].status, NULL, rows[i].retry_after, 100, true, {0}},
            span_of(rows[i].body));
        ck_assert_msg(answer.kind == rows[i].kind, "row %zu: %d", i, answer.kind);
        ck_assert_msg(rows[i].value == 0 || answer.value == rows[i].value, "row %zu", i);
    }
}

TEST(the_quote_of_an_answer_is_short_printable_and_without_secrets)
{
    char body[400];
    struct answer answer;
    struct answer_source source = {.status = 401,
                                   .secrets = span_of("pin 0123456789 /orders/T4a9x-Qz7")};
    answer = answer_of(source, span_of("no orders: cannot POST /orders/T4a9x-Qz7"));
    ck_assert_str_eq(answer.quote, "no orders: cannot POST *****************");
    answer = answer_of(source, span_of(" no\r\n\x1b\xff pin, 234567\n"));
    ck_assert_str_eq(answer.quote, "no   ? ***, ******");
    answer = answer_of(source, span_of("Gr\xc3\xbcn \xc2\x9b \xe2\x82\xac \xe2\x82"));
    ck_assert_str_eq(answer.quote, "Gr\xc3\xbcn ?? \xe2\x82\xac ??");
    memset(body, '.', sizeof(body));
    memcpy(body + ANSWER_QUOTE_SIZE - 4, "0123456789", sizeof("0123456789"));
    answer = answer_of(source, span_make(body, sizeof(body)));
    ck_assert_str_eq(answer.quote + ANSWER_QUOTE_SIZE - 5, ".***");
}

TEST(secret_headers_cannot_replace_those_of_pushd)
{
    static const char *const wrong[] = {"A",
                                        "A:",
                                        ": b",
                                        "A b: c",
                                        "A: b\rC: d",
                                        "A: b\nhOST: c",
                                        "Content-Length: 0",
                                        "Webhook-Signature: v1",
                                        "railgun-offset: 1",
                                        "Transfer-Encoding: x"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_msg(push_headers_problem(span_of(wrong[i])) != NULL, "%s", wrong[i]);
    }
    ck_assert_ptr_null(push_headers_problem(span_of("Tenant: a:b\r\n\nUser-Agent:c d\n")));
}

TEST(a_thousand_idle_pushes_post_no_more_than_a_hundred)
{
    const struct settings settings = {.idle_interval_ms = 10000};
    ck_assert_uint_eq(settings_idle_ms(&settings, 1), 10000);
    ck_assert_uint_eq(settings_idle_ms(&settings, 100), 10000);
    ck_assert_uint_eq(settings_idle_ms(&settings, 1000), 100000);
    ck_assert_uint_eq(settings_idle_ms(&settings, 10000), 100000);
}
