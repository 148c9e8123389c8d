/* Consumers that lose their server while the program holds messages. */
/* @rooms client/consume */
#include "common/wire/client.view.h"
#include "tests/unit/client/fake.h"

static bool is_strict;
static uint64_t cancel_corr;
static unsigned claimed_done; /* ranges in the last Comeback */

static bool note_cancel(struct fake *fake, const struct frame_view *view)
{
    (void) fake;
    cancel_corr = view->corr;
    return true;
}

static bool keep(struct fake *fake, const struct frame_view *view)
{
    struct comeback_view comeback = comeback_view(consume_view(view->body).comeback);
    LOCAL_BUF(ok);
    claimed_done = comeback.done.count;
    fake->channel = view->channel;
    fake->credit = 100;
    VIEW_WRITE(&ok, consume_ok, .token = 7, .kept = comeback.held.count != 0,
               WITH_MESSAGE(spec, group_spec, WITH(mode, is_strict),
                            WITH(order, RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT)));
    fake_send(fake, view->channel, view->corr, BODY(CONSUME_OK), buf_span(&ok));
    return true;
}

static struct rg_consumer *holding_two(struct fake *fake, struct rg_client *client)
{
    struct rg_consumer *consumer = NULL;
    struct rg_record record;
    fake_handle(fake, BODY(CONSUME), keep);
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 2);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    return consumer;
}

/* Afterwards the consumer waits in vain for the answer to its return. */
static void send_away(struct fake *fake)
{
    fake_handle(fake, BODY(CONSUME), fake_say_nothing);
    fake_hang_up(fake);
    fake_await_frames(fake, BODY(CONSUME), 2);
}

static void let_return(struct fake *fake)
{
    fake_handle(fake, BODY(CONSUME), keep);
    fake_hang_up(fake);
}

static void expect_end(struct rg_consumer **consumer)
{
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(*consumer, 30000, &record), RG_ERR_CLOSED);
    rg_consumer_close(consumer);
}

CLIENT_TEST(a_drain_sends_what_was_acknowledged_while_the_consumer_was_away)
{
    struct rg_consumer *consumer = holding_two(fake, client);
    send_away(fake);
    ck_assert_int_eq(rg_ack(consumer, 1, 2), 0);
    ck_assert_int_eq(rg_consumer_drain(consumer, 60000), 0);
    let_return(fake);
    expect_end(&consumer);
    fake_await_acks(fake, "1-2 ");
}

CLIENT_TEST(a_drain_goes_on_at_the_next_server)
{
    struct rg_consumer *consumer = holding_two(fake, client);
    fake_handle(fake, BODY(CANCEL), fake_say_nothing);
    ck_assert_int_eq(rg_consumer_drain(consumer, 60000), 0);
    fake_await_frames(fake, BODY(CANCEL), 1);
    send_away(fake);
    fake_handle(fake, BODY(CANCEL), NULL);
    ck_assert_int_eq(rg_ack(consumer, 1, 2), 0);
    let_return(fake);
    expect_end(&consumer);
    fake_await_acks(fake, "1-2 ");
}

CLIENT_TEST(a_drain_that_a_stopping_server_ends_early_goes_on_at_the_next_one)
{
    struct rg_consumer *consumer = holding_two(fake, client);
    LOCAL_BUF(body);
    fake_handle(fake, BODY(CANCEL), note_cancel);
    ck_assert_int_eq(rg_consumer_drain(consumer, 60000), 0);
    fake_await_frames(fake, BODY(CANCEL), 1);
    fake_send(fake, 0, 0, BODY(GO_AWAY), VIEW_WRITE(&body, go_away, .deadline_ms = 60000));
    fake_send(fake, FAKE_CHANNEL, cancel_corr, BODY(CANCEL_OK), (struct span){0});
    fake_await_frames(fake, BODY(CANCEL), 2);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 2), 0);
    fake_send(fake, FAKE_CHANNEL, cancel_corr, BODY(CANCEL_OK), (struct span){0});
    expect_end(&consumer);
}

static int outlast_connections(void *ud, struct rg_consumer *consumer,
                               const struct rg_record *record)
{
    (void) consumer;
    (void) record;
    for (unsigned count = 2; count <= 4; count++) {
        fake_hang_up(ud);
        fake_await_frames(ud, BODY(CONSUME), count);
    }
    return 0;
}

CLIENT_TEST(a_consumer_returns_while_its_callback_runs)
{
    struct rg_consume_options options = {
        .on_message = outlast_connections, .ud = fake, .auto_ack = true};
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    fake_handle(fake, BODY(CONSUME), keep);
    ck_assert_int_eq(rg_consume(client, "s", "g", &options, &consumer), 0);
    fake_deliver(fake, 1, 1);
    fake_await_acks(fake, "1-1 ");
}

CLIENT_TEST(a_drain_ends_although_no_server_answers)
{
    struct rg_consumer *consumer = holding_two(fake, client);
    send_away(fake);
    ck_assert_int_eq(rg_consumer_drain(consumer, 1), 0);
    expect_end(&consumer);
}

TEST(closing_the_client_sends_what_was_acknowledged_while_a_consumer_was_away)
{
    struct fake *fake = fake_new();
    struct rg_client *client = fake_client(fake, NULL);
    struct rg_consumer *consumer = holding_two(fake, client);
    send_away(fake);
    ck_assert_int_eq(rg_ack(consumer, 1, 2), 0);
    let_return(fake);
    rg_close(&client);
    fake_await_acks(fake, "1-2 ");
    rg_consumer_close(&consumer);
    fake_destroy(&fake);
}

CLIENT_TEST(in_strict_order_an_acknowledgement_after_an_unanswered_nack_is_not_claimed)
{
    is_strict = true;
    struct rg_consumer *consumer = holding_two(fake, client);
    ck_assert_int_eq(rg_nack(consumer, 1, 1, 0, true), 0);
    fake_await_acks(fake, "n1-1 ");
    ck_assert_int_eq(rg_ack(consumer, 2, 2), 0);
    fake_await_acks(fake, "n1-1 2-2 ");
    fake_hang_up(fake);
    fake_await_frames(fake, BODY(CONSUME), 2);
    ck_assert_uint_eq(claimed_done, 0);
    rg_consumer_close(&consumer);
    is_strict = false;
}

static bool refuse_to_reject(struct fake *fake, const struct frame_view *view)
{
    LOCAL_BUF(ok);
    VIEW_WRITE(
        &ok, ack_ok,
        WITH_MESSAGE(results, ack_result, .first = 1, .last = 1, .code = -RG_ERR_BAD_CONFIG));
    fake_send(fake, view->channel, view->corr, BODY(ACK_OK), buf_span(&ok));
    return true;
}

CLIENT_TEST(a_message_that_could_not_be_rejected_can_still_be_acknowledged)
{
    struct rg_consumer *consumer = holding_two(fake, client);
    fake_handle(fake, BODY(ACK), refuse_to_reject);
    ck_assert_int_eq(rg_nack_sync(consumer, 1, 1, &(struct rg_nack){.reject = true}),
                     RG_ERR_BAD_CONFIG);
    fake_handle(fake, BODY(ACK), NULL);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), 0);
    rg_consumer_close(&consumer);
}
