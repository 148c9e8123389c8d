/* Administrative calls: the timeout that they send, and which of them are sent again. */
/* @rooms client/admin client/conn */
#include "common/base/err.h"

#include "tests/unit/client/fake.h"

enum { HANG_UP = 1 };

struct script {
    int answers[3]; /* an error, or HANG_UP */
    unsigned requests;
    uint32_t timeout_ms; /* of the first request */
};

static bool answer(struct fake *fake, const struct frame_view *view)
{
    struct script *script = fake->ud;
    script->timeout_ms = script->requests == 0 ? fake->last_timeout_ms : script->timeout_ms;
    int result = script->answers[script->requests < 2 ? script->requests : 2];
    script->requests++;
    if (result == HANG_UP) {
        fake_hang_up(fake);
    } else {
        fake_send_error(fake, 0, view->corr, result, "no");
    }
    return true;
}

/* Send an empty request of this kind. */
static int ask(uint32_t field, uint32_t timeout_ms, struct script *script)
{
    struct fake *fake = fake_new();
    FAKE_SET(fake, ud, script);
    fake_handle(fake, field, answer);
    struct rg_options options = {.request_timeout_ms = timeout_ms, .reconnect_min_ms = 1};
    struct rg_client *client = fake_client(fake, &options);
    int result = rg_raw_request(client, field, NULL, 0, NULL, NULL, NULL);
    rg_close(&client);
    fake_destroy(&fake);
    return result;
}

TEST(a_change_tells_the_server_a_shorter_timeout_than_its_own)
{
    struct script change = {.answers = {ERR_NO_QUORUM}};
    ck_assert_int_eq(ask(BODY(DELETE), 600000, &change), ERR_NO_QUORUM);
    ck_assert_uint_eq(change.requests, 1);
    ck_assert_uint_le(change.timeout_ms, 599000);
    ck_assert_uint_gt(change.timeout_ms, 300000);

    struct script question = {.answers = {ERR_NOT_FOUND}};
    ck_assert_int_eq(ask(BODY(DESCRIBE), 600000, &question), ERR_NOT_FOUND);
    ck_assert_uint_eq(question.timeout_ms, 0);
}

TEST(only_a_harmless_request_is_sent_again_after_a_lost_connection)
{
    const uint32_t harmless[] = {BODY(DESCRIBE), BODY(ENSURE), BODY(LOCK), BODY(UNDELETE)};
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        struct script script = {.answers = {HANG_UP, ERR_GOING_AWAY, ERR_NOT_FOUND}};
        ck_assert_int_eq(ask(harmless[i], 60000, &script), ERR_NOT_FOUND);
        ck_assert_uint_eq(script.requests, 3);
    }
    const uint32_t others[] = {BODY(DELETE), BODY(PURGE), BODY(REMOVE)};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        struct script script = {.answers = {HANG_UP, ERR_NOT_FOUND}};
        ck_assert_int_eq(ask(others[i], 60000, &script), ERR_TIMEOUT);
        ck_assert_uint_eq(script.requests, 1);
    }
}

TEST(a_later_refusal_does_not_hide_that_an_ensure_may_be_done)
{
    struct script script = {.answers = {HANG_UP, ERR_NO_QUORUM, ERR_NO_QUORUM}};
    ck_assert_int_eq(ask(BODY(ENSURE), 1000, &script), ERR_TIMEOUT);
}
