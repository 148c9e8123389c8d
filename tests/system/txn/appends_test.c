/* Appends to one key under a condition: as a call of their own, and as the output of a commit. */
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/txn/stage.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

static const struct rg_bytes ACCOUNT = {"account.7", 9};

static struct rg_message event(const char *text)
{
    return (struct rg_message){.payload = {text, strlen(text)}};
}

/* The key's last payloads, newest first, each followed by a space. */
static void expect_history(struct rg_client *client, uint64_t count, const char *expected)
{
    struct rg_records records CLOSED_BY(rg_records_free) = {0};
    LOCAL_BUF(text);
    EXPECT_OK(rg_history(client, "events", NULL, ACCOUNT, count, &records));
    for (size_t i = 0; i < records.count; i++) {
        struct rg_bytes payload = records.items[i]->payload;
        buf_printf(&text, "%.*s ", (int) payload.size, (const char *) payload.data);
    }
    ck_assert_str_eq(buf_text(&text), expected);
}

/* Commit an input with two events under this condition, and with a copy of it for "out". */
static int commit_events(struct rg_consumer *consumer, const struct rg_record *input,
                         uint64_t if_offset, const char *id)
{
    const struct rg_header condition = rg_with_if_offset(&if_offset);
    const struct rg_message events[] = {
        {input->payload, {id, strlen(id)}, ACCOUNT, &condition, 1},
        {.payload = {"fee", 3}, .key = ACCOUNT},
    };
    const struct rg_message copy = {.payload = input->payload};
    const struct rg_output outputs[] = {{"out", &copy, 1}, {"events", events, 2}};
    return rg_commit(consumer, &(struct rg_txn){&input->offset, 1, outputs, 2});
}

static uint64_t lag_of(struct rg_client *client)
{
    struct rg_group_info info CLOSED_BY(rg_group_info_free) = {0};
    return rg_group_info(client, "in", "stage", &info) == RG_OK ? info.lag : UINT64_MAX;
}

TEST(an_append_stores_all_events_or_none_and_the_history_comes_newest_first)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_message events[] = {event("opened"), event("paid"), event("closed")};
    struct rg_appended appended;
    EXPECT_OK(rg_stream_ensure(client, "events", NULL, NULL));
    expect_history(client, 3, "");
    EXPECT_OK(rg_append(client, "events", NULL, ACCOUNT, 0, events, 2, &appended));
    ck_assert(appended.offset == 2 && !appended.is_duplicate);
    EXPECT_OK(rg_append(client, "events", NULL, (struct rg_bytes){"other", 5}, 0, events, 3, NULL));
    EXPECT(rg_append(client, "events", NULL, ACCOUNT, 1, events, 3, &appended),
           RG_ERR_WRONG_OFFSET);
    ck_assert_uint_eq(appended.offset, 2);

    events[2].id = (struct rg_bytes){"close-7", 7};
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        EXPECT_OK(rg_append(client, "events", NULL, ACCOUNT, 2, events + 2, 1, &appended));
        ck_assert(appended.offset == 6 && appended.is_duplicate == (attempt == 1));
    }
    EXPECT(rg_append(client, "events", NULL, ACCOUNT, 6, events + 1, 2, NULL),
           RG_ERR_DUPLICATE_MISMATCH);
    events[0].id = (struct rg_bytes){"twice", 5};
    EXPECT(rg_append(client, "events", NULL, ACCOUNT, 6,
                     (struct rg_message[]){events[0], events[0]}, 2, NULL),
           RG_ERR_DUPLICATE_MISMATCH);
    EXPECT(rg_append(client, "events", (uint8_t[16]){1}, ACCOUNT, 6, events, 1, NULL),
           RG_ERR_STREAM_CHANGED);
    expect_history(client, 2, "closed paid ");
    expect_history(client, 0, "closed paid opened ");
    expect_history(client, 100, "closed paid opened ");

    events[0].key = (struct rg_bytes){"other", 5};
    EXPECT(rg_append(client, "events", NULL, ACCOUNT, 6, events, 1, NULL), RG_ERR_USAGE);
    const struct rg_header condition = rg_with_if_offset(&appended.offset);
    EXPECT(rg_publish_batch(client, "events",
                            &(struct rg_message){.headers = &condition, .header_count = 1}, 1, NULL,
                            NULL),
           RG_ERR_USAGE);
}

TEST(a_commit_happens_only_if_the_condition_of_its_append_holds)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    node_expect(node, "$A stream ensure events && $A stream ensure out", OK);
    stage_fill(client, 1, 1);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_SHARED);
    struct rg_record input = stage_next(consumer, 1);
    EXPECT_OK(commit_events(consumer, &input, RG_ABSENT, ""));

    stage_fill(client, 2, 2);
    input = stage_next(consumer, 2);
    EXPECT(commit_events(consumer, &input, 0, ""), RG_ERR_WRONG_OFFSET);
    ck_assert_uint_eq(stage_records(client, "out"), 1);
    input = stage_next(consumer, 2);
    ck_assert_uint_eq(input.failed, 0);
    EXPECT_OK(commit_events(consumer, &input, 2, ""));
    expect_history(client, 0, "fee 2 fee 1 ");
    stage_expect(client, "out", 2, 1, true);
    ck_assert_uint_eq(lag_of(client), 0);
}

TEST(a_commit_appends_all_its_events_although_one_id_is_known)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    node_expect(node,
                "$A stream ensure out && $A stream ensure events --dedup optional && "
                "$A pub events 1 --key account.7 --id first",
                OK);
    stage_fill(client, 1, 1);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_SHARED);
    struct rg_record input = stage_next(consumer, 1);
    EXPECT_OK(commit_events(consumer, &input, 1, "first"));
    expect_history(client, 0, "fee 1 1 ");
}

TEST_WITHIN(an_append_that_waits_outlasts_its_worker_and_logd_and_happens_once, 120)
{
    static const enum rg_group_mode modes[] = {RG_MODE_SHARED, RG_MODE_KEYED, RG_MODE_EXCLUSIVE};
    for (unsigned round = 0; round < 3; round++) {
        struct node *node CLOSED_BY(node_down) = NODE_UP();
        struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
        struct rg_client *hasty CLOSED_BY(rg_close) = stage_client(node_address(node), 1000);
        node_expect(node, "$A stream ensure out", OK);
        stage_ensure_narrow(client, "events");
        EXPECT_OK(rg_publish_batch(client, "events", &(struct rg_message){.id = {"last", 4}}, 1,
                                   NULL, NULL));
        stage_fill(client, 1, 1);
        struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
            stage_join(hasty, "stage", modes[round]);
        struct rg_record input = stage_next(consumer, 1);
        EXPECT(commit_events(consumer, &input, 0, "first"), RG_ERR_TIMEOUT);
        rg_consumer_close(&consumer);
        node_restart_logd(node, round == 1);

        consumer = stage_join(hasty, "stage", modes[round]);
        input = stage_next(consumer, 1);
        ck_assert_int_ne(stage_copy(consumer, &input, "out"), RG_OK);
        rg_consumer_close(&consumer);
        ck_assert_int_ne(rg_group_seek(hasty, "in", "stage", (struct rg_start){RG_START_FIRST, 0},
                                       RG_GAP_ERROR, NULL),
                         RG_OK);
        ck_assert_uint_eq(lag_of(client), 1);

        stage_widen(client, "events");
        ck_assert(WAIT_FOR(lag_of(client) == 0 && stage_records(client, "out") == 1, STAGE_WAIT_S));
        expect_history(client, 0, "fee 1 ");
    }
}

/* --- workers that compete for one key --- */

struct teller {
    pthread_t thread;
    const char *address;
    atomic_bool *is_over;
};

static void *teller_run(void *ud)
{
    struct teller *self = ud;
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(self->address, 0);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    EXPECT_OK(rg_consume_with(client, "in", "stage",
                              &(struct rg_consume_options){.prefetch_messages = 1}, NULL,
                              RG_CONSUME_TRANSACTIONAL, &consumer));
    while (!*self->is_over) {
        struct rg_record input;
        struct rg_record *newest CLOSED_BY(rg_record_free) = NULL;
        if (rg_consumer_next(consumer, 100, &input) != RG_OK) {
            continue;
        }
        /* After an error, 0 is a wrong condition, and the input comes again. */
        (void) rg_get(client, "events", ACCOUNT, &newest);
        (void) commit_events(consumer, &input, newest != NULL ? newest->offset : 0, "");
    }
    return NULL;
}

TEST_WITHIN(workers_that_compete_for_a_key_append_each_input_once_while_leaders_are_killed, 240)
{
    enum { INPUTS = 300 };
    struct cluster cluster CLOSED_BY(cluster_close);
    atomic_bool is_over = false;
    struct teller tellers[3];
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A stream ensure events && $A stream ensure out"),
                     0);
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster.addresses[0], 0);
    stage_fill(client, 1, INPUTS);
    for (int i = 0; i < 3; i++) {
        tellers[i] = (struct teller){.address = cluster.addresses[i], .is_over = &is_over};
        ck_assert_int_eq(pthread_create(&tellers[i].thread, NULL, teller_run, &tellers[i]), 0);
    }
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(lag_of(client) < INPUTS - (uint64_t) i * INPUTS / 4, STAGE_WAIT_S));
        cluster_kill(&cluster, i, "logd-0");
    }
    ck_assert(WAIT_FOR(lag_of(client) == 0, 2 * STAGE_WAIT_S));
    is_over = true;
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(pthread_join(tellers[i].thread, NULL), 0);
    }
    ck_assert(WAIT_FOR(stage_records(client, "out") >= INPUTS, STAGE_WAIT_S));
    stage_expect(client, "out", INPUTS, 1, false);
    ck_assert_uint_eq(stage_records(client, "events"), 2 * (uint64_t) INPUTS);
}
