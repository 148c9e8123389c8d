/* A program that closes its client has not crashed. */
/* @rooms client/consume */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"

#include "client/railgun.h"

enum { LONG_MS = 60000 };

TEST(closing_the_client_with_a_message_in_hand_counts_no_failure)
{
    struct node *node = NODE_UP();
    const struct rg_group_crashes crashes = {.on_crash = RG_CRASH_COUNT};
    struct rg_client *client = node_client(node);
    ck_assert_int_eq(rg_stream_ensure(client, "jobs", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_group_ensure_crashes(client, "jobs", "g", NULL, NULL, &crashes, NULL),
                     RG_OK);
    ck_assert_int_eq(rg_publish(client, "jobs", "later", 5, NULL), RG_OK);
    rg_close(&client);
    for (uint32_t attempt = 1; attempt <= 3; attempt++) {
        struct rg_consumer *consumer = NULL;
        struct rg_record record;
        client = node_client(node);
        ck_assert_int_eq(rg_consume(client, "jobs", "g", NULL, &consumer), RG_OK);
        ck_assert_int_eq(rg_consumer_next(consumer, LONG_MS, &record), RG_OK);
        ck_assert_uint_eq(record.attempt, attempt);
        ck_assert_uint_eq(record.failed, 0);
        ck_assert_int_eq(rg_close(&client), RG_OK);
        rg_consumer_close(&consumer);
    }
    node_down(&node);
}
