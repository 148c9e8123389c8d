/* The limit for work must blame neither a program that works well, nor a good message. */
#include "tests/lib/test.h"
#include "tests/system/group/consumer.h"
#include "tests/system/lib/node.h"

#include <stdatomic.h>

#include "client/railgun.h"

enum { LIMIT_MS = 100, LONG = 20 };

static int count_only(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) consumer;
    (void) record;
    atomic_fetch_add((atomic_uint *) ud, 1);
    return 0;
}

TEST_WITHIN(a_program_that_waits_gets_messages_after_one_has_passed_the_limit_for_work, 90)
{
    static atomic_uint pushed;
    const struct rg_consume_options options = {.on_message = count_only, .ud = &pushed};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *pulling CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_consumer *called CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_record record;
    ck_assert_int_eq(rg_stream_ensure(client, "orders", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", "pulling", NULL, &pulling), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", "called", &options, &called), RG_OK);
    ck_assert_int_eq(rg_consumer_limit_work(pulling, LIMIT_MS), RG_OK);
    ck_assert_int_eq(rg_consumer_limit_work(called, LIMIT_MS), RG_OK);
    ck_assert_int_eq(rg_publish(client, "orders", "job", 3, NULL), RG_OK);
    for (unsigned failed = 0; failed < 2; failed++) {
        ck_assert_int_eq(rg_consumer_next(pulling, LONG * 1000, &record), RG_OK);
        ck_assert_uint_eq(record.failed, failed);
    }
    ck_assert(WAIT_FOR(atomic_load(&pushed) >= 2, LONG));
}

static void note_first_deadline(void *ud, struct rg_consumer *consumer,
                                const struct rg_event *event)
{
    _Atomic uint64_t *first = ud;
    (void) consumer;
    if (event->type == RG_EVENT_DEADLINE && atomic_load(first) == 0) {
        atomic_store(first, event->first);
    }
}

TEST_WITHIN(messages_that_a_later_acknowledgement_includes_do_not_pass_the_limit_for_work, 90)
{
    static _Atomic uint64_t first;
    const struct rg_consume_options options = {
        .mode = RG_MODE_EXCLUSIVE, .on_event = note_first_deadline, .ud = &first};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_message jobs[3] = {0};
    ck_assert_int_eq(rg_stream_ensure(client, "orders", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_publish_batch(client, "orders", jobs, 3, NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", &options, &consumer), RG_OK);
    expect_offsets(consumer, 1, 3);
    ck_assert_int_eq(rg_ack_sync(consumer, 2, 2), RG_OK);
    ck_assert_int_eq(rg_consumer_limit_work(consumer, LIMIT_MS), RG_OK);
    ck_assert(WAIT_FOR(atomic_load(&first) != 0, LONG));
    ck_assert_uint_eq(atomic_load(&first), 3);
}

TEST_WITHIN(a_batch_that_passes_the_limit_for_work_counts_only_for_the_message_that_hangs, 90)
{
    enum { JOBS = 3, BAD = 2 };
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_message jobs[JOBS] = {0};
    struct rg_record record = {0};
    ck_assert_int_eq(rg_stream_ensure(client, "orders", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_publish_batch(client, "orders", jobs, JOBS, NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &consumer), RG_OK);
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < JOBS; i++) {
            ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), RG_OK);
            ck_assert_uint_eq(record.failed, 0);
        }
        ck_assert_int_eq(rg_consumer_limit_work(consumer, 4 * LIMIT_MS), RG_OK);
    }
    while (record.offset != BAD || record.failed == 0) {
        ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), RG_OK);
        if (record.offset != BAD) {
            ck_assert_int_eq(rg_ack(consumer, record.offset, record.offset), RG_OK);
        }
    }
}
