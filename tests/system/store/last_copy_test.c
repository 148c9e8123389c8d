/* The last copy of a record is not deleted when its stream moves, and operators learn where it
 * is. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

#include <signal.h>
#include <stdlib.h>

enum { LONG = 60 };

#define RUN(cluster, index, ...)                                                                   \
    ck_assert_msg(cluster_shell((cluster), (index), __VA_ARGS__) == 0, "%.1500s %.1500s",          \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

#define CHUNK_BYTES "$(cat $D/data/logd/chunks/* | wc -c)"

static void move(struct cluster *cluster, const char *nodes)
{
    RUN(cluster, 0,
        "$A stream move s --to %s && until $A -o json stream info s | grep -q 'copying\": false'; "
        "do sleep 0.1; done",
        nodes);
}

/* Nodes 1 and 2 have evicted the oldest records, and node 3 has not. */
static void evict_on_two(struct cluster *cluster, int nodes)
{
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(cluster, nodes);
    for (int i = 0; i < nodes; i++) {
        ck_assert_int_eq(setenv("RAILGUN_LOGD_HISTORY_LOCAL", i < 2 ? "1M" : "1G", 1), 0);
        ck_assert_int_eq(setenv("RAILGUN_LOGD_HISTORY_JOURNAL", "1M", 1), 0);
        ck_assert_int_eq(setenv("RAILGUN_LOGD_JOURNAL_FILE_SIZE", "4M", 1), 0);
        ck_assert_int_eq(setenv("RAILGUN_LOGD_JOURNAL_RESERVE", "4M", 1), 0);
        ck_assert_int_eq(setenv("RAILGUN_LOGD_LIMITS_BATCH_SIZE", "1M", 1), 0);
        ck_assert_int_eq(cluster_up(cluster, i, i != 0 ? token : NULL), 0);
        cluster_token(cluster, 0, token);
    }
    cluster_wait_ok(cluster, 0);
    RUN(cluster, 0,
        "mkdir $D/store && $A store set dir:$D/store && $A stream ensure s --replicas 3");
    move(cluster, "1,2,3");
    RUN(cluster, 0,
        "for i in 1 2 3; do head -c 4500000 /dev/urandom | base64 -w 60000 | tee -a $D/all | "
        "$A pub s && $A store ship --wait || exit; done");
    for (int i = 0; i < 2; i++) {
        RUN(cluster, i,
            "until [ " CHUNK_BYTES " -gt 0 -a " CHUNK_BYTES " -lt 2000000 ]; do sleep 0.1; done");
    }
    RUN(cluster, 2, "until [ " CHUNK_BYTES " -gt 4000000 ]; do sleep 0.1; done");
}

/* Only reading the object shows this damage. */
static void damage_oldest_object(struct cluster *cluster)
{
    RUN(cluster, 0,
        "printf 12345678 | dd of=$(ls $D/store/s/*/* | head -1) bs=1 seek=500000 conv=notrunc");
}

TEST_WITHIN(a_replica_that_moves_away_first_uploads_what_the_store_has_lost, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    evict_on_two(&cluster, 4);
    /* as the leader, node 3 would give all its records to node 4, and not have the last copy */
    RUN(&cluster, 0, "$A node drain 3");
    damage_oldest_object(&cluster);
    cluster_hang(&cluster, 2, "tierd-0");
    move(&cluster, "1,2,4");
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A node remove 3 --yes 3 --timeout 2s"), 0);
    ck_assert_msg(cluster_said(&cluster, "to find in the object store"), "%s",
                  buf_text(&cluster.said.err));
    ck_assert_int_eq(kill(cluster_pid(&cluster, 2, "logd-0"), SIGKILL), 0);
    cluster_resume(&cluster, 2, "tierd-0");
    RUN(&cluster, 2, "until [ " CHUNK_BYTES " = 0 ]; do sleep 0.1; done");
    RUN(&cluster, 0, "$A store check && $A read s | cmp - $D/all");
    RUN(&cluster, 0, "until [ $($A node ls | grep -c '^ *[0-9]') = 3 ]; do sleep 0.1; done");
}

/* No other node can take its replica. */
TEST_WITHIN(one_of_three_nodes_is_removed_only_after_it_has_uploaded_what_the_store_has_lost, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    evict_on_two(&cluster, 3);
    damage_oldest_object(&cluster);
    RUN(&cluster, 0, "$A node remove 3 --yes 3");
    cluster_crash(&cluster, 2);
    RUN(&cluster, 0, "$A store check && $A read s | cmp - $D/all");
}

TEST_WITHIN(a_node_whose_logd_hangs_is_not_removed_with_the_last_copy, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    evict_on_two(&cluster, 3);
    damage_oldest_object(&cluster);
    cluster_hang(&cluster, 2, "logd-0");
    RUN(&cluster, 0,
        "until grep -qs 'logd does not answer' $D/said; do "
        "$A node remove 3 --yes 3 --timeout 5s 2> $D/said && exit 1; done; true");
    cluster_resume(&cluster, 2, "logd-0");
    RUN(&cluster, 0, "$A node remove 3 --yes 3");
    cluster_crash(&cluster, 2);
    RUN(&cluster, 0, "$A store check && $A read s | cmp - $D/all");
}

TEST_WITHIN(a_replica_that_a_repair_has_not_chosen_first_uploads_what_the_store_has_lost, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    /* if a node that has just started leads the catalogue, uploads wait for a part of this time */
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_MAX_LAG", "15s", 1), 0);
    evict_on_two(&cluster, 3);
    for (int i = 2; i > 0; i--) {
        RUN(&cluster, i, "$A down && $A node restored $D/data/logd");
    }
    damage_oldest_object(&cluster);
    for (int i = 2; i > 0; i--) {
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), 0);
    }
    RUN(&cluster, 0, "until $A stream repair s --from 1 | grep planned; do sleep 0.1; done");
    RUN(&cluster, 0, "until $A stream repair s --from 1 --accept-loss; do sleep 0.1; done");
    /* node 3 has a new replica only when its old one is gone */
    RUN(&cluster, 0,
        "until $A -o json stream info s | grep 'copying\": false'; do sleep 0.1; done");
    cluster_wait_ok(&cluster, 0);
    RUN(&cluster, 0, "$A store check && $A read s | cmp - $D/all");
}

TEST_WITHIN(the_source_of_a_move_is_named_and_cannot_be_removed_while_it_is_down, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    RUN(&cluster, 0, "$A stream ensure s --replicas 1 && seq 100 | $A pub s");
    move(&cluster, "3");
    cluster_hang(&cluster, 1, "logd-0");
    RUN(&cluster, 0, "$A stream move s --to 2");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream info s | grep '^ *2 '") == 0, LONG));
    cluster_crash(&cluster, 2);
    cluster_resume(&cluster, 1, "logd-0");
    ck_assert(WAIT_FOR((CLUSTER_CTL(&cluster, 0, "cluster", "status"),
                        cluster_said(&cluster, "only replica on node 3 (no answer)")),
                       LONG));
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A node remove 3 --yes 3 --timeout 20s"), 0);
    /* CAUSE_REPLICAS_NEEDED */
    ck_assert(cluster_said(&cluster, "streams need their replicas on node 3: default/s"));
    RUN(&cluster, 0,
        "until $A --timeout 11s stream info s 2>&1 | grep 'when its move has ended'; do :; done");
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    move(&cluster, "2");
    RUN(&cluster, 0, "$A read s | cmp - <(seq 100)");
}

TEST_WITHIN(a_node_behind_one_cut_link_is_not_called_down, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, 3);
    if (!links_open(&cluster)) {
        return;
    }
    cluster_start(&cluster);
    cluster_wait_ok(&cluster, 0);
    RUN(&cluster, 0, "$A stream ensure s");
    move(&cluster, "1,2,3");
    links_part(&cluster, 0, 2, true); /* the first node leads the catalogue */
    ck_assert_msg(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "node", "ls") == 0 &&
                               cluster_said(&cluster, "\"state\": \"link cut\""),
                           LONG),
                  "%s", buf_text(&cluster.said.out));
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 1,
                                     "$A pub s x && $A -o json stream info s > $D/info && "
                                     "! grep '\"down\"' $D/info") == 0,
                       LONG));
}
