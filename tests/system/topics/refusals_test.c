/* The program learns what the server or a responder has refused. */
/* @rooms client/topics client/conn */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"

#include "client/railgun.h"

enum { LONG_MS = 60000 };

TEST(a_flush_or_a_close_returns_the_refusal_of_a_message_once)
{
    struct node *node = NODE_UP();
    struct rg_client *client = node_client(node);
    const struct rg_es_message message = {.topic = "live.ann"};
    ck_assert_int_eq(rg_es_publish_batch(client, "missing", &message, 1), RG_OK);
    ck_assert_int_eq(rg_es_publish(client, "live.ann", "paid", 4), RG_OK);
    ck_assert_int_eq(rg_es_flush(client, LONG_MS), RG_ERR_NOT_FOUND);
    ck_assert_int_eq(rg_es_publish(client, "live.bob", "paid", 4), RG_OK);
    ck_assert_int_eq(rg_es_flush(client, LONG_MS), RG_OK);
    ck_assert_int_eq(rg_es_publish_batch(client, "missing", &message, 1), RG_OK);
    ck_assert_int_eq(rg_close(&client), RG_ERR_NOT_FOUND);
    node_down(&node);
}

static void fail_request(void *ud, struct rg_subscription *subscription,
                         const struct rg_es_delivery *request)
{
    (void) subscription;
    ck_assert_int_eq(rg_reply_failure(ud, request->reply_to, "no such article"), RG_OK);
}

TEST(a_reply_that_is_a_failure_gives_an_error_with_its_text)
{
    struct node *node = NODE_UP();
    struct rg_client *client = node_client(node);
    struct rg_subscription *subscription = NULL;
    const struct rg_subscribe_options options = {.on_message = fail_request, .ud = client};
    void *answer = NULL;
    ck_assert_int_eq(rg_subscribe(client, &options, &subscription), RG_OK);
    ck_assert_int_eq(rg_request(client, "price", "fig", 3, LONG_MS, &answer, NULL),
                     RG_ERR_RESPONDER_FAILED);
    ck_assert_str_eq(rg_last_error(client), "no such article");
    ck_assert_ptr_null(answer);
    rg_subscription_close(&subscription);
    ck_assert_int_eq(rg_close(&client), RG_OK);
    node_down(&node);
}
