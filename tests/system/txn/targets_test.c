/* Targets that cannot take the outputs of a committed transaction, on one node. */
#include "tests/system/lib/ctl.h"
#include "tests/system/txn/stage.h"

#include <stdio.h>
#include <string.h>

/* The stream "out" has the output for message 1. That for message 2 waits. */
struct stuck {
    struct node *node;
    struct rg_client *client;
    struct rg_client *worker; /* rg_flush would wait for its commit */
    struct rg_consumer *consumer;
    struct rg_watch *watch;
    struct process said;
};

static bool info_has(struct stuck *self, const char *text)
{
    return NODE_CTL(self->node, &self->said, "stream", "info", "in") == 0 &&
           process_said(&self->said, text);
}

#define WAIT_FOR_INFO(self, text)                                                                  \
    ck_assert_msg(WAIT_FOR(info_has(self, text), STAGE_WAIT_S), "%s", buf_text(&(self)->said.out))

static _Atomic int second_result = 1;

static void on_result(void *ud, int result)
{
    (void) ud;
    second_result = result;
}

static void stuck_begin(struct stuck *self)
{
    *self = (struct stuck){.node = NODE_UP("logd journal.file_size=16M")};
    self->client = node_client(self->node);
    stage_ensure_narrow(self->client, "out");
    stage_fill(self->client, 1, 2);
    EXPECT_OK(rg_watch_open(self->client, "in", NULL, &self->watch));
    self->worker = node_client(self->node);
    self->consumer = stage_join(self->worker, "stage", RG_MODE_SHARED);
    struct rg_record record = stage_next(self->consumer, 1);
    EXPECT_OK(stage_copy(self->consumer, &record, "out"));
    record = stage_next(self->consumer, 2);
    struct rg_message message = {.payload = record.payload, .id = record.payload};
    struct rg_txn txn = {&record.offset, 1, &(struct rg_output){"out", &message, 1}, 1};
    EXPECT_OK(rg_commit_async(self->consumer, &txn, on_result, NULL));
    WAIT_FOR_INFO(self, "DEDUP_FULL");
}

static void stuck_end(struct stuck *self)
{
    rg_watch_close(&self->watch);
    rg_consumer_close(&self->consumer);
    rg_close(&self->client);
    rg_close(&self->worker);
    process_release(&self->said);
    node_down(&self->node);
}

/* Wait for an OUTPUT_ERROR about message 2 that has this text. */
static void expect_event(struct stuck *self, const char *text)
{
    struct rg_watch_event event;
    do {
        EXPECT_OK(rg_watch_next(self->watch, STAGE_WAIT_MS, &event));
    } while (event.type != RG_WATCH_OUTPUT_ERROR || strstr(event.detail, text) == NULL);
    ck_assert_str_eq(event.group, "stage");
    ck_assert(event.first == 2 && event.last == 2 && event.count == 1);
}

TEST_WITH(stuck, outputs_wait_for_a_target_that_is_full_fenced_or_deleted)
{
    struct rg_client *client = stuck->client;
    expect_event(stuck, "out: the target's table of message IDs is full");
    ck_assert_int_eq(second_result, 1);
    EXPECT_OK(rg_stream_ensure(client, "out", &(struct rg_stream_spec){2, .fence = "blue"}, NULL));
    WAIT_FOR_INFO(stuck, "the target has a fence");
    EXPECT_OK(rg_stream_delete(client, "out"));
    WAIT_FOR_INFO(stuck, "the target is deleted");
    ck_assert(json_has_text(buf_text(&stuck->said.out), "target", "out"));

    /* Nothing of this removes the outputs. */
    EXPECT_OK(rg_stream_purge(client, "in", &(struct rg_purge){0}, NULL));
    EXPECT_OK(rg_group_delete(client, "in", "stage"));
    node_stop_all(stuck->node);
    node_start_all(stuck->node);
    WAIT_FOR_INFO(stuck, "the target is deleted");
    node_restart_logd(stuck->node, true);
    ck_assert_int_eq(second_result, RG_ERR_TIMEOUT);

    EXPECT_OK(rg_stream_undelete(client, "out", NULL));
    stage_widen(client, "out");
    ck_assert(WAIT_FOR(!info_has(stuck, "outbox") && stuck->said.exit == 0, STAGE_WAIT_S));
    stage_expect(client, "out", 2, 1, true);
    node_stop_all(stuck->node);
    ck_assert_int_eq(
        node_shell(stuck->node, &stuck->said,
                   "$A fsck $D && for f in $D/data/logd/journal/0*.jnl; do $A inspect $f; done | "
                   "grep -w -o -e txn -e forwarded | sort -u | wc -l | grep -x 2"),
        0);
    node_start_all(stuck->node);
}

TEST_WITH(stuck, a_deleted_source_goes_on_forwarding)
{
    EXPECT_OK(rg_stream_delete(stuck->client, "in"));
    stage_widen(stuck->client, "out");
    ck_assert(WAIT_FOR(second_result != 1, STAGE_WAIT_S));
    ck_assert(WAIT_FOR(stage_records(stuck->client, "out") == 2, STAGE_WAIT_S));
    stage_expect(stuck->client, "out", 2, 1, true);
}

TEST_WITH(stuck, a_deleted_source_gives_way_at_a_quota_only_after_its_outputs_have_left)
{
    struct node *node = stuck->node;
    ck_assert_int_eq(NODE_CTL(node, &stuck->said, "quota", "set", "default", "--streams", "2"), 0);
    EXPECT_OK(rg_group_delete(stuck->client, "in", "stage"));
    EXPECT_OK(rg_stream_delete(stuck->client, "in"));
    ck_assert_int_ne(NODE_CTL(node, &stuck->said, "stream", "ensure", "new"), 0);
    stage_widen(stuck->client, "out");
    ck_assert(WAIT_FOR(NODE_CTL(node, &stuck->said, "stream", "ensure", "new") == 0, STAGE_WAIT_S));
    stage_expect(stuck->client, "out", 2, 1, true);
    ck_assert_int_eq(rg_stream_undelete(stuck->client, "in", NULL), RG_ERR_NOT_FOUND);
}

TEST_WITH(stuck, outputs_for_a_target_that_is_removed_are_dropped_and_not_confirmed)
{
    struct rg_stream_info old;
    EXPECT_OK(rg_stream_describe(stuck->client, "out", &old));
    EXPECT_OK(rg_stream_delete(stuck->client, "out"));
    EXPECT_OK(rg_stream_ensure(stuck->client, "out", NULL, NULL));
    stage_fill(stuck->client, 1, 1);
    struct rg_record record = stage_next(stuck->consumer, 3);
    EXPECT_OK(stage_copy(stuck->consumer, &record, "out"));

    EXPECT_OK(rg_stream_delete_now(stuck->client, "out", old.stream_id));
    expect_event(stuck, "dropped");
    ck_assert(WAIT_FOR(second_result != 1, STAGE_WAIT_S));
    ck_assert_int_eq(second_result, RG_ERR_TIMEOUT);
    ck_assert(WAIT_FOR(info_has(stuck, "outputs_dropped") &&
                           json_number(buf_text(&stuck->said.out), NULL, "outputs_dropped") == 1,
                       STAGE_WAIT_S));
    stage_expect(stuck->client, "out", 1, 1, true);
}

TEST_WITH(stuck, a_stuck_target_stops_only_its_own_group_and_a_deleted_one_stops_none)
{
    static char large[1000 * 1000];
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(node_address(stuck->node), 50);
    struct rg_consumer *eager = stage_join(stuck->client, "eager", RG_MODE_SHARED);
    struct rg_consumer *free CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_group_info info CLOSED_BY(rg_group_info_free) = {0};
    const struct rg_message message = {.payload = {large, sizeof(large)}};
    const struct rg_message messages[] = {message, message, message};
    rg_consumer_close(&eager);
    EXPECT_OK(rg_stream_ensure(stuck->client, "fine", NULL, NULL));
    stage_fill(stuck->client, 3, 3);
    while (rg_consume_with(client, "in", "eager", NULL, NULL, RG_CONSUME_TRANSACTIONAL, &eager)) {
    }
    for (uint64_t offset = 1; offset <= 3; offset++) {
        struct rg_txn txn = {&offset, 1, &(struct rg_output){"out", messages, 3}, 1};
        (void) stage_next(eager, offset);
        EXPECT(rg_commit(eager, &txn), RG_ERR_TIMEOUT);
    }
    ck_assert(WAIT_FOR(info_has(stuck, "outbox") &&
                           json_number(buf_text(&stuck->said.out), "outbox", "records") == 10,
                       STAGE_WAIT_S));
    stage_fill(stuck->client, 4, 4);
    free = stage_join(stuck->client, "free", RG_MODE_SHARED);
    stage_finish(stuck->client, free, "free", "fine", 4);
    EXPECT_OK(rg_group_info(stuck->client, "in", "eager", &info));
    ck_assert(info.lag == 1 && info.in_flight == 0);

    EXPECT_OK(rg_stream_delete(stuck->client, "out"));
    (void) stage_next(eager, 4);
    rg_consumer_close(&eager);
    EXPECT_OK(rg_stream_undelete(stuck->client, "out", NULL));
    stage_widen(stuck->client, "out");
    ck_assert(WAIT_FOR(stage_records(stuck->client, "out") == 11, STAGE_WAIT_S));
}

static bool health_names_outputs(struct stuck *self)
{
    (void) NODE_CTL(self->node, &self->said, "cluster", "status"); /* it may be degraded */
    return process_said(&self->said, "over 48 MiB of outputs wait in stream");
}

TEST_WITHIN(health_and_ship_say_when_outputs_are_too_many_for_the_object_store, 180)
{
    enum { FIRST = 3, COUNT = 52 };
    static char large[1000000];
    struct stuck stuck CLOSED_BY(stuck_end);
    stuck_begin(&stuck);
    node_run(stuck.node, NODE_TIERD);
    ck_assert_int_eq(
        node_shell(stuck.node, &stuck.said, "mkdir $D/store && $A store set dir:$D/store"), 0);
    ck_assert(!health_names_outputs(&stuck));
    stage_fill(stuck.client, FIRST, FIRST + COUNT);
    for (uint64_t offset = FIRST; offset < FIRST + COUNT; offset++) {
        (void) stage_next(stuck.consumer, offset); /* many outputs hold further messages back */
    }
    for (uint64_t offset = FIRST; offset < FIRST + COUNT; offset++) {
        struct rg_message message = {.payload = {large, sizeof(large)}};
        struct rg_txn txn = {&offset, 1, &(struct rg_output){"out", &message, 1}, 1};
        EXPECT_OK(rg_commit_async(stuck.consumer, &txn, on_result, NULL));
    }
    ck_assert(WAIT_FOR(health_names_outputs(&stuck), STAGE_WAIT_S));
    ck_assert_int_ne(NODE_CTL(stuck.node, &stuck.said, "store", "ship", "--wait"), 0);
    ck_assert(process_complained(&stuck.said, "cannot upload the outputs of"));
    ck_assert_int_eq(
        NODE_CTL(stuck.node, &stuck.said, "stream", "delete", "out", "--now", "--yes", "out"), 0);
    ck_assert(WAIT_FOR(!health_names_outputs(&stuck), STAGE_WAIT_S));
    ck_assert_int_eq(NODE_CTL(stuck.node, &stuck.said, "store", "ship", "--wait"), 0);
}
