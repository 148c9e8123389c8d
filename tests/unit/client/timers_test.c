/* Timers: lost answers, and what the library sends. */
/* @rooms client/publish */
#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#include "tests/unit/client/fake.h"

enum { HANG_UP = 1 };
static const struct rg_message reminder = {.key = {"cart", 4}};
static const struct rg_when soon = {.after_ms = 5};

/* The fake server's `ud`. */
struct script {
    int answers[4]; /* 0, an error, or HANG_UP */
    bool cancels;
    unsigned requests;
    struct buf first;
};

static bool greet(struct fake *fake, const struct frame_view *view)
{
    LOCAL_BUF(ok);
    VIEW_WRITE(&ok, hello_ok, .takes_tables = true, .takes_jobs = true);
    fake_send(fake, 0, view->corr, BODY(HELLO_OK), buf_span(&ok));
    return true;
}

static bool answer(struct fake *fake, const struct frame_view *view)
{
    struct script *script = fake->ud;
    int result = script->answers[script->requests++];
    LOCAL_BUF(ok);
    if (script->first.size == 0) {
        buf_append(&script->first, view->body);
    }
    ck_assert(span_equal(buf_span(&script->first), view->body));
    if (result == HANG_UP) {
        fake_hang_up(fake);
    } else if (result != 0) {
        fake_send_error(fake, 0, view->corr, result, "no");
    } else {
        VIEW_WRITE(&ok, timers_ok, WITH_MESSAGE(timers, timer_info, .name = span_of("t")));
        fake_send(fake, 0, view->corr, BODY(TIMERS_OK), buf_span(&ok));
    }
    return true;
}

static int change_with(struct script script)
{
    struct fake *fake = fake_new();
    fake_lock(fake);
    fake->ud = &script;
    fake_handle(fake, BODY(HELLO), greet);
    fake_handle(fake, BODY(TIMERS), answer);
    fake_unlock(fake);
    struct rg_client *client = fake_client(fake, &(struct rg_options){.request_timeout_ms = 60000});
    int result = script.cancels ? rg_timer_cancel(client, "jobs", "t", NULL)
                                : rg_schedule(client, "jobs", &reminder, &soon, NULL);
    rg_close(&client);
    fake_destroy(&fake);
    struct timers_view sent = timers_view(buf_span(&script.first));
    struct batch_record record = {.id = sent.id, .key = sent.name};
    ck_assert(script.cancels || batch_next(&sent.batch, &record) == 1);
    ck_assert(record.id.size != 0 && record.key.size != 0);
    buf_release(&script.first);
    return result;
}

TEST(a_change_of_a_timer_is_repeated_with_the_same_name_and_id)
{
    struct script script = {.answers = {HANG_UP, ERR_TIMEOUT, ERR_OVERLOADED}};
    ck_assert_int_eq(change_with(script), 0);
    script.cancels = true;
    ck_assert_int_eq(change_with(script), 0);
}

TEST(a_timer_is_not_called_refused_while_an_earlier_copy_may_be_stored)
{
    ck_assert_int_eq(change_with((struct script){.answers = {ERR_DENIED}}), ERR_DENIED);
    ck_assert_int_eq(change_with((struct script){.answers = {HANG_UP, ERR_DENIED}}), ERR_TIMEOUT);
    const struct script fired = {.answers = {HANG_UP, ERR_NOT_FOUND}, .cancels = true};
    ck_assert_int_eq(change_with(fired), ERR_NOT_FOUND);
}
