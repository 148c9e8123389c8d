/* After the catalogue has lost its majority, the nodes that are left continue with the newest
 * catalogue that they have. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <string.h>

enum { CONFLICT = 4, UNAVAILABLE = 5, DENIED = 6, LONG = 60 };

#define SHELL(self, index, ...)                                                                    \
    ck_assert_msg(cluster_shell((self), (index), __VA_ARGS__) == 0, "%s%s",                        \
                  buf_text(&(self)->said.out), buf_text(&(self)->said.err))

static bool has_voters(struct cluster *self, int index, int count)
{
    return cluster_shell(self, index,
                         "test $($A -o json node ls | grep -o '\"is_voter\": true' | wc -l) = %d",
                         count) == 0;
}

static bool has_three_replicas(struct cluster *self, int index, const char *stream)
{
    return cluster_shell(
               self, index,
               "$A stream verify %s >$D/verified && test $(grep -c ' ok' $D/verified) = 3",
               stream) == 0;
}

/* Run adminctl with the connection string in the file `ann`. */
static int as_ann(struct cluster *self, int index, const char *words)
{
    return cluster_shell(self, index, "RAILGUN_SERVER=$(cat $D/ann) ${A%%%% *} %s", words);
}

/* Start the first `count` nodes. */
static void start_some(struct cluster *self, int count)
{
    int all = self->count;
    self->count = count;
    cluster_start(self);
    self->count = all;
    ck_assert(WAIT_FOR(has_voters(self, 0, 3), LONG));
}

static void let_join(struct cluster *self, int contact, int first, int last)
{
    char token[CLUSTER_TOKEN_SIZE];
    cluster_token(self, contact, token);
    for (int i = first; i <= last; i++) {
        ck_assert_int_eq(cluster_up(self, i, token), 0);
    }
}

TEST_WITHIN(one_survivor_recovers_the_catalogue_and_grows_to_three_nodes_again, 240)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    cluster_open(self, 5);
    start_some(self, 3);
    SHELL(self, 2, "$A stream ensure orders && seq 100 | $A pub orders");
    SHELL(self, 2, "$A user add ann --role root >$D/ann");
    SHELL(self, 2,
          "$A cluster set repair_after=1h leaves=8 copy_rate=8G >$D/settings && $A cluster set");
    SHELL(self, 2,
          "until grep -h SET $D/log/frontd.log >$D/audited; do sleep 0.1; done; "
          "test $(wc -l <$D/audited) = 1 && "
          "grep 'change of the cluster.*audit=1.*repair_after_ms=3600000 leaves=8 "
          "copy_rate=8589934592' $D/audited");
    ck_assert(WAIT_FOR(has_three_replicas(self, 2, "orders"), LONG));
    cluster_crash(self, 0);
    cluster_crash(self, 1);

    ck_assert(WAIT_FOR(
        CLUSTER_CTL(self, 2, "cluster", "recover", "--lost", "1,2", "--dry-run") == 0, LONG));
    ck_assert_int_eq(CLUSTER_CTL(self, 2, "cluster", "recover", "--lost", "1,2"), CONFLICT);
    ck_assert(cluster_said(self, "\"preview\"") &&
              cluster_said(self, "\"without_majority\": \"default/orders\""));
    ck_assert_int_eq(CLUSTER_CTL(self, 2, "cluster", "recover", "--lost", "1", "--accept-loss"),
                     UNAVAILABLE);
    ck_assert(cluster_said(self, "no answer from node 2"));
    ck_assert_int_eq(as_ann(self, 2, "cluster recover --lost 1,2 --accept-loss"), DENIED);

    SHELL(self, 2, "$A cluster recover --lost 1,2 --accept-loss | grep recovered");
    SHELL(self, 2, "$A cluster recover --lost 1,2 --accept-loss | grep unchanged");
    SHELL(self, 2, "test \"$($A -o json cluster token ls)\" = '[]'");
    ck_assert(WAIT_FOR(as_ann(self, 2, "auth whoami") != 0 && cluster_said(self, "on hold"), LONG));
    SHELL(self, 2, "$A stream repair --all --accept-loss && $A cluster resume");
    ck_assert(cluster_said(self, "Add nodes"));
    ck_assert_int_eq(as_ann(self, 2, "auth whoami"), 0);
    SHELL(self, 2, "test $($A read orders | wc -l) = 100");
    SHELL(self, 2, "$A cluster set | cmp - $D/settings");
    SHELL(self, 2, "$A stream ensure later && $A pub later x");

    let_join(self, 2, 3, 4);
    ck_assert(WAIT_FOR(has_voters(self, 4, 3), LONG));
    ck_assert(WAIT_FOR(has_three_replicas(self, 4, "orders"), LONG));
    ck_assert(WAIT_FOR(has_three_replicas(self, 4, "later"), LONG));
    cluster_close(self);
}

/* Node 4 only learns, and has missed the last change. Node 3 is stopped in the middle of an earlier
 * attempt, after it has left its group. */
TEST_WITHIN(the_newest_catalogue_is_kept_also_after_an_interrupted_recovery, 240)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    cluster_open(self, 4);
    start_some(self, 4);
    cluster_down(self, 3);
    SHELL(self, 2, "$A es ensure last && $A es ls | grep last");
    for (int i = 0; i < 3; i++) {
        cluster_crash(self, i);
    }
    SHELL(self, 2, "printf '\\010\\007' >$D/data/raftd/recovery");
    cluster_begin(self, 2, NULL);
    cluster_begin(self, 3, NULL);
    ck_assert(WAIT_FOR(
        CLUSTER_CTL(self, 3, "cluster", "recover", "--lost", "1,2", "--dry-run") == 0, LONG));
    SHELL(self, 3, "$A cluster recover --lost 1,2 --accept-loss | grep 'catalogue_of_node  *3'");
    ck_assert(WAIT_FOR(CLUSTER_CTL(self, 3, "es", "ls") == 0 && cluster_said(self, "last"), LONG));

    /* The lost nodes return with their old majority, and change nothing here. */
    cluster_begin(self, 0, NULL);
    cluster_begin(self, 1, NULL);
    SHELL(self, 3, "$A cluster resume && $A es ensure after");
    SHELL(self, 3, "test $($A node ls | wc -l) = 3 && test ! -e $D/data/raftd/recovery");
    cluster_close(self);
}

TEST_WITHIN(a_node_that_has_left_for_a_recovery_returns_when_the_majority_is_there, 180)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    cluster_open(self, 3);
    start_some(self, 3);
    ck_assert_int_eq(CLUSTER_CTL(self, 0, "cluster", "recover", "--accept-loss"), CONFLICT);
    SHELL(self, 2, "printf '\\010\\007' >$D/data/raftd/recovery");
    cluster_kill(self, 2, "raftd-0");
    ck_assert(WAIT_FOR(cluster_shell(self, 2, "test ! -e $D/data/raftd/recovery") == 0, LONG));
    cluster_crash(self, 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(self, 2, "es", "ensure", "topics") == 0, LONG));
    cluster_close(self);
}

/* The survivor's raftd is older than its logd and than the store. */
TEST_WITHIN(what_the_recovered_catalogue_lacks_stays_in_logd_and_in_the_store, 240)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    const char *list = "find $D/store -type f | sort | xargs cat | cksum";
    cluster_open(self, 3);
    start_some(self, 3);
    SHELL(self, 2, "mkdir $D/store && $A store set dir:$D/store && $A store key >$D/key");
    cluster_down(self, 2);
    cluster_copy_disk(self, 2, "data/raftd");
    ck_assert_int_eq(cluster_up(self, 2, NULL), 0);
    SHELL(self, 2, "$A stream ensure late && seq 50 | $A pub late");
    ck_assert(WAIT_FOR(has_three_replicas(self, 2, "late"), LONG));
    SHELL(self, 0, "$A stream ensure far --replicas 1 && $A pub far x");
    SHELL(self, 0, "$A store take-over --yes && $A store ship --wait");
    for (int i = 0; i < 3; i++) {
        cluster_crash(self, i);
    }
    SHELL(self, 2, "$A store key | cmp - $D/key && %s >$D/objects", list);
    cluster_restore_disk(self, 2, "data/raftd");
    cluster_begin(self, 2, NULL);
    ck_assert(WAIT_FOR(
        CLUSTER_CTL(self, 2, "cluster", "recover", "--lost", "1,2", "--dry-run") == 0, LONG));
    SHELL(self, 2, "$A store key 2>$D/note | cmp - $D/key && grep 'no leader' $D/note");
    SHELL(self, 2, "$A cluster recover --lost 1,2 --accept-loss && $A stream ensure other");
    ck_assert(cluster_said(self, "only the object store has these streams (1): "));
    ck_assert(cluster_said(self, "far. After"));
    SHELL(self, 2, "$A pub other x && $A store status | grep 'on hold'");
    SHELL(self, 2, "$A stream repair --all --accept-loss && test $($A read late | wc -l) = 50");
    SHELL(self, 2, "%s | cmp - $D/objects", list);
    cluster_close(self);
}

TEST_WITHIN(a_cluster_whose_nodes_were_all_restored_continues_from_its_backup, 240)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    cluster_open(self, 3);
    start_some(self, 3);
    SHELL(self, 0, "$A stream ensure orders && seq 20 | $A pub orders");
    ck_assert(WAIT_FOR(has_three_replicas(self, 0, "orders"), LONG));
    SHELL(self, 0, "$A node drain 3"); /* the recovery must end that */
    for (int i = 0; i < 3; i++) {
        cluster_crash(self, i);
        SHELL(self, i, "$A node restored $D");
    }
    for (int i = 0; i < 3; i++) {
        cluster_begin(self, i, NULL);
    }
    ck_assert(WAIT_FOR(CLUSTER_CTL(self, 1, "cluster", "recover", "--dry-run") == 0, LONG));
    SHELL(self, 1, "$A cluster recover --accept-loss && $A stream repair --all --accept-loss");
    SHELL(self, 1, "$A cluster resume && test $($A read orders | wc -l) = 20");
    ck_assert(WAIT_FOR(has_voters(self, 2, 3), LONG));
    ck_assert(WAIT_FOR(has_three_replicas(self, 2, "orders"), LONG));
    cluster_close(self);
}

TEST_WITHIN(streams_with_one_replica_need_no_node_1, 180)
{
    struct cluster cluster;
    struct cluster *self = &cluster;
    cluster_open(self, 4);
    start_some(self, 3);
    ck_assert(WAIT_FOR(CLUSTER_CTL(self, 1, "node", "remove", "1") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(self, 2, "stream", "ensure", "grows") == 0, LONG));
    SHELL(self, 2, "$A pub grows x");
    let_join(self, 1, 3, 3);
    ck_assert(WAIT_FOR(has_three_replicas(self, 3, "grows"), LONG));
    SHELL(self, 3, "$A stream ensure single --replicas 1 && $A pub single x");
    SHELL(self, 2, "test $($A read single | wc -l) = 1");
    cluster_close(self);
}
