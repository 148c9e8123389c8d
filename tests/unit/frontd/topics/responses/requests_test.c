/* Requests before they are sent: names, waiting, refusals, limits. */
#include "frontd/topics/responses/responses.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "frontd/topics/responses/reply_to.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/topics/responses/expect.h"
#include "tests/unit/frontd/topics/responses/fake.h"

/* --- names --- */

TEST(a_named_request_waits_for_its_name)
{
    struct request_options options = {.response = "mine"};
    struct client *asker = client_open(0);
    struct client *responder = responder_open(1);
    (void) client_request(asker, 7, &options);
    (void) client_request(asker, 8, NULL); /* this request waits for the first one */
    fake_settle();
    ck_assert_uint_eq(client_given(responder), 0);
    ck_assert(fake_names_step());
    ck_assert_uint_gt(fake.progress, 0);
    fake_inlets_run();
    fake_settle();
    ck_assert_uint_eq(client_given(responder), 2);
    (void) client_reply(responder, 1, span_of("mine"), "by name");
    ck_assert(fake_names_step());
    fake_settle();
    expect_reply(asker, 7, "by name", false, 1);
    expect_reply_ok(responder, 1);
    ck_assert_uint_eq(fake.claims, 0);
    (void) client_reply(responder, 2, span_of("mine"), "again");
    ck_assert(fake_names_step());
    fake_settle();
    expect_error(responder, 2, ERR_RS_CLOSED);
}

TEST(a_local_name_needs_no_routerd)
{
    struct request_options options = {.response = "mine"};
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    (void) client_request(asker, 7, &options);
    (void) client_reply(responder, 1, span_of("mine"), "too early");
    ck_assert(fake_names_step()); /* the claim */
    ck_assert(fake_names_step()); /* answers the lookup: the request is not sent yet */
    expect_error(responder, 1, ERR_RS_CLOSED);
    fake_inlets_run();
    fake_names_down(true);
    (void) client_reply(responder, 2, span_of("mine"), "by name");
    expect_reply(asker, 7, "by name", false, 1);
    expect_reply_ok(responder, 2);
}

TEST(a_name_that_is_taken_is_refused)
{
    struct request_options options = {.response = "mine"};
    struct client *askers[2] = {client_open(0), client_open(1)};
    struct client *responder = responder_open(2);
    (void) client_request(askers[0], 1, &options);
    /* this request comes from the same frontd, so it waits for the first one */
    (void) client_request(askers[0], 2, &options);
    (void) client_request(askers[1], 3, &options); /* this request comes from another frontd */
    ck_assert(fake_names_step());
    fake_inlets_run();
    ck_assert(fake_names_step());
    fake_inlets_run();
    fake_settle();
    expect_end(askers[0], 2, ERR_RS_IN_USE, 0);
    expect_end(askers[1], 3, ERR_RS_IN_USE, 0);
    ck_assert_uint_eq(client_given(responder), 1);
    ck_assert_int_eq(client_cancel(askers[0], 1), 0);
    expect_end(askers[0], 1, ERR_RS_CANCELLED, 0);
    /* the name is free again */
    (void) client_request(askers[1], 4, &options);
    ck_assert(fake_names_step());
    fake_inlets_run();
    fake_settle();
    ck_assert_uint_eq(client_given(responder), 2);
}

TEST(a_name_that_is_lost_to_another_ends_the_request)
{
    struct request_options options = {.response = "mine"};
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    (void) client_request(asker, 7, &options);
    ck_assert(fake_names_step());
    fake_inlets_run();
    fake_name_lost("default/mine");
    expect_end(asker, 7, ERR_RS_IN_USE, 0);
    (void) client_reply(responder, 1, client_address(responder), "answer");
    expect_error(responder, 1, ERR_RS_CLOSED);
}

TEST(a_name_cannot_be_claimed_without_a_routerd)
{
    struct request_options options = {.response = "mine"};
    struct client *client = client_open(0);
    fake_names_down(true);
    (void) client_request(client, 7, &options);
    (void) client_reply(client, 1, span_of("other"), "answer");
    ck_assert(fake_names_step());
    ck_assert(fake_names_step());
    expect_end(client, 7, ERR_NO_QUORUM, 0);
    expect_error(client, 1, ERR_NO_QUORUM);
    fake_inlets_run();
    expect_nothing(client);
}

TEST(a_reply_by_name_outlives_its_connection)
{
    struct request_options options = {.response = "mine"};
    struct client *asker = client_open(0);
    struct client *responder = client_open(1);
    struct client *other = client_open(2);
    fake_receiver(responder, FATE_DELIVERED);
    (void) client_request(asker, 7, &options);
    ck_assert(fake_names_step());
    fake_inlets_run();
    fake_settle();
    (void) client_reply(other, 1, span_of("mine"), "answer");
    client_close(other);
    ck_assert(fake_names_step());
    fake_settle();
    expect_reply(asker, 7, "answer", false, 1);
}

TEST(an_unfinished_claim_ends_with_its_request)
{
    struct request_options options = {.response = "mine", .timeout_ms = 10};
    struct client *asker = client_open(0);
    struct client *gone = client_open(0);
    (void) client_request(asker, 7, &options);
    fake_advance(10);
    expect_end(asker, 7, ERR_RS_TIMEOUT, 0);
    (void) client_request(gone, 8, &options);
    client_close(gone);
    ck_assert(!fake_names_step());
    fake_inlets_run();
    expect_nothing(asker);
}

/* --- in the inlet --- */

TEST(a_request_may_time_out_while_it_waits_for_its_route)
{
    struct request_options options = {.timeout_ms = 300};
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    fake.route_waits = true;
    (void) client_request(asker, 7, &options);
    fake_advance(300);
    expect_end(asker, 7, ERR_RS_TIMEOUT, 0);
    ck_assert_uint_gt(fake.progress, 0); /* later frames may continue */
    /* A new request uses the same corr. The frame of the old request still waits, and must not be
     * sent. */
    (void) client_request(asker, 7, NULL);
    fake.route_waits = false;
    fake_inlets_run();
    ck_assert_uint_eq(client_given(responder), 1);
    (void) client_reply(responder, 0, client_address(responder), "answer");
    expect_reply(asker, 7, "answer", false, 1);
    expect_nothing(asker);
}

TEST(a_request_that_waits_can_be_cancelled)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(0);
    fake.has_no_room = true;
    (void) client_request(asker, 1, NULL);
    (void) client_request(asker, 2, NULL);
    (void) client_request(asker, 3, NULL);
    (void) client_cancel(asker, 2);
    expect_end(asker, 2, ERR_RS_CANCELLED, 0);
    fake.has_no_room = false;
    fake_inlets_run();
    ck_assert_uint_eq(client_given(responder), 2);
    (void) client_reply(responder, 0, client_address_at(responder, 1), "third");
    expect_reply(asker, 3, "third", false, 1);
    (void) client_reply(responder, 0, client_address_at(responder, 0), "first");
    expect_reply(asker, 1, "first", false, 1);
}

TEST(a_request_that_waits_too_long_is_refused)
{
    struct client *asker = client_open(0);
    fake.route_waits = true;
    (void) client_request(asker, 1, NULL);
    (void) client_request(asker, 2, NULL);
    (void) client_cancel(asker, 1);
    expect_end(asker, 1, ERR_RS_CANCELLED, 0);
    fake_inlets_late();
    expect_end(asker, 2, ERR_NO_QUORUM, 0);
    expect_nothing(asker);
    ck_assert_uint_eq(counts_of(0).open, 0);
}

TEST(a_request_refused_by_a_full_inlet_is_not_counted)
{
    struct client *asker = client_open(0);
    fake.inlet_is_full = true;
    ck_assert_int_eq(client_request(asker, 1, NULL), ERR_AGAIN);
    ck_assert_int_eq(client_request(asker, 1, NULL), ERR_AGAIN);
    ck_assert_uint_eq(counts_of(0).total, 0);
    ck_assert_uint_eq(counts_of(0).open, 0);
    fake.inlet_is_full = false;
    ck_assert_int_eq(client_request(asker, 1, NULL), 0);
    expect_end(asker, 1, ERR_NO_RESPONDERS, 0);
}

TEST(waiting_requests_end_with_their_connection)
{
    struct client *asker = client_open(0);
    fake.route_waits = true;
    (void) client_request(asker, 1, NULL);
    (void) client_request(asker, 2, NULL);
    (void) client_cancel(asker, 1);
    client_close(asker);
    ck_assert_uint_eq(counts_of(0).open, 0);
    fake_advance(20000);
}

/* --- refused --- */

TEST(bad_requests_are_refused_with_a_result)
{
    static const struct request_options bad[] = {
        {.timeout_ms = 600001},
        {.max_replies = 65536},
        {.has_no_message = true},
        {.response = "a..b"},
        {.response = "$AAAAAAAAAAAAAAAAAAAAAAA"},
    };
    struct client *asker = responder_open(0);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        (void) client_request(asker, i + 1, &bad[i]);
        expect_end(asker, i + 1, ERR_BAD_REQUEST, 0);
    }
    struct request_options allowed = {.timeout_ms = 600000, .max_replies = 65535};
    (void) client_request(asker, 99, &allowed);
    expect_nothing(asker);
    ck_assert_uint_eq(counts_of(0).open, 1);
}

TEST(errors_of_routes_and_exchanges_reach_the_client)
{
    struct client *asker = responder_open(0);
    fake.topic_is_bad = true;
    (void) client_request(asker, 1, NULL);
    expect_end(asker, 1, ERR_BAD_REQUEST, 0);
    fake.topic_is_bad = false;
    fake.route_error = ERR_QUOTA;
    (void) client_request(asker, 2, NULL);
    expect_end(asker, 2, ERR_QUOTA, 0);
    fake.route_error = 0;
    fake.exchange_error = ERR_NOT_FOUND;
    (void) client_request(asker, 3, NULL);
    expect_end(asker, 3, ERR_NOT_FOUND, 0);
    fake.exchange_error = ERR_AGAIN;
    (void) client_request(asker, 4, NULL);
    expect_nothing(asker);
    fake.exchange_error = 0;
    fake_inlets_run();
    ck_assert_uint_eq(client_given(asker), 1);
}

TEST(a_message_that_is_too_large_with_its_address_is_refused)
{
    struct client *asker = responder_open(0);
    size_t size = es_limits_default().message_bytes_max;
    char *payload = mem_new(size + 1);
    memset(payload, 'x',
           size - 7 - REPLY_TO_SIZE_MAX -
               2); /* 3 bytes for the topic, 4 in front of the payload, 2 in front of the address */
    struct request_options options = {.payload = payload};
    (void) client_request(asker, 1, &options);
    expect_nothing(asker);
    ck_assert_uint_eq(client_given(asker), 1);
    payload[size - 7 - REPLY_TO_SIZE_MAX - 2] = 'x';
    (void) client_request(asker, 2, &options);
    expect_end(asker, 2, ERR_TOO_LARGE, 0);
    mem_free(payload);
}

TEST(a_request_without_a_corr_is_refused)
{
    struct client *asker = responder_open(0);
    ck_assert_int_eq(client_request(asker, 0, NULL), FRAME_ANSWERED);
    ck_assert_uint_eq(client_given(asker), 0);
    expect_nothing(asker);
}

/* --- limits --- */

TEST(requests_beyond_open_requests_are_refused)
{
    struct client *asker = client_open(0);
    struct client *responder = client_open(1);
    fake_set_open_max(3);
    fake_receiver(responder, FATE_DELIVERED);
    for (uint64_t corr = 1; corr <= 3; corr++) {
        (void) client_request(asker, corr, NULL);
    }
    (void) client_request(asker, 4, NULL);
    expect_end(asker, 4, ERR_QUOTA, 0);
    (void) client_cancel(asker, 2);
    expect_end(asker, 2, ERR_RS_CANCELLED, 0);
    (void) client_request(asker, 5, NULL);
    expect_nothing(asker);
}

TEST(a_connection_with_too_many_requests_is_not_read)
{
    struct client *asker = client_open(0);
    (void) responder_open(1);
    for (uint64_t corr = 1; corr <= 1000; corr++) {
        ck_assert_int_eq(client_request(asker, corr, NULL), 0);
    }
    ck_assert_int_eq(client_request(asker, 1001, NULL), ERR_AGAIN);
    (void) client_cancel(asker, 2);
    ck_assert_int_eq(client_request(asker, 1001, NULL), 0);
}

TEST(the_oldest_given_requests_are_forgotten_beyond_the_limit)
{
    struct client *askers[2] = {client_open(0), client_open(1)};
    struct client *responder = client_open(2);
    fake_set_open_max(3);
    fake_receiver(responder, FATE_DELIVERED);
    (void) client_request(askers[0], 1, NULL);
    fake_settle();
    (void) client_request(askers[0], 2, NULL);
    (void) client_request(askers[1], 3, NULL);
    (void) client_request(askers[1], 4, NULL);
    fake_settle();
    ck_assert_uint_eq(counts_of(2).awaiting, 3);
    client_close(responder);
    fake_settle();
    expect_end(askers[0], 2, ERR_RESPONDER_LOST, 0);
    expect_end(askers[1], 3, ERR_RESPONDER_LOST, 0);
    expect_end(askers[1], 4, ERR_RESPONDER_LOST, 0);
    expect_nothing(askers[0]); /* request 1 was forgotten, so it can only time out */
    fake_advance(5000);
    expect_end(askers[0], 1, ERR_RS_TIMEOUT, 0);
}

TEST(a_request_waits_for_a_responder_that_moves)
{
    struct client *asker = client_open(0);
    fake.is_stopping[1] = true;
    (void) client_request(asker, 7, NULL);
    fake_pass(200);
    expect_nothing(asker);
    struct client *responder = responder_open(0);
    fake_pass(200);
    ck_assert_uint_eq(client_given(responder), 1);
    (void) client_reply(responder, 0, client_address(responder), "here");
    expect_reply(asker, 7, "here", false, 1);
}

TEST(a_request_that_waits_in_vain_has_no_responders)
{
    struct client *asker = client_open(0);
    fake.is_stopping[1] = true;
    (void) client_request(asker, 7, &(struct request_options){.timeout_ms = 200});
    (void) client_request(asker, 8, NULL);
    fake_pass(200);
    expect_end(asker, 7, ERR_NO_RESPONDERS, 0);
    expect_nothing(asker);
    fake.is_stopping[1] = false;
    fake_pass(200);
    expect_end(asker, 8, ERR_NO_RESPONDERS, 0);
}

TEST(a_responder_that_was_sent_away_replies_at_its_next_frontd)
{
    struct client *asker = client_open(0);
    struct client *responder = responder_open(1);
    LOCAL_BUF(address);
    (void) client_request(asker, 7, NULL);
    fake_settle();
    buf_append(&address, client_address(responder));
    fake.is_stopping[1] = fake_frontd(1)->is_draining = true;
    responder->session.leaves_by_ms = 1;
    client_close(responder);
    fake_settle();
    fake_kill(1, false);
    (void) client_reply(client_open(2), 0, buf_span(&address), "late");
    fake_settle();
    expect_reply(asker, 7, "late", false, 1);
}
