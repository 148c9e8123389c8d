/* responses: replies, and all other ways in which a request ends. */
#include "frontd/topics/responses/responses.h"

#include "common/base/err.h"
#include "frontd/topics/switch/switch.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/topics/responses/expect.h"
#include "tests/unit/frontd/topics/responses/fake.h"

/* --- one reply --- */

static void round_trip(unsigned from, unsigned to)
{
    struct client *asker = client_open(from);
    struct client *responder = responder_open(to);
    ck_assert_int_eq(client_request(asker, 7, NULL), 0);
    fake_settle();
    expect_nothing(asker);
    ck_assert_int_eq(client_reply(responder, 3, client_address(responder), "answer"), 0);
    fake_settle();
    expect_reply(asker, 7, "answer", false, 1);
    expect_reply_ok(responder, 3);
    /* the request has ended */
    ck_assert_int_eq(client_reply(responder, 4, client_address(responder), "again"), 0);
    fake_settle();
    expect_error(responder, 4, ERR_RS_CLOSED);
    expect_nothing(asker);
    fake_advance(20000);
    expect_nothing(asker);
    ck_assert_uint_eq(asker->session.request_count, 0);
    ck_assert_uint_eq(responder->session.request_count, 0);
    ck_assert_uint_eq(counts_of(from).ok, 1);
    ck_assert_uint_eq(counts_of(from).open, 0);
    ck_assert_uint_eq(counts_of(to).closed_replies, 1);
    ck_assert_uint_eq(counts_of(to).awaiting, 0);
    fake_stop();
    fake_start();
}

TEST(a_reply_reaches_the_requester)
{
    round_trip(0, 0);
}

TEST(a_reply_from_another_frontd_reaches_the_requester)
{
    round_trip(0, 2);
}

TEST(a_local_reply_is_passed_on_in_the_call_itself)
{
    struct client *asker = client_open(1);
    struct client *responder = responder_open(1);
    (void) client_request(asker, 7, NULL);
    (void) client_reply(responder, 0, client_address(responder), "answer");
    expect_reply(asker, 7, "answer", false, 1);
    ck_assert(!fake_bus_step());
    expect_nothing(responder); /* corr 0: no answer */
}

TEST(an_empty_reply_is_a_reply)
{
    struct client *asker = client_open(0);
    fake_receiver(asker, FATE_DELIVERED); /* the requester itself may also be a responder */
    (void) client_request(asker, 7, NULL);
    (void) client_reply(asker, 0, client_address(asker), "");
    expect_reply(asker, 7, "", false, 1);
}

TEST(a_corr_is_free_again_after_the_result)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    for (unsigned i = 0; i < 3; i++) {
        (void) client_request(asker, 7, NULL);
        (void) client_reply(responder, 0, client_address(responder), "answer");
        expect_reply(asker, 7, "answer", false, 1);
    }
    (void) client_request(asker, 7, NULL);
    (void) client_request(asker, 7, NULL);
    expect_end(asker, 7, ERR_BAD_REQUEST, 0);
    ck_assert_uint_eq(counts_of(0).open, 1);
}

/* --- no responders, lost responders, late replies --- */

TEST(a_request_without_subscribers_ends_at_once_with_no_responders)
{
    struct client *asker = client_open(0);
    (void) client_request(asker, 7, NULL);
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
    ck_assert_uint_eq(counts_of(0).no_responders, 1);
}

TEST(receivers_that_refuse_a_request_do_not_count)
{
    struct client *asker = client_open(0);
    struct client *responder = client_open(0);
    fake_receiver(responder, FATE_REFUSED);
    fake_receiver(responder, FATE_DROPPED);
    (void) client_request(asker, 7, NULL);
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
    fake_receiver(responder, FATE_DELIVERED);
    (void) client_request(asker, 8, NULL);
    expect_nothing(asker);
    client_close(responder);
    expect_end(asker, 8, ERR_RESPONDER_LOST, 0);
}

TEST(receivers_that_drop_a_queued_request_do_not_count)
{
    struct client *asker = client_open(0);
    struct client *responder = client_open(0);
    fake_receiver(responder, FATE_QUEUED);
    fake_receiver(responder, FATE_QUEUED);
    (void) client_request(asker, 7, NULL);
    ck_assert(fake_queue_run(true));
    expect_nothing(asker);
    ck_assert(fake_queue_run(true));
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
}

TEST(a_request_queued_at_a_closed_connection_was_not_delivered)
{
    struct client *asker = client_open(0);
    struct client *responder = client_open(0);
    fake_receiver(responder, FATE_QUEUED);
    (void) client_request(asker, 7, NULL);
    client_close(responder);
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
}

TEST(a_request_undelivered_at_another_frontd_ends_with_no_responders)
{
    struct client *asker = client_open(0);
    struct client *gone = client_open(1);
    struct client *full = client_open(2);
    fake_receiver(gone, FATE_DELIVERED);
    fake_receiver(full, FATE_DROPPED);
    client_close(gone);
    (void) client_request(asker, 7, NULL);
    expect_nothing(asker);
    fake_settle();
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
}

static void lost_responder(unsigned node)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(node);
    (void) client_request(asker, 7, NULL);
    fake_settle();
    client_close(responder);
    fake_settle();
    expect_end(asker, 7, ERR_RESPONDER_LOST, 0);
    fake_advance(20000);
    expect_nothing(asker);
    ck_assert_uint_eq(counts_of(0).lost, 1);
    ck_assert_uint_eq(counts_of(node).awaiting, 0);
    fake_stop();
    fake_start();
}

TEST(the_loss_of_a_responder_is_reported_at_once)
{
    lost_responder(0);
}

TEST(the_loss_of_a_responder_at_another_frontd_is_reported_at_once)
{
    lost_responder(1);
}

/* Two clients receive a request, and give it back one after the other. */
static void given_back(unsigned node)
{
    struct client *asker = client_open(0);
    struct client *responders[] = {client_open(node), client_open(node)};
    struct responses *responses = fake_frontd(node)->responses;
    fake_receiver(responders[0], FATE_DELIVERED);
    fake_receiver(responders[1], FATE_DELIVERED);
    (void) client_request(asker, 7, &(struct request_options){.timeout_ms = 3000});
    fake_settle();
    fake_advance(1000);
    for (int i = 0; i < 2; i++) {
        struct run run = {0};
        struct span address = client_address(responders[i]);
        expect_nothing(asker);
        ck_assert(responses_take_back(responses, &responders[i]->session, address, &run));
        ck_assert_uint_eq(run.timeout_ms, 2000);
        ck_assert_uint_eq(run.origin, node == 0 ? ROUTE_LOCAL : 0);
        /* refused: given back twice, or by a client that never got the request */
        ck_assert(!responses_take_back(responses, &responders[i]->session, address, &run));
        ck_assert(!responses_take_back(responses, &asker->session, address, &run));
        responses_gone_from_here(responses, &run);
        fake_settle();
    }
    expect_end(asker, 7, ERR_RESPONDER_LOST, 0);
    ck_assert_uint_eq(counts_of(node).awaiting, 0);
    fake_stop();
    fake_start();
}

TEST(a_request_that_all_responders_return_is_lost)
{
    given_back(0);
    fake_receivers_reset();
    given_back(1);
}

TEST(a_result_after_the_end_of_a_turn_starts_another_turn)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    (void) client_request(asker, 7, NULL);
    client_close(responder);
    expect_end(asker, 7, ERR_RESPONDER_LOST, 0);
    ck_assert(fake_is_deferred());
}

TEST(a_request_is_lost_only_with_its_last_responder)
{
    struct client *asker = client_open(0);
    struct client *here = client_open(0);
    struct client *there[2] = {client_open(1), client_open(2)};
    fake_receiver(here, FATE_DELIVERED);
    fake_receiver(here, FATE_DELIVERED); /* two subscriptions on the same connection */
    fake_receiver(there[0], FATE_DELIVERED);
    fake_receiver(there[1], FATE_DELIVERED);
    fake_receiver(there[1], FATE_DELIVERED);
    (void) client_request(asker, 7, NULL);
    (void) client_request(asker, 8, NULL);
    fake_settle();
    client_close(there[1]);
    client_close(here);
    fake_settle();
    expect_nothing(asker);
    (void) client_reply(there[0], 0, client_address_at(there[0], 1), "answer");
    fake_settle();
    expect_reply(asker, 8, "answer", false, 1);
    client_close(there[0]);
    fake_settle();
    expect_end(asker, 7, ERR_RESPONDER_LOST, 0);
    expect_nothing(asker);
}

TEST(a_mixture_of_undelivered_and_lost_is_lost)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(1);
    fake_receiver(responder, FATE_DROPPED);
    (void) client_request(asker, 7, NULL);
    fake_settle();
    expect_nothing(asker);
    client_close(responder);
    fake_settle();
    expect_end(asker, 7, ERR_RESPONDER_LOST, 0);
}

TEST(losses_of_a_turn_are_reported_in_one_message)
{
    struct client *asker = client_open(0);
    struct client *responders[2] = {client_open(1), client_open(1)};
    fake_receiver(responders[0], FATE_DELIVERED);
    fake_receiver(responders[1], FATE_DELIVERED);
    for (uint64_t corr = 1; corr <= 100; corr++) {
        (void) client_request(asker, corr, NULL);
    }
    fake_settle();
    client_close(responders[0]);
    client_close(responders[1]);
    fake_settle();
    ck_assert_uint_eq(fake.lost_events, 1);
    for (uint64_t corr = 1; corr <= 100; corr++) {
        expect_end(asker, corr, ERR_RESPONDER_LOST, 0);
    }
}

TEST(responders_are_lost_with_their_frontd)
{
    struct client *asker = client_open(0);
    struct client *there = client_open(1);
    struct client *elsewhere = client_open(2);
    fake_receiver(there, FATE_DELIVERED);
    (void) client_request(asker, 1, NULL);
    fake_receiver(elsewhere, FATE_DELIVERED);
    (void) client_request(asker, 2, NULL);
    fake_settle();
    (void) client_request(asker, 3, NULL); /* the request is on its way */
    fake_kill(1, true);
    fake_settle();
    expect_end(asker, 1, ERR_RESPONDER_LOST, 0);
    expect_nothing(asker);
    fake_kill(2, false);
    struct result_view first = result_next(asker, asker->sent[asker->seen].corr);
    struct result_view second = result_next(asker, asker->sent[asker->seen].corr);
    ck_assert_int_eq(-(int) first.code, ERR_RESPONDER_LOST);
    ck_assert_int_eq(-(int) second.code, ERR_RESPONDER_LOST);
    expect_nothing(asker);
}

TEST(losses_reported_before_a_frontd_died_are_not_counted_twice)
{
    struct client *asker = client_open(0);
    struct client *here = client_open(0);
    struct client *there[2] = {client_open(1), client_open(1)};
    fake_receiver(here, FATE_DELIVERED);
    fake_receiver(there[0], FATE_DELIVERED);
    fake_receiver(there[1], FATE_DELIVERED);
    (void) client_request(asker, 7, NULL);
    fake_settle();
    client_close(there[0]);
    fake_settle();
    fake_kill(1, true);
    fake_settle();
    expect_nothing(asker);
    (void) client_reply(here, 0, client_address(here), "answer");
    expect_reply(asker, 7, "answer", false, 1);
}

TEST(a_restarted_frontd_does_not_know_old_requests)
{
    struct client *asker = client_open(1);
    struct client *responder = responder_open(0);
    (void) client_request(asker, 7, NULL);
    fake_settle();
    ck_assert_uint_eq(counts_of(0).awaiting, 1);
    fake_kill(1, true);
    ck_assert_uint_eq(counts_of(0).awaiting, 0);
    (void) client_reply(responder, 3, client_address(responder), "answer");
    fake_settle();
    expect_error(responder, 3, ERR_RS_CLOSED);
}

TEST(a_request_without_a_reply_times_out)
{
    struct request_options options = {.timeout_ms = 300};
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    (void) client_request(asker, 1, NULL);
    (void) client_request(asker, 2, &options);
    fake_advance(299);
    expect_nothing(asker);
    fake_advance(1);
    expect_end(asker, 2, ERR_RS_TIMEOUT, 0);
    fake_advance(4699);
    expect_nothing(asker);
    fake_advance(1);
    expect_end(asker, 1, ERR_RS_TIMEOUT, 0);
    (void) client_reply(responder, 3, client_address(responder), "late");
    expect_error(responder, 3, ERR_RS_CLOSED);
    expect_nothing(asker);
    ck_assert_uint_eq(counts_of(0).timeouts, 2);
    ck_assert_uint_eq(counts_of(0).awaiting, 0);
}

TEST(requests_given_to_responders_are_forgotten_after_their_timeout)
{
    struct request_options options = {.timeout_ms = 300};
    struct client *asker = client_open(0);
    (void) responder_open(1);
    (void) client_request(asker, 2, &options);
    fake_settle();
    ck_assert_uint_eq(counts_of(1).awaiting, 1);
    fake_advance(300);
    ck_assert_uint_eq(counts_of(1).awaiting, 0);
    expect_end(asker, 2, ERR_RS_TIMEOUT, 0);
}

TEST(a_reply_and_a_timeout_in_one_turn_give_one_result)
{
    struct request_options options = {.timeout_ms = 300};
    struct client *asker = client_open(0);
    struct client *there = responder_open(1);
    (void) client_request(asker, 1, &options);
    (void) client_request(asker, 2, &options);
    fake_settle();
    /* The first reply arrives before the timeout. The second one is still on its way then. */
    (void) client_reply(there, 1, client_address_at(there, 0), "answer");
    fake_bus_run();
    (void) client_reply(there, 2, client_address_at(there, 1), "answer");
    fake_advance(300);
    expect_reply(asker, 1, "answer", false, 1);
    expect_end(asker, 2, ERR_RS_TIMEOUT, 0);
    expect_nothing(asker);
    expect_reply_ok(there, 1);
    expect_error(there, 2, ERR_RS_CLOSED);
}

TEST(a_loss_after_the_reply_changes_nothing)
{
    for (unsigned node = 0; node < 2; node++) {
        struct client *asker = client_open(0);
        struct client *responder = client_open(node);
        fake_receiver(responder, FATE_DELIVERED);
        fake.asks_are_slow = true;
        (void) client_request(asker, 7, NULL);
        fake_settle();
        (void) client_reply(responder, 1, client_address(responder), "answer");
        client_close(responder); /* the reply is on its way, followed by the report of the loss */
        fake_settle();
        expect_reply(asker, 7, "answer", false, 1);
        expect_nothing(asker);
        ck_assert_uint_eq(counts_of(node).awaiting, 0);
        fake_stop();
        fake_start();
    }
}
