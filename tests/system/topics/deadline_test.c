/* A request carries its deadline to the responder, and clients spread over their nodes. */
#include "tests/system/txn/stage.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

enum { LONG_MS = 600000 };

static void count_end(void *ud, int result, bool more, const struct rg_es_delivery *reply)
{
    (void) result;
    (void) reply;
    *(atomic_uint *) ud += !more;
}

static void ask(struct rg_client *client, const char *text, uint32_t timeout_ms, atomic_uint *ended)
{
    struct rg_es_message message = {.topic = "price", .payload = {text, strlen(text)}};
    EXPECT_OK(rg_request_async(client, &message,
                               &(struct rg_request_options){.timeout_ms = timeout_ms}, count_end,
                               ended, NULL));
}

static struct rg_es_delivery take(struct rg_subscription *subscription, const char *expected)
{
    struct rg_es_delivery request;
    EXPECT_OK(rg_subscription_next(subscription, STAGE_WAIT_MS, &request));
    ck_assert_mem_eq(request.payload.data, expected, strlen(expected));
    return request;
}

TEST(a_responder_on_any_frontd_sees_the_time_left_and_gets_no_expired_request)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_run(node, NODE_FRONTD_1);
    atomic_uint ended = 0;
    struct rg_client *responder CLOSED_BY(rg_close) = node_client(node);
    struct rg_subscription *requests CLOSED_BY(rg_subscription_close) = NULL;
    EXPECT_OK(
        rg_subscribe(responder, &(struct rg_subscribe_options){.group = "pricing"}, &requests));
    for (unsigned is_far = 0; is_far < 2; is_far++) {
        struct rg_client *caller CLOSED_BY(rg_close) =
            node_client_of(node, is_far ? NODE_FRONTD_1 : NODE_FRONTD, NULL);
        ended = 0;
        ask(caller, "expired", 100, &ended);
        ask(caller, "clock", 3000, &ended); /* its end shows that the first has long expired */
        ask(caller, "wanted", LONG_MS, &ended);
        ck_assert(WAIT_FOR(ended == 2, STAGE_WAIT_S));
        struct rg_es_delivery request;
        do { /* another frontd counts from its own receipt, so "clock" may have a moment left */
            EXPECT_OK(rg_subscription_next(requests, STAGE_WAIT_MS, &request));
        } while (*(const char *) request.payload.data == 'c');
        ck_assert_mem_eq(request.payload.data, "wanted", 6);
        uint32_t left_ms = rg_time_left_ms(requests, &request);
        ck_assert_msg(left_ms > LONG_MS / 2 && left_ms < LONG_MS, "%u ms are left", left_ms);

        EXPECT_OK(rg_es_publish(caller, "price", "plain", 5));
        request = take(requests, "plain");
        ck_assert_uint_eq(rg_time_left_ms(requests, &request), UINT32_MAX);
    }
}

TEST_WITHIN(an_overloaded_responder_skips_a_request_that_it_would_answer_too_late, 60)
{
    enum { TIMEOUT_MS = 6000 };
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    atomic_uint ended = 0;
    struct rg_client *caller CLOSED_BY(rg_close) = node_client(node);
    struct rg_client *responder CLOSED_BY(rg_close) = node_client(node);
    struct rg_subscription *requests CLOSED_BY(rg_subscription_close) = NULL;
    EXPECT_OK(rg_subscribe(responder, NULL, &requests));
    ask(caller, "slow", TIMEOUT_MS, &ended);
    ask(caller, "hopeless", TIMEOUT_MS, &ended);
    ask(caller, "fresh", LONG_MS, &ended);
    struct rg_es_delivery request = take(requests, "slow");
    ck_assert(WAIT_FOR(rg_time_left_ms(requests, &request) < TIMEOUT_MS / 3, STAGE_WAIT_S));
    EXPECT_OK(rg_reply(responder, request.reply_to, "199", 3));
    (void) take(requests, "fresh");
}

TEST(clients_spread_over_their_addresses_unless_they_ask_for_the_listed_order)
{
    enum { CLIENTS = 40 };
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_run(node, NODE_FRONTD_1);
    struct rg_client *other CLOSED_BY(rg_close) = node_client_of(node, NODE_FRONTD_1, NULL);
    const char *first = node_plain_address(node);
    char second[32];
    (void) snprintf(second, sizeof(second), "%s", rg_server_address(other));
    for (unsigned form = 0; form < 3; form++) {
        unsigned at_first = 0;
        LOCAL_BUF(server);
        buf_printf(&server, "%s%s,%s%s", form == 2 ? "railgun://" : "", first, second,
                   form != 0 ? "?order=listed" : "");
        for (unsigned i = 0; i < CLIENTS; i++) {
            struct rg_client *client CLOSED_BY(rg_close) = stage_client(buf_text(&server), 0);
            at_first += strcmp(rg_server_address(client), first) == 0;
        }
        ck_assert(form == 0 ? at_first > 0 && at_first < CLIENTS : at_first == CLIENTS);
    }
}

TEST(an_expired_request_uses_up_no_credit)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    atomic_uint ended = 0;
    struct rg_client *responder CLOSED_BY(rg_close) = node_client(node);
    struct rg_client *caller CLOSED_BY(rg_close) = node_client(node);
    struct rg_subscription *requests CLOSED_BY(rg_subscription_close) = NULL;
    EXPECT_OK(
        rg_subscribe(responder, &(struct rg_subscribe_options){.credit_messages = 1}, &requests));
    ask(caller, "expired", 500, &ended);
    ask(caller, "clock", 3000, &ended);
    ck_assert(WAIT_FOR(ended == 2, STAGE_WAIT_S));
    ask(caller, "wanted", LONG_MS, &ended);
    (void) take(requests, "wanted");
}
