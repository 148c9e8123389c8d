/* Outputs of transactions and dead letters, while links between the nodes are cut. */
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"
#include "tests/system/txn/stage.h"

#define RUN(cluster, index, ...)                                                                   \
    ck_assert_msg(cluster_shell((cluster), (index), __VA_ARGS__) == 0, "%s %s",                    \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

/* Give the stream its only replica on this node. */
static void place(struct cluster *cluster, const char *stream, int node)
{
    RUN(cluster, 0,
        "$A stream move %s --to %d && until $A -o json stream info %s | tr -d '\\n' | "
        "grep -Eq '\"replicas\": \\[ *\\{\"node\": %d, \"role\": \"le[^{]*\\]'; do sleep 0.1; done",
        stream, node, stream, node);
}

/* Node 1 leads the catalogue and serves the client. The source is on node 2, the targets on 4. */
TEST_WITHIN(outputs_and_dead_letters_go_around_cut_links_and_arrive_once, 240)
{
    enum { RECORDS = 2000 };
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, 4);
    if (!links_open(&cluster)) {
        return;
    }
    cluster_start(&cluster);
    RUN(&cluster, 0,
        "for s in in out dead; do $A stream ensure $s --replicas 1 --dedup optional; done && "
        "$A group ensure in picky --dlq dead");
    place(&cluster, "in", 2);
    place(&cluster, "out", 4);
    place(&cluster, "dead", 4);
    int former = network_enter(cluster.networks[0]);
    struct rg_client *client CLOSED_BY(rg_close) = stage_client(cluster.addresses[0], 0);
    network_leave(former);
    stage_fill(client, 1, RECORDS);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "stage", RG_MODE_EXCLUSIVE);
    stage_run(consumer, "out", RECORDS / 4);
    links_cut(&cluster, 3, 1, true); /* outputs still arrive, but their answers do not */
    stage_finish(client, consumer, "stage", "out", RECORDS);
    stage_expect(client, "out", RECORDS, 1, true);

    links_part(&cluster, 1, 3, true);
    links_part(&cluster, 2, 3, true); /* so one of the two other nodes is of no use */
    struct rg_consumer *picky CLOSED_BY(rg_consumer_close) =
        stage_join(client, "picky", RG_MODE_SHARED);
    (void) stage_next(picky, 1);
    EXPECT_OK(rg_nack_sync(picky, 1, 1, &(struct rg_nack){.reject = true}));
    ck_assert(WAIT_FOR(stage_records(client, "dead") == 1, STAGE_WAIT_S));
    RUN(&cluster, 0,
        "$A stream purge in --yes in && until $A dlq replay in picky 1; do sleep 0.1; done");
    struct rg_record record = {0};
    while (record.offset != 1) { /* it is read from the copy */
        EXPECT_OK(rg_consumer_next(picky, STAGE_WAIT_MS, &record));
    }
    ck_assert_uint_eq(stage_records(client, "dead"), 1);
}

TEST_WITHIN(a_replay_says_which_dead_letters_have_expired_on_another_node, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    RUN(&cluster, 0,
        "for s in in dead; do $A stream ensure $s --replicas 1 --dedup optional; done && "
        "$A group ensure in picky --dlq dead");
    place(&cluster, "in", 1);
    place(&cluster, "dead", 2);
    RUN(&cluster, 0,
        "seq 3 | $A pub in && $A consume in -g picky -n 3 --reject && "
        "until [ $($A dlq ls in picky | grep -c 'dead.*dead') = 3 ]; do sleep 0.1; done && "
        "$A stream purge in --yes in && $A stream purge dead --before 3 --yes dead");
    RUN(&cluster, 0,
        "$A dlq replay in picky --all 2>&1 | grep 'cannot replay 2 expired dead letters'");
    RUN(&cluster, 0, "[ $($A consume in -g picky -n 1 -f %%p) = 3 ]");
    place(&cluster, "dead", 1);
    RUN(&cluster, 0,
        "! $A dlq replay in picky 1 1-2 && $A dlq drop in picky --all | grep 'messages *2'");
}
