/* The work queue over HTTP. Each request has a connection of its own. */
/* @rooms frontd/http/api */
#include "tests/lib/test.h"
#include "tests/system/http/caller.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"

#include <signal.h>
#include <stdio.h>

#define JOBS "streams/jobs/groups/work/"
#define NONE "\"messages\": []"

enum { LONG = 30 };

/* A node whose stream `jobs` has the records 1, 2 and 3. */
struct queue {
    struct node *node;
    struct caller worker;
    char receipts[3][512];
};

static void queue_begin(struct queue *self)
{
    self->node = NODE_UP();
    self->worker = caller_of(self->node, NODE_FRONTD);
    node_expect(self->node, "$A stream ensure jobs && seq 3 | $A pub jobs", OK);
}

static void queue_end(struct queue *self)
{
    caller_release(&self->worker);
    node_down(&self->node);
}

/* Fetch, and keep the first `count` receipts. */
static void take(struct queue *self, const char *path, unsigned count, const char *text)
{
    EXPECT(&self->worker, path, "", 200, text);
    for (unsigned i = 0; i < count; i++) {
        caller_text(&self->worker, "receipt", i, self->receipts[i]);
    }
}

static uint64_t group_number(const struct node *node, const char *name)
{
    struct process said CLOSED_BY(process_release) = {0};
    (void) NODE_CTL(node, &said, "group", "info", "jobs", "work");
    return json_number(buf_text(&said.out), NULL, name);
}

static bool group_shows(const struct node *node, const char *text)
{
    struct process said CLOSED_BY(process_release) = {0};
    return NODE_CTL(node, &said, "group", "info", "jobs", "work") == OK &&
           process_said(&said, text);
}

TEST_WITH(queue, an_acknowledgement_over_http_outlives_frontd_and_logd)
{
    char body[2048];
    take(queue, JOBS "fetch?limit=10", 3, "\"lease_ms\": 30000");
    EXPECT(&queue->worker, JOBS "fetch", "", 200, NONE);
    node_restart(queue->node, NODE_FRONTD);
    (void) snprintf(body, sizeof(body), "\xef\xbb\xbf{\"receipts\": [\"%s\",\r\n\"%s\"]}\r\n",
                    queue->receipts[0], queue->receipts[2]);
    EXPECT(&queue->worker, JOBS "ack", body, 200, "\"done\":2,\"already\":0");
    node_restart(queue->node, NODE_LOGD);
    EXPECT(&queue->worker, JOBS "ack", body, 200, "\"done\":0,\"already\":2");
    EXPECT(&queue->worker, JOBS "fetch", "", 200, NONE);
    EXPECT(&queue->worker, JOBS "nack", queue->receipts[1], 200, "\"done\":1");
    node_restart(queue->node, NODE_LOGD);
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[1], 409, "STALE_DELIVERY");
    take(queue, JOBS "fetch?limit=10&wait=20s", 1, "\"payload\": \"2\"");
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[0], 200, "\"done\":1");
    ck_assert_uint_eq(group_number(queue->node, "floor"), 3);
}

TEST_WITH(queue, a_message_comes_again_after_its_lease_and_its_old_receipt_is_stale)
{
    char old[512];
    char body[2048];
    take(queue, JOBS "fetch?limit=3&lease=1h", 3, "\"attempt\": 1");
    memcpy(old, queue->receipts[1], sizeof(old));
    EXPECT(&queue->worker, JOBS "extend?lease=1ms", old, 200, "\"lease_ms\":1");
    EXPECT(&queue->worker, JOBS "fetch?limit=3&wait=20s", "", 200, "\"attempt\": 2");
    ck_assert_uint_eq(json_number(buf_text(&queue->worker.said.out), NULL, "offset"), 2);
    caller_text(&queue->worker, "receipt", 0, queue->receipts[1]);
    EXPECT(&queue->worker, JOBS "extend", old, 409, old);
    EXPECT(&queue->worker, JOBS "nack", old, 409, old);
    (void) snprintf(body, sizeof(body), "%s\r\n\r\n%s\r\n", queue->receipts[0], old);
    EXPECT(&queue->worker, JOBS "ack", body, 409, "\"done\":1");
    ck_assert_uint_eq(group_number(queue->node, "floor"), 1);
    ck_assert_uint_eq(group_number(queue->node, "in_flight"), 2);
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[1], 200, "\"done\":1");
}

TEST_WITH(queue, a_receipt_does_nothing_after_a_seek_or_in_another_group_or_stream)
{
    take(queue, JOBS "fetch", 1, "\"offset\": 1");
    EXPECT(&queue->worker, "streams/jobs/groups/other/fetch", "", 200, "\"offset\": 1");
    EXPECT(&queue->worker, "streams/jobs/groups/other/ack", queue->receipts[0], 409, "STALE");
    node_expect(queue->node, "$A group seek jobs work --to 1 --yes work", OK);
    EXPECT(&queue->worker, JOBS "fetch", "", 200, "\"offset\": 1");
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[0], 409, "STALE");
    node_expect(queue->node, "$A stream delete jobs --yes jobs", OK);
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[0], 410, "STREAM_DELETED");
    node_expect(queue->node,
                "$A stream ensure jobs && seq 3 | $A pub jobs && $A consume jobs -g work -n 1", OK);
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[0], 409, "STALE");
}

TEST_WITH(queue, messages_that_fail_over_http_wait_and_become_dead_letters)
{
    struct process said CLOSED_BY(process_release) = {0};
    const struct node *node = queue->node;
    take(queue, JOBS "fetch?limit=3", 3, "\"offset\": 3");
    EXPECT(&queue->worker, JOBS "nack?reject", queue->receipts[0], 422, "dead-letter stream");
    node_expect(node, "$A group set jobs work --dlq dead --dlq-max-failed 2", OK);
    ck_assert(WAIT_FOR(
        caller_ask(&queue->worker, JOBS "nack?reject&reason=no+stock", queue->receipts[0]) == 200,
        LONG));
    EXPECT(&queue->worker, JOBS "nack?delay=1h", queue->receipts[1], 200, "\"done\":1");
    EXPECT(&queue->worker, JOBS "nack?delay=0", queue->receipts[2], 200, "\"done\":1");
    take(queue, JOBS "fetch?limit=3&lease=1ms&wait=20s", 1, "\"offset\": 3");
    ck_assert(WAIT_FOR(
        SHELL("$A -o json read dead") == OK && process_said(&said, "the lease is over"), LONG));
    ck_assert(process_said(&said, "no stock"));
    ck_assert_uint_eq(group_number(node, "delayed"), 1);
    ck_assert(!group_shows(node, "\"http\""));
}

TEST_WITH(queue, a_fetch_waits_for_a_message_and_one_that_was_given_up_takes_none)
{
    struct caller other CLOSED_BY(caller_release) = caller_of(queue->node, NODE_FRONTD);
    node_expect(queue->node, "$A consume jobs -g work -n 3", OK);
    caller_start(&other, JOBS "fetch?wait=5m&consumer=gone", "");
    ck_assert(WAIT_FOR(group_shows(queue->node, "gone"), LONG));
    caller_release(&other);
    ck_assert(WAIT_FOR(!group_shows(queue->node, "gone"), LONG));
    caller_start(&other, JOBS "fetch?wait=5m&consumer=patient", "");
    ck_assert(WAIT_FOR(group_shows(queue->node, "patient"), LONG));
    node_expect(queue->node, "printf 'a\"\\tb' | $A pub jobs --key k", OK);
    ck_assert_int_eq(caller_finish(&other), 200);
    caller_await(&other, "\"attempt\": 1, \"key\": \"k\", \"payload\": \"a\\\"\\u0009b\"");

    caller_start(&other, JOBS "fetch?wait=5m&consumer=deleted", "");
    ck_assert(WAIT_FOR(group_shows(queue->node, "deleted"), LONG));
    node_expect(queue->node, "$A group delete jobs work --yes work", OK);
    ck_assert_int_eq(caller_finish(&other), 404);

    node_expect(queue->node, "$A group ensure jobs work && $A group pause jobs work", OK);
    EXPECT(&queue->worker, JOBS "fetch", "", 200, NONE ", \"lease_ms\": 0, \"paused\": true");
    caller_start(&other, JOBS "fetch?wait=5m&consumer=drained", "");
    ck_assert(WAIT_FOR(group_shows(queue->node, "drained"), LONG));
    node_signal(queue->node, NODE_FRONTD, SIGTERM);
    ck_assert_int_eq(caller_finish(&other), 200);
    ck_assert(node_wait_end(queue->node, NODE_FRONTD, LONG, &(int){0}));
    node_run(queue->node, NODE_FRONTD);
}

TEST_WITH(queue, an_exclusive_group_serves_one_fetch_at_a_time_in_order)
{
    node_expect(queue->node, "$A group ensure jobs work --group-mode exclusive --ack-wait 10m", OK);
    take(queue, JOBS "fetch?limit=2&lease=1h", 2, "\"lease_ms\": 600000");
    ck_assert(process_said(&queue->worker.said, "\"epoch\": 1"));
    EXPECT(&queue->worker, JOBS "fetch", "", 200, NONE);
    EXPECT(&queue->worker, JOBS "nack?delay=0", queue->receipts[0], 200, "\"done\":1");
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[1], 409, "STALE");
    take(queue, JOBS "fetch?limit=3&wait=20s", 3, "\"attempt\": 2, \"epoch\": 2");
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[2], 200, "\"done\":1");
    ck_assert_uint_eq(group_number(queue->node, "floor"), 3);
}

TEST_WITH(queue, a_receipt_gives_no_right_and_stays_in_its_namespace)
{
    struct caller other CLOSED_BY(caller_release) = caller_of(queue->node, NODE_FRONTD);
    take(queue, JOBS "fetch", 1, "\"offset\": 1");
    caller_become(&other, queue->node, "reader --role read");
    EXPECT(&other, JOBS "fetch", "", 403, "DENIED");
    EXPECT(&other, JOBS "ack", queue->receipts[0], 403, "DENIED");
    caller_become(&other, queue->node, "narrow --rule 'allow consume stream:jobs@mine'");
    EXPECT(&other, JOBS "nack", queue->receipts[0], 403, "DENIED");
    EXPECT(&other, "streams/jobs/groups/mine/fetch", "", 200, "\"offset\": 1");
    caller_become(&other, queue->node, "guest --role consume --namespace games");
    node_expect(queue->node,
                "$A --namespace games stream ensure jobs && echo x | $A --namespace games pub jobs "
                "&& $A quota set games --groups 1",
                OK);
    EXPECT(&other, JOBS "fetch", "", 200, "\"payload\": \"x\"");
    EXPECT(&other, JOBS "ack", queue->receipts[0], 409, "STALE");
    EXPECT(&other, "streams/jobs/groups/second/fetch", "", 403, "QUOTA");
    EXPECT(&queue->worker, JOBS "ack", queue->receipts[0], 200, "\"done\":1");
}

TEST_WITH(queue, wrong_requests_of_the_work_queue_are_refused)
{
    struct buf many CLOSED_BY(buf_release) = {0};
    struct caller *worker = &queue->worker;
    take(queue, JOBS "fetch", 1, "\"offset\": 1");
    EXPECT(worker, JOBS "fetch?limit=1001", "", 400, "limit");
    EXPECT(worker, JOBS "fetch?lease=0", "", 400, "lease");
    EXPECT(worker, JOBS "fetch", "{\"limit\": 5}", 400, "in the URL");
    EXPECT(worker, "streams/none/groups/work/fetch", "", 404, "NOT_FOUND");
    EXPECT(worker, "streams/jobs/groups/none/ack", queue->receipts[0], 404, "no such group");
    EXPECT(worker, JOBS "ack", "", 400, "no receipt");
    EXPECT(worker, JOBS "ack", "1", 400, "no receipt");
    EXPECT(worker, JOBS "nack", "{\"receipts\": [], \"delay\": 5}", 400, "in the URL");
    EXPECT(worker, JOBS "nack?delay=8d", queue->receipts[0], 400, "delay");
    EXPECT(worker, JOBS "ack", "{\"receipts\": []}", 200, "\"done\":0");
    for (unsigned i = 0; i < 1000; i++) {
        buf_printf(&many, "%s\n", queue->receipts[0]);
    }
    EXPECT(worker, JOBS "extend", buf_text(&many), 200, "\"done\":1000");
    buf_append_text(&many, queue->receipts[0]);
    EXPECT(worker, JOBS "ack", buf_text(&many), 400, "1,000");
    ck_assert_uint_eq(group_number(queue->node, "floor"), 0);
}

TEST_WITHIN(a_receipt_works_on_every_node_also_after_the_leader_is_lost, 90)
{
    struct cluster cluster;
    struct caller callers[3] = {0};
    char receipts[3][512];
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(
        cluster_shell(&cluster, 0, "$A stream ensure jobs --replicas 3 && seq 3 | $A pub jobs"),
        OK);
    (void) cluster_shell(&cluster, 0, "$A stream info jobs | awk '$2 == \"leader\" {print $1}'");
    int leader = buf_text(&cluster.said.out)[0] - '1';
    ck_assert(leader >= 0 && leader < 3);
    int near = (leader + 1) % 3;
    int far = (leader + 2) % 3;
    for (int i = 0; i < 3; i++) {
        cluster_plain_address(&cluster, i, callers[i].address);
    }
    EXPECT(&callers[near], JOBS "fetch?limit=3&lease=1h&wait=20s", "", 200, "\"offset\": 3");
    for (unsigned i = 0; i < 3; i++) {
        caller_text(&callers[near], "receipt", i, receipts[i]);
    }
    EXPECT(&callers[far], JOBS "ack", receipts[0], 200, "\"done\":1");
    cluster_kill(&cluster, near, "frontd-0");
    EXPECT(&callers[leader], JOBS "ack", receipts[2], 200, "\"done\":1");
    cluster_crash(&cluster, leader);

    ck_assert(WAIT_FOR(caller_ask(&callers[far], JOBS "fetch?limit=3", "") == 200, LONG));
    caller_await(&callers[far], NONE);
    EXPECT(&callers[near], JOBS "ack", receipts[1], 200, "\"done\":1");
    EXPECT(&callers[near], JOBS "ack", receipts[0], 200, "\"already\":1");
    for (int i = 0; i < 3; i++) {
        caller_release(&callers[i]);
    }
    cluster_close(&cluster);
}
