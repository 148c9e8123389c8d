/* What a program has not begun goes back to its group. */
#include "tests/lib/test.h"
#include "tests/system/group/consumer.h"
#include "tests/system/lib/node.h"

#include <poll.h>
#include <stdatomic.h>

#include "client/railgun.h"

enum { JOBS = 600, QUICK_JOBS = 300, LONG = 20 };

static void publish_jobs(struct rg_client *client)
{
    static const struct rg_message jobs[JOBS];
    ck_assert_int_eq(rg_stream_ensure(client, "orders", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_publish_batch(client, "orders", jobs, JOBS, NULL, NULL), RG_OK);
}

static void do_jobs(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    for (uint64_t offset = first; offset <= last; offset++) {
        ck_assert_uint_eq(expect_offset(consumer, offset).attempt, 1);
        ck_assert_int_eq(rg_ack(consumer, offset, offset), RG_OK);
    }
}

TEST_WITHIN(a_long_job_after_quick_ones_holds_no_others_and_keeps_their_order, 90)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &consumer), RG_OK);
    do_jobs(consumer, 1, QUICK_JOBS);
    (void) expect_offset(consumer, QUICK_JOBS + 1);
    ck_assert(WAIT_FOR(group_number(node, "in_flight") == 1, LONG));
    ck_assert_int_eq(rg_ack_sync(consumer, QUICK_JOBS + 1, QUICK_JOBS + 1), RG_OK);
    do_jobs(consumer, QUICK_JOBS + 2, JOBS);
}

TEST_WITHIN(an_unfinished_job_comes_before_those_that_were_given_back_earlier, 90)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &consumer), RG_OK);
    do_jobs(consumer, 1, QUICK_JOBS);
    (void) expect_offset(consumer, QUICK_JOBS + 1);
    ck_assert(WAIT_FOR(group_number(node, "in_flight") == 1, LONG));
    rg_consumer_close(&consumer);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &consumer), RG_OK);
    expect_offsets(consumer, QUICK_JOBS + 1, JOBS);
}

static void note_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    (void) consumer;
    atomic_fetch_or((atomic_uint *) ud, 1U << event->type);
}

static void pause_and_purge(enum rg_group_mode mode)
{
    atomic_uint events = 0;
    const struct rg_consume_options options = {
        .mode = mode, .prefetch_messages = JOBS, .on_event = note_event, .ud = &events};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct process ctl CLOSED_BY(process_release) = {0};
    struct rg_record record;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", &options, &consumer), RG_OK);
    (void) expect_offset(consumer, 1);

    ck_assert_int_eq(NODE_CTL(node, &ctl, "group", "pause", "orders", "workers"), 0);
    ck_assert(WAIT_FOR(group_number(node, "in_flight") == 1, LONG));
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), RG_OK);
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_ERR_AGAIN);
    ck_assert_int_eq(NODE_CTL(node, &ctl, "group", "resume", "orders", "workers"), 0);
    do_jobs(consumer, 2, 10);

    ck_assert_int_eq(NODE_CTL(node, &ctl, "stream", "purge", "orders", "--yes", "orders"), 0);
    ck_assert(WAIT_FOR((atomic_load(&events) & 1U << RG_EVENT_GAP) != 0, LONG));
    publish_jobs(client);
    do_jobs(consumer, JOBS + 1, JOBS + JOBS);
}

TEST_WITHIN(a_pause_and_a_purge_take_back_what_is_not_begun, 90)
{
    pause_and_purge(RG_MODE_SHARED);
    pause_and_purge(RG_MODE_EXCLUSIVE);
}

TEST_WITHIN(a_drain_gives_back_the_rest_of_a_delivery_while_a_job_runs, 90)
{
    const struct rg_consume_options options = {.prefetch_messages = JOBS};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_record record;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", &options, &consumer), RG_OK);
    (void) expect_offset(consumer, 1);
    ck_assert_int_eq(rg_consumer_drain(consumer, 0), RG_OK);
    ck_assert(WAIT_FOR(group_number(node, "in_flight") == 1, LONG));
    ck_assert_int_eq(rg_ack(consumer, 1, 1), RG_OK);
    ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), RG_ERR_CLOSED);
    ck_assert(WAIT_FOR(group_number(node, "floor") == 1, LONG));
}

TEST_WITHIN(a_drain_outlasts_a_job_but_not_a_forgotten_message, 120)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *working CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_consumer *forgetful CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_record record;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &working), RG_OK);
    ck_assert_int_eq(rg_consume(client, "orders", "others", NULL, &forgetful), RG_OK);
    (void) expect_offset(working, 1);
    (void) expect_offset(forgetful, 1);
    rg_job_begin(working);
    ck_assert_int_eq(rg_consumer_drain(working, 0), RG_OK);
    ck_assert_int_eq(rg_consumer_next(working, 0, &record), RG_ERR_AGAIN);
    ck_assert_int_eq(rg_consumer_drain(forgetful, 0), RG_OK);
    ck_assert_int_eq(rg_consumer_next(forgetful, 90 * 1000, &record), RG_ERR_CLOSED);
    ck_assert_int_eq(rg_consumer_next(working, 0, &record), RG_ERR_AGAIN);
    ck_assert_int_eq(rg_ack(working, 1, 1), RG_OK);
    rg_job_end(working);
    ck_assert(WAIT_FOR(group_number(node, "floor") == 1, LONG));
}

TEST_WITHIN(a_nack_in_strict_order_leaves_no_waiting_consumer_without_credit, 90)
{
    const struct rg_consume_options options = {.mode = RG_MODE_EXCLUSIVE, .prefetch_messages = 10};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", &options, &consumer), RG_OK);
    (void) expect_offset(consumer, 1);
    ck_assert_int_eq(rg_nack(consumer, 1, 1, 0, true), RG_OK);
    expect_offsets(consumer, 1, 5);
}

static atomic_bool is_in_long_job;

static int work_long_on_last(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) ud;
    (void) consumer;
    atomic_store(&is_in_long_job, record->offset == JOBS);
    while (atomic_load(&is_in_long_job)) {
        (void) poll(NULL, 0, 10);
    }
    return 0;
}

TEST_WITHIN(what_arrives_during_a_long_callback_goes_to_other_members, 90)
{
    const struct rg_consume_options options = {.on_message = work_long_on_last, .auto_ack = true};
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_client *blocked CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *called CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_consumer *other CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_record record;
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(blocked, "orders", "workers", &options, &called), RG_OK);
    ck_assert(WAIT_FOR(atomic_load(&is_in_long_job), LONG));
    publish_jobs(client);
    ck_assert_int_eq(rg_consume(client, "orders", "workers", NULL, &other), RG_OK);
    for (unsigned i = 0; i < JOBS; i++) {
        ck_assert_int_eq(rg_consumer_next(other, LONG * 1000, &record), RG_OK);
    }
    atomic_store(&is_in_long_job, false);
}
