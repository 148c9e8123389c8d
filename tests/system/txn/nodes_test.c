/* Transactions across nodes and namespaces, and after a restore from the object store. */
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"
#include "tests/system/txn/stage.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/wire/scan.h"

#define RUN(cluster, index, ...)                                                                   \
    ck_assert_msg(cluster_shell((cluster), (index), __VA_ARGS__) == 0, "%s %s",                    \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

/* The index of the node that leads the stream; -1: none does. */
static int find_leader(struct cluster *cluster, const char *stream)
{
    int code = cluster_shell(
        cluster, 0, "$A -o json stream info %s | grep -o '\"node\": [0-9]*, \"role\": \"le'",
        stream);
    return code == 0 ? (int) json_number(buf_text(&cluster->said.out), NULL, "node") - 1 : -1;
}

static void kill_leader(struct cluster *cluster, const char *stream)
{
    int leader = -1;
    ck_assert(WAIT_FOR((leader = find_leader(cluster, stream)) >= 0, STAGE_WAIT_S));
    cluster_kill(cluster, leader, "logd-0");
}

TEST_WITHIN(outputs_arrive_once_and_in_order_while_sources_and_targets_fail_and_move, 240)
{
    enum { RECORDS = 4000 };
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    RUN(&cluster, 0,
        "$A stream ensure out && $A stream ensure lone --replicas 1 && $A stream move lone --to 3");
    ck_assert(WAIT_FOR(find_leader(&cluster, "lone") == 2, STAGE_WAIT_S));
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster.addresses[0], 0);
    stage_fill(client, 1, RECORDS);
    struct rg_consumer *strict CLOSED_BY(rg_consumer_close) =
        stage_join(client, "strict", RG_MODE_EXCLUSIVE);
    struct rg_consumer *shared CLOSED_BY(rg_consumer_close) =
        stage_join(client, "shared", RG_MODE_SHARED);
    for (unsigned round = 0; round < 2; round++) {
        stage_run(shared, "lone", 800);
        stage_run(strict, "out", 800);
        kill_leader(&cluster, round == 0 ? "in" : "out");
    }

    /* A target that is down stops only its own outputs. */
    cluster_wait_ok(&cluster, 0);
    cluster_down(&cluster, 2);
    stage_run(shared, "lone", 800);
    RUN(&cluster, 0,
        "until $A stream info in | grep 'no node leads the target'; do sleep 0.1; done");
    stage_run(strict, "out", 800);
    ck_assert(WAIT_FOR(stage_records(client, "out") > 1600, STAGE_WAIT_S));
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    RUN(&cluster, 0, "until $A stream move lone --to 2; do sleep 0.1; done");

    stage_finish(client, shared, "shared", "lone", RECORDS);
    stage_finish(client, strict, "strict", "out", RECORDS);
    stage_expect(client, "lone", RECORDS, 1, false);
    stage_expect(client, "out", RECORDS, 1, true);
    RUN(&cluster, 0, "$A stream verify in && $A stream verify out");
}

static bool outboxes_are_empty(struct cluster *cluster, int index)
{
    return cluster_shell(cluster, index,
                         "curl -s http://$(cat $D/run/logd-0.http)/metrics | "
                         "grep -x 'railgun_outbox_bytes 0'") == 0;
}

TEST_WITHIN(outputs_that_wait_move_with_their_source_and_leave_nothing_behind, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    RUN(&cluster, 0, "$A stream ensure in --replicas 1 && $A stream move in --to 2");
    ck_assert(WAIT_FOR(find_leader(&cluster, "in") == 1, STAGE_WAIT_S));
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster.addresses[0], 0);
    stage_ensure_narrow(client, "out");
    stage_fill(client, 1, 2);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_SHARED);
    struct rg_record record = stage_next(consumer, 1);
    EXPECT_OK(stage_copy(consumer, &record, "out"));
    record = stage_next(consumer, 2);
    struct rg_message message = {.payload = record.payload, .id = record.payload};
    struct rg_txn txn = {&record.offset, 1, &(struct rg_output){"out", &message, 1}, 1};
    EXPECT_OK(rg_commit_async(consumer, &txn, NULL, NULL));
    RUN(&cluster, 0, "until $A stream info in | grep DEDUP_FULL; do sleep 0.1; done");
    RUN(&cluster, 0, "$A stream move in --to 3");
    ck_assert(WAIT_FOR(outboxes_are_empty(&cluster, 1), STAGE_WAIT_S));
    stage_widen(client, "out");
    ck_assert(WAIT_FOR(stage_records(client, "out") == 2, STAGE_WAIT_S));
    stage_expect(client, "out", 2, 1, true);
}

TEST_WITHIN(outputs_stay_in_their_namespace_and_need_its_rights_and_quota, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    char path[4096];
    char server[4200];
    node_expect(node,
                "$A stream ensure out && for s in in out secret; do $A -N shop stream ensure $s; "
                "done && seq 3 | $A -N shop pub in && $A -N shop user add till "
                "--rule 'allow consume stream:in' --rule 'allow pub stream:out' > $D/till",
                OK);
    (void) snprintf(server, sizeof(server), "file:%s", node_path(node, "till", path));
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(server, 0);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_SHARED);
    struct rg_record record = stage_next(consumer, 1);
    EXPECT_OK(stage_copy(consumer, &record, "out"));
    record = stage_next(consumer, 2);
    EXPECT(stage_copy(consumer, &record, "secret"), RG_ERR_DENIED);
    node_expect(node,
                "test \"$($A -N shop read out)\" = 1 && test -z \"$($A read out)\" && "
                "grep audit=1 $D/log/* | grep till | grep secret && $A quota set shop --bytes 1 && "
                "while $A -N shop pub secret x > /dev/null; do sleep 0.1; done",
                OK);
    record = stage_next(consumer, 3);
    EXPECT(stage_copy(consumer, &record, "out"), RG_ERR_QUOTA);
}

/* The source is uploaded after the transactions, and the target before the last ones. */
/* Upload only the stream `in`, and wait until that is done. */
static void upload_input(const struct node *node)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    struct raw_frame frame;
    char name[] = "in";
    Railgun__Describe request = RAILGUN__DESCRIBE__INIT;
    request.has_kind = true;
    request.kind = RAILGUN__KIND__KIND_STREAM;
    request.name = name;
    request.has_ship = true;
    request.ship = true;
    ck_assert(raw_send(raw, 0, 1, RAW_DESCRIBE, &request.base));
    raw_expect(raw, RAW_DESCRIBE_OK, &frame);
    for (bool is_uploading = true; is_uploading;) {
        (void) poll(NULL, 0, 10); /* a shorter pause does no harm */
        Railgun__DescribeOk *answer = raw_describe(raw, name, NULL);
        is_uploading = answer->stream->shipping;
        SCAN_FREE(&answer);
    }
}

TEST_WITHIN(a_restore_repeats_the_inputs_whose_outputs_were_not_uploaded, 240)
{
    struct cluster old CLOSED_BY(cluster_close);
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&old, 1);
    cluster_open_started(&cluster, 1);
    RUN(&old, 0,
        "mkdir $D/store && $A store set dir:$D/store && $A store key > $D/key && "
        "$A stream ensure out && $A stream ensure done");
    struct rg_client *client = stage_client(old.addresses[0], 0);
    stage_fill(client, 1, 4);
    struct rg_consumer *late = stage_join(client, "late", RG_MODE_SHARED);
    struct rg_consumer *early = stage_join(client, "early", RG_MODE_SHARED);
    stage_finish(client, early, "early", "done", 4);
    for (uint64_t offset = 1; offset <= 4; offset++) {
        struct rg_record record = stage_next(late, offset);
        EXPECT_OK(stage_copy(late, &record, "out"));
        if (offset == 2) {
            RUN(&old, 0, "$A store ship --wait");
        }
    }
    rg_consumer_close(&late);
    rg_consumer_close(&early);
    rg_close(&client);
    struct node *node CLOSED_BY(node_destroy) = cluster_node(&old, 0);
    upload_input(node);
    cluster_crash(&old, 0);

    RUN(&cluster, 0, "$A restore --from dir:%s/store --key %s/key", old.homes[0].dir,
        old.homes[0].dir);
    ck_assert(!cluster_said(&cluster, "group 'early'"));
    client = stage_client(cluster.addresses[0], 0);
    /* store.max_lag may have uploaded the rest, if the machine is very slow */
    ck_assert(cluster_said(&cluster, "group 'late' gets the messages 3 to 4 again") ||
              stage_records(client, "out") > 2);
    late = stage_join(client, "late", RG_MODE_SHARED);
    stage_finish(client, late, "late", "out", 4);
    RUN(&cluster, 0, "cmp <($A read out | sort -u) <(seq 4)");
    rg_consumer_close(&late);
    rg_close(&client);
}

/* --- outputs that wait when their source is lost --- */

/* The target has the output 1. The outputs 2 to 4 wait, and their inputs are finished. */
static void upload_waiting_outputs(struct cluster *cluster)
{
    RUN(cluster, 0,
        "mkdir $D/store && $A store set dir:$D/store && $A store key > $D/key && "
        "$A stream ensure in --retention acked && $A group ensure in stage");
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster->addresses[0], 0);
    stage_ensure_narrow(client, "out");
    RUN(cluster, 0, "seq 4 | $A pub in");
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_SHARED);
    for (uint64_t offset = 1; offset <= 4; offset++) {
        struct rg_record record = stage_next(consumer, offset);
        struct rg_message message = {.payload = record.payload, .id = record.payload};
        struct rg_txn txn = {&record.offset, 1, &(struct rg_output){"out", &message, 1}, 1};
        EXPECT_OK(rg_commit_async(consumer, &txn, NULL, NULL));
        ck_assert(WAIT_FOR(stage_records(client, "out") == 1, STAGE_WAIT_S));
    }
    RUN(cluster, 0, "until left=$($A read in) && [ -z \"$left\" ]; do sleep 0.1; done");
    RUN(cluster, 0, "$A store ship --wait");
}

TEST_WITHIN(a_restore_delivers_the_outputs_that_waited_once, 240)
{
    struct cluster old CLOSED_BY(cluster_close);
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&old, 1);
    cluster_open_started(&cluster, 1);
    upload_waiting_outputs(&old);
    cluster_crash(&old, 0);
    for (int run = 0; run < 2; run++) {
        RUN(&cluster, 0,
            "$A restore --from dir:%s/store --key %s/key && cmp <($A read out) <(seq 4)",
            old.homes[0].dir, old.homes[0].dir);
    }
}

TEST_WITHIN(a_repair_from_the_store_keeps_the_outputs_that_waited, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&cluster, 1);
    upload_waiting_outputs(&cluster);
    cluster_down(&cluster, 0);
    cluster_wipe_disk(&cluster, 0, "data/logd");
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    RUN(&cluster, 0, "until $A stream repair --all --accept-loss; do sleep 0.1; done");
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster.addresses[0], 0);
    stage_widen(client, "out");
    ck_assert(WAIT_FOR(stage_records(client, "out") == 4, STAGE_WAIT_S));
    RUN(&cluster, 0, "cmp <($A read out) <(seq 4)");
}
