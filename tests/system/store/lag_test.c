/* store.max_lag: a lost cluster comes back with everything that is older, although nobody has asked
 * for an upload. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LONG = 100 };

/* A cluster with a store, and a node for what is restored from it. */
struct loss {
    struct cluster old;
    struct cluster cluster;
};

/* Run a shell command. $O is adminctl for the first node of the old cluster, $A for the new one, $S
 * the store. */
static int shell(struct loss *self, const char *line)
{
    char program[4096];
    (void) program_path("bin/adminctl", program);
    return cluster_shell(&self->cluster, 0,
                         "O='%s --dir %s'; S=%s/store; restore() { $A \"$@\" restore --from dir:$S "
                         "--key $S.key; }; %s",
                         program, self->old.homes[0].dir, self->cluster.homes[0].dir, line);
}

#define RUN(self, line)                                                                            \
    ck_assert_msg(shell((self), (line)) == 0, "%s %s", buf_text(&(self)->cluster.said.out),        \
                  buf_text(&(self)->cluster.said.err))

static void loss_open(struct loss *self, int nodes)
{
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_MAX_LAG", "1s", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_LOOK_EVERY", "500ms", 1), 0);
    cluster_open_started(&self->old, nodes);
    cluster_open_started(&self->cluster, 1);
    RUN(self, "mkdir $S && $O store set dir:$S && $O store key > $S.key");
}

static void loss_close(struct loss *self)
{
    cluster_close(&self->cluster);
    cluster_close(&self->old);
}

/* Does this node say that the store has all its changes? */
static bool has_uploaded(struct loss *self, int index)
{
    return cluster_shell(&self->old, index,
                         "curl -sf http://$(cat $D/run/logd-0.http)/metrics | grep -cx -e "
                         "'railgun_store_pending_streams 0' -e 'railgun_store_max_lag_seconds 1' | "
                         "grep -qx 2") == 0;
}

TEST_WITHIN(a_lost_node_comes_back_with_all_changes_that_are_older_than_max_lag, 240)
{
    struct loss loss;
    loss_open(&loss, 1);
    RUN(&loss, "$O stream ensure slow && $O stream ensure empty && $O stream ensure purged && "
               "$O -N other stream ensure slow && $O group ensure slow g && "
               "seq 10 | $O pub slow && $O store ship --wait && seq 11 20 | $O pub slow && "
               "$O stream ensure secret && $O pub secret 1 && "
               "seq 10 | $O pub purged && $O -N other pub slow other");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    cluster_crash(&loss.old, 0);
    ck_assert_int_eq(cluster_up(&loss.old, 0, NULL), 0);
    RUN(&loss, "seq 21 30 | $O pub slow && $O stream purge purged --before 8 --yes purged");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    RUN(&loss, "$O stream delete secret --yes secret --shred && $O store key --rotate > $S.key");
    ck_assert(WAIT_FOR(shell(&loss, "$O store status | grep '^old_master_keys *0'") == 0, LONG));
    RUN(&loss, "$O consume slow -g g -n 25 && $O group ensure slow unused");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    cluster_crash(&loss.old, 0);

    RUN(&loss, "restore && restore && restore -N other");
    RUN(&loss, "cmp <($A read slow) <(seq 30) && cmp <($A read purged) <(seq 8 10) && "
               "cmp <($A consume slow -g g -n 5) <(seq 26 30) && $A group info slow unused && "
               "! $A stream info secret && "
               "$A stream info empty && cmp <($A -N other read slow) <(echo other)");
    loss_close(&loss);
}

TEST_WITHIN(a_new_leader_uploads_the_changes_that_the_one_before_it_had_not, 240)
{
    struct loss loss;
    loss_open(&loss, 3);
    RUN(&loss, "for s in a b c; do $O stream ensure $s && seq 10 | $O pub $s || exit; done");
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(has_uploaded(&loss, i), LONG));
    }
    cluster_hang(&loss.old, 1, "tierd-0");
    RUN(&loss, "for s in a b c; do seq 11 20 | $O pub $s || exit; done");
    cluster_crash(&loss.old, 1);
    RUN(&loss, "for s in a b c; do $O pub $s 21 || exit; done");
    for (int i = 0; i < 3; i += 2) {
        ck_assert(WAIT_FOR(has_uploaded(&loss, i), LONG));
    }
    cluster_crash(&loss.old, 0);
    cluster_crash(&loss.old, 2);
    RUN(&loss, "restore && for s in a b c; do cmp <($A read $s) <(seq 21) || exit; done");
    loss_close(&loss);
}

TEST_WITHIN(the_check_replaces_damaged_objects_of_all_nodes_also_of_one_that_is_down, 240)
{
    struct loss loss;
    loss_open(&loss, 3);
    RUN(&loss, "for s in a b c; do $O stream ensure $s && seq 10 | $O pub $s || exit; done");
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(has_uploaded(&loss, i), LONG));
    }
    cluster_crash(&loss.old, 1);
    RUN(&loss, "for s in a b c; do $O pub $s 11 || exit; done; truncate -s 0 $S/r/*/*.rgr");
    ck_assert(WAIT_FOR(shell(&loss, "$O store check") == 0, LONG));
    cluster_crash(&loss.old, 0);
    cluster_crash(&loss.old, 2);
    RUN(&loss, "restore && for s in a b c; do cmp <($A read $s) <(seq 11) || exit; done");
    loss_close(&loss);
}

TEST_WITHIN(health_and_restore_say_when_recent_changes_are_not_in_the_store, 240)
{
    struct loss loss;
    loss_open(&loss, 1);
    RUN(&loss, "$O stream ensure s && $O pub s 1");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    cluster_hang(&loss.old, 0, "tierd-0");
    RUN(&loss, "ls $S/r/*/* > $S.first && $O pub s 2");
    ck_assert(
        WAIT_FOR(shell(&loss, "$O store status | grep '^behind .*store.max_lag'") == 0, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&loss.old, 0, "cluster", "status"), 3);
    ck_assert(process_said(&loss.old.said, "store_behind"));
    cluster_resume(&loss.old, 0, "tierd-0");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    cluster_wait_ok(&loss.old, 0);
    RUN(&loss, "ls $S/r/*/* | grep -vxFf $S.first > $S.second && $O pub s 3");
    ck_assert(WAIT_FOR(has_uploaded(&loss, 0), LONG));
    cluster_crash(&loss.old, 0);

    ck_assert_int_eq(shell(&loss, "xargs rm < $S.second; restore"), 1);
    ck_assert(process_complained(&loss.cluster.said, "the store has lost the records 2 to 2"));
    ck_assert(process_complained(&loss.cluster.said, "the records 3 to 3 are not restored"));
    RUN(&loss, "cmp <($A read s) <(echo 1)");
    loss_close(&loss);
}

TEST_WITHIN(the_other_nodes_upload_while_tierd_hangs_where_the_catalogue_is_led, 240)
{
    struct loss loss;
    loss_open(&loss, 3);
    RUN(&loss, "$O store ship --wait");
    cluster_hang(&loss.old, 0, "tierd-0"); /* the first node leads since it was alone */
    ck_assert(WAIT_FOR(shell(&loss, "$O cluster status | grep -q 'tierd-0 of node 1'") == 0, LONG));
    ck_assert(WAIT_FOR(shell(&loss, "$O store status | grep -q '^state  *works'") == 0, LONG));
    RUN(&loss, "for n in $(seq 50); do $O stream ensure s$n && $O stream info s$n | "
               "grep -q '^ *[23]  *leader' && { $O pub s$n 1; exit; }; done; exit 1");
    for (int i = 1; i < 3; i++) {
        ck_assert(WAIT_FOR(has_uploaded(&loss, i), LONG));
    }
    cluster_resume(&loss.old, 0, "tierd-0");
    loss_close(&loss);
}
