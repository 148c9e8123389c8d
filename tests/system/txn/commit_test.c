/* Transactions on one node: what is stored, and what happens after a refusal. */
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"
#include "tests/system/txn/stage.h"

#include <string.h>

#include "common/base/err.h"
#include "common/wire/scan.h"

struct bench {
    struct node *node;
    struct rg_client *client;
    struct rg_consumer *consumer;
};

static void bench_begin(struct bench *self)
{
    *self = (struct bench){.node = NODE_UP()};
    self->client = node_client(self->node);
    EXPECT_OK(rg_stream_ensure(self->client, "out", NULL, NULL));
}

static void bench_end(struct bench *self)
{
    rg_consumer_close(&self->consumer);
    rg_close(&self->client);
    node_down(&self->node);
}

TEST_WITH(bench, a_commit_acknowledges_and_publishes_to_several_streams)
{
    struct rg_client *client = bench->client;
    struct rg_group_info info CLOSED_BY(rg_group_info_free) = {0};
    const struct rg_message messages[] = {{.payload = {"1", 1}}, {.payload = {"2", 1}}};
    const struct rg_output outputs[] = {{"out", messages, 1},
                                        {"other", messages, 2},
                                        {"in", messages, 1},
                                        {"out", messages + 1, 1}};
    const uint64_t offsets[] = {3, 1, 2, 4};
    EXPECT_OK(rg_stream_ensure(client, "other", NULL, NULL));
    stage_fill(client, 1, 3);
    bench->consumer = stage_join(client, "stage", RG_MODE_SHARED);
    for (uint64_t offset = 1; offset <= 3; offset++) {
        (void) stage_next(bench->consumer, offset);
    }
    EXPECT_OK(rg_commit(bench->consumer, &(struct rg_txn){offsets, 2, outputs, 4}));
    stage_expect(client, "out", 2, 1, true);
    stage_expect(client, "other", 2, 1, true);
    (void) stage_next(bench->consumer, 4); /* the source may be a target */
    EXPECT(rg_commit(bench->consumer, &(struct rg_txn){offsets, 1, outputs, 1}),
           RG_ERR_STALE_DELIVERY);
    EXPECT_OK(rg_commit(bench->consumer, &(struct rg_txn){offsets + 2, 2, NULL, 0}));

    node_restart_logd(bench->node, true);
    EXPECT_OK(rg_group_info(client, "in", "stage", &info));
    ck_assert_uint_eq(info.floor, 4);
    stage_expect(client, "out", 2, 1, true);
}

TEST_WITH(bench, groups_of_each_mode_publish_each_output_once_although_daemons_are_killed)
{
    static const struct {
        const char *name; /* of the group and its target */
        enum rg_group_mode mode;
        const char *filter;
    } cases[] = {
        {"shared", RG_MODE_SHARED, NULL},
        {"strict", RG_MODE_EXCLUSIVE, NULL},
        {"relaxed", RG_MODE_EXCLUSIVE_RELAXED, NULL},
        {"keyed", RG_MODE_KEYED, NULL},
        {"shared.odd", RG_MODE_SHARED, "odd.*"},
        {"strict.odd", RG_MODE_EXCLUSIVE, "odd.*"},
        {"keyed.odd", RG_MODE_KEYED, "odd.*"},
    };
    enum { COUNT = sizeof(cases) / sizeof(cases[0]), RECORDS = 6000 };
    struct rg_consumer *consumers[COUNT] = {0};
    stage_fill(bench->client, 1, RECORDS);
    for (size_t i = 0; i < COUNT; i++) {
        struct rg_consume_options options = {.mode = cases[i].mode, .prefetch_messages = 200};
        EXPECT_OK(rg_stream_ensure(bench->client, cases[i].name, NULL, NULL));
        EXPECT_OK(rg_consume_with(bench->client, "in", cases[i].name, &options, cases[i].filter,
                                  RG_CONSUME_TRANSACTIONAL, &consumers[i]));
    }
    for (unsigned round = 0; round < 3; round++) {
        for (size_t i = 0; i < COUNT; i++) {
            stage_run(consumers[i], cases[i].name, 700);
        }
        if (round == 2) {
            node_restart(bench->node, NODE_FRONTD);
        } else {
            node_restart_logd(bench->node, round == 1);
        }
    }
    for (size_t i = 0; i < COUNT; i++) {
        unsigned step = cases[i].filter != NULL ? 2 : 1;
        stage_finish(bench->client, consumers[i], cases[i].name, cases[i].name, RECORDS / step);
        stage_expect(bench->client, cases[i].name, RECORDS, step,
                     cases[i].mode == RG_MODE_EXCLUSIVE);
        rg_consumer_close(&consumers[i]);
    }
}

static void join_without_backoff(struct bench *bench, enum rg_group_mode mode, unsigned records)
{
    const uint64_t backoff_ms = 1;
    struct rg_group_spec spec = {.group_mode = mode, .backoff_ms = &backoff_ms, .backoff_count = 1};
    stage_fill(bench->client, 1, records);
    EXPECT_OK(rg_group_ensure(bench->client, "in", "stage", &spec, NULL));
    bench->consumer = stage_join(bench->client, "stage", mode);
}

TEST_WITH(bench, a_refused_commit_stores_nothing_and_counts_as_a_failure_of_its_message)
{
    static const struct {
        const char *target;
        struct rg_stream_spec spec;
        int error;
        const char *text;
    } cases[] = {
        {"small", {.record_max_bytes = 8}, RG_ERR_TOO_LARGE, "'small', message 1: "},
        {"fenced", {.fence = "blue"}, RG_ERR_FENCED, "'fenced': a stream with a fence"},
        {"ids", {.dedup = RG_DEDUP_REQUIRED}, RG_ERR_BAD_REQUEST, "1: the stream requires"},
        {"unknown", {0}, RG_ERR_ENSURE_FIRST, "'unknown': "},
        {"no name", {0}, RG_ERR_BAD_REQUEST, "stream"},
    };
    const struct rg_message messages[] = {{.payload = {"1", 1}, .id = {"1", 1}},
                                          {.payload = {"rather long", 11}}};
    join_without_backoff(bench, RG_MODE_SHARED, 1);
    for (uint32_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct rg_output outputs[] = {{"out", messages, 1}, {cases[i].target, messages, 2}};
        if (i < 3) {
            EXPECT_OK(rg_stream_ensure(bench->client, cases[i].target, &cases[i].spec, NULL));
        }
        struct rg_record record = stage_next(bench->consumer, 1);
        ck_assert_uint_eq(record.failed, i);
        EXPECT(rg_commit(bench->consumer, &(struct rg_txn){&record.offset, 1, outputs, 2}),
               cases[i].error);
        ck_assert_msg(strstr(rg_last_error(NULL), cases[i].text), "%s", rg_last_error(NULL));
    }
    struct rg_record record = stage_next(bench->consumer, 1);
    EXPECT_OK(stage_copy(bench->consumer, &record, "out"));
    stage_expect(bench->client, "out", 1, 1, true);
}

struct joining {
    _Atomic int results[4];
    _Atomic unsigned failed[4];
};

/* Calls within one callback go into one frame. */
static int commit_second_wrongly(void *ud, struct rg_consumer *consumer,
                                 const struct rg_record *record)
{
    struct joining *self = ud;
    bool is_wrong = record->offset == 2 && record->failed == 0;
    self->failed[record->offset] = record->failed;
    return stage_copy_async(consumer, record, is_wrong ? "unknown" : "out",
                            &self->results[record->offset]);
}

TEST_WITH(bench, of_joined_commits_only_the_one_at_fault_counts_and_strict_order_is_kept)
{
    struct joining joining = {0};
    struct rg_consume_options options = {.on_message = commit_second_wrongly, .ud = &joining};
    join_without_backoff(bench, RG_MODE_EXCLUSIVE, 3);
    rg_consumer_close(&bench->consumer);
    EXPECT_OK(rg_consume_with(bench->client, "in", "stage", &options, NULL,
                              RG_CONSUME_TRANSACTIONAL, &bench->consumer));
    ck_assert(WAIT_FOR(stage_records(bench->client, "out") == 3, STAGE_WAIT_S));
    EXPECT(rg_flush(bench->client, STAGE_WAIT_MS), RG_ERR_ENSURE_FIRST);
    rg_consumer_close(&bench->consumer);
    stage_expect(bench->client, "out", 3, 1, true);
    for (unsigned offset = 1; offset <= 3; offset++) {
        ck_assert_uint_eq(joining.failed[offset], offset == 2);
        ck_assert_int_eq(joining.results[offset], RG_OK);
    }
}

TEST_WITH(bench, in_strict_order_a_commit_skips_nothing_and_an_ack_covers_nothing_else)
{
    join_without_backoff(bench, RG_MODE_EXCLUSIVE, 3);
    (void) stage_next(bench->consumer, 1);
    struct rg_record record = stage_next(bench->consumer, 2);
    EXPECT(stage_copy(bench->consumer, &record, "out"), RG_ERR_STALE_DELIVERY);
    ck_assert_uint_eq(stage_next(bench->consumer, 2).failed, 0);
    EXPECT_OK(rg_ack_sync(bench->consumer, 2, 2));
    record = (struct rg_record){.offset = 1, .payload = {"1", 1}};
    EXPECT_OK(stage_copy(bench->consumer, &record, "out"));
    stage_expect(bench->client, "out", 1, 1, true);
}

TEST_WITH(bench, a_message_that_was_taken_back_cannot_be_committed)
{
    struct rg_consumer *other CLOSED_BY(rg_consumer_close) = NULL;
    join_without_backoff(bench, RG_MODE_SHARED, 1);
    struct rg_record old = stage_next(bench->consumer, 1);
    other = stage_join(bench->client, "stage", RG_MODE_SHARED);
    EXPECT_OK(rg_consumer_drain(bench->consumer, STAGE_WAIT_MS));
    EXPECT_OK(rg_group_release(bench->client, "in", "stage", 1, 1, 0, NULL));
    struct rg_record record = stage_next(other, 1);
    ck_assert_int_lt(stage_copy(bench->consumer, &old, "out"), 0);
    EXPECT_OK(stage_copy(other, &record, "out"));
    stage_expect(bench->client, "out", 1, 1, true);
}

static int ignore(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    return ud != NULL || consumer == NULL || record == NULL;
}

TEST_WITH(bench, only_a_transactional_consumer_of_a_durable_group_commits)
{
    const struct rg_consume_options wrong[] = {{.ephemeral = true},
                                               {.auto_ack = true, .on_message = ignore}};
    struct raw *raw CLOSED_BY(raw_close) = raw_open(bench->node);
    struct raw_delivery delivery;
    Railgun__OffsetRange range = RAILGUN__OFFSET_RANGE__INIT;
    Railgun__Txn txn = RAILGUN__TXN__INIT;
    stage_fill(bench->client, 1, 1);
    for (size_t i = 0; i < 2; i++) {
        EXPECT(rg_consume_with(bench->client, "in", "stage", &wrong[i], NULL,
                               RG_CONSUME_TRANSACTIONAL, &bench->consumer),
               RG_ERR_BAD_REQUEST);
    }
    EXPECT_OK(rg_consume(bench->client, "in", "stage", NULL, &bench->consumer));
    struct rg_record record = stage_next(bench->consumer, 1);
    EXPECT(stage_copy(bench->consumer, &record, "out"), RG_ERR_USAGE);

    raw_consume(raw, 1, "in", "plain", 1);
    ck_assert(raw_deliver(raw, 1, STAGE_WAIT_S, &delivery));
    range.has_first = range.has_last = true;
    range.first = range.last = 1;
    txn.n_ranges = 1;
    txn.ranges = (Railgun__OffsetRange *[]){&range};
    ck_assert(raw_send(raw, 1, 77, RAILGUN__FRAME__BODY_TXN, &txn.base));
    ck_assert_int_eq(raw_error_code(raw, STAGE_WAIT_S), -ERR_BAD_REQUEST);
    ck_assert_int_eq(raw_ack(raw, 1, 1, 1, true), 0); /* it is still open, and holds the message */
}

TEST_WITH(bench, a_full_disk_refuses_outputs_without_counting_but_takes_a_commit_without_any)
{
    join_without_backoff(bench, RG_MODE_SHARED, 2);
    rg_consumer_close(&bench->consumer);
    node_set(bench->node, NODE_LOGD, "journal.disk_free=1000G");
    node_restart(bench->node, NODE_LOGD);
    ck_assert(WAIT_FOR(node_logged(bench->node, NODE_LOGD, "the disk is full"), STAGE_WAIT_S));
    bench->consumer = stage_join(bench->client, "stage", RG_MODE_SHARED);
    struct rg_record record = stage_next(bench->consumer, 1);
    EXPECT(stage_copy(bench->consumer, &record, "out"), RG_ERR_STORAGE_FULL);
    record = stage_next(bench->consumer, 2);
    EXPECT_OK(rg_commit(bench->consumer, &(struct rg_txn){&record.offset, 1, NULL, 0}));
    ck_assert_uint_eq(stage_next(bench->consumer, 1).failed, 0);
}
