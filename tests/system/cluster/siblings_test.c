/* Where replicas go if nodes name their machines. */
#include <stdlib.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

enum { LONG = 90 };

#define MUST(c, condition)                                                                         \
    ck_assert_msg(condition, "%s: %.1500s%.400s", #condition, buf_text(&(c)->said.out),            \
                  buf_text(&(c)->said.err))

static void up_on(struct cluster *self, int index, const char *machine, const char *token)
{
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_MACHINE", machine, 1), 0);
    MUST(self, cluster_up(self, index, token) == 0);
    ck_assert_int_eq(unsetenv("RAILGUN_RAFTD_CLUSTER_MACHINE"), 0);
}

/* Wait until nothing moves, and the nodes have so many replicas: "2 0 1". */
static void expect_replicas(struct cluster *self, const char *counts)
{
    static const char numbers[] =
        "$A -o json cluster plan | grep -oE '\"(moving|replicas)\": [0-9]+' | cut -d: -f2 | xargs";
    MUST(self, WAIT_FOR(cluster_shell(self, 0, "n=$(%s); echo $n; [ \"$n\" = '0 %s' ]", numbers,
                                      counts) == 0,
                        LONG));
}

/* Wait until the node's frontd answers a proxy's check with this text. */
static void expect_health(struct cluster *self, int index, const char *text)
{
    char address[32];
    cluster_plain_address(self, index, address);
    MUST(self, WAIT_FOR(cluster_shell(self, index, "curl -s http://%s/v1/health", address) == 0 &&
                            cluster_said(self, text),
                        LONG));
}

TEST_WITHIN(streams_move_between_the_disks_of_a_lone_machine_and_grow_with_the_third_machine, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 5);
    up_on(c, 0, "a", NULL);
    MUST(c, cluster_shell(c, 0, "$A stream ensure s1 && seq 9 | $A pub s1") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "balance=off") == 0);
    cluster_token(c, 0, token);
    up_on(c, 1, "a", token);
    MUST(c, cluster_count_logged(c, 0, "raftd", "machine=\"a\"") == 1); /* already as it joins */
    up_on(c, 2, "a", token);
    cluster_wait_ok(c, 0);
    MUST(c, cluster_shell(
                c, 0, "for s in s2 s3; do $A stream ensure $s && seq 9 | $A pub $s; done") == 0);
    expect_replicas(c, "1 1 1");
    MUST(c, CLUSTER_CTL(c, 0, "stream", "ensure", "x", "--replicas", "3") != 0 &&
                cluster_said(c, "a machine of its own"));
    MUST(c, CLUSTER_CTL(c, 0, "stream", "move", "s1", "--to", "1,2,3") != 0 &&
                cluster_said(c, "1 and 2 are both on the machine a"));
    MUST(c, CLUSTER_CTL(c, 0, "stream", "move", "s1", "--to", "2") == 0);
    expect_replicas(c, "0 2 1");
    MUST(c, CLUSTER_CTL(c, 0, "node", "remove", "3") == 0);
    expect_replicas(c, "1 2");

    up_on(c, 3, "b", token);
    cluster_wait_ok(c, 0);
    cluster_down(c, 1);
    up_on(c, 1, "renamed", NULL);
    MUST(c, WAIT_FOR(cluster_count_logged(c, 1, "raftd", "keeps its machine") != 0, LONG));
    cluster_down(c, 1);
    MUST(c, cluster_up(c, 1, NULL) == 0); /* it keeps its machine */
    cluster_wait_ok(c, 0);
    expect_replicas(c, "1 2 0");
    up_on(c, 4, "c", token);
    expect_replicas(c, "1 2 3 3");
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "plan") == 0 && !cluster_said(c, "manual"));
    cluster_wait_ok(c, 0);
    cluster_crash(c, 0);
    cluster_crash(c, 1);
    MUST(c, WAIT_FOR(CLUSTER_CTL(c, 3, "stream", "ensure", "x") == 0, LONG));
    for (int i = 1; i <= 3; i++) {
        MUST(c,
             WAIT_FOR(cluster_shell(c, 3, "[ \"$($A read s%d)\" = \"$(seq 9)\" ]", i) == 0, LONG));
    }
}

TEST_WITHIN(replicas_that_turn_out_to_share_a_machine_are_reported_and_moved_apart, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 4);
    up_on(c, 0, "a", NULL);
    cluster_token(c, 0, token);
    up_on(c, 1, "b", token);
    up_on(c, 2, "c", token);
    cluster_wait_ok(c, 0);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "ensure", "s") == 0);
    cluster_down(c, 2);
    MUST(c, WAIT_FOR(cluster_shell(c, 0, "$A -o json cluster plan | grep 'down_ms\": [1-9]'") == 0,
                     LONG));
    up_on(c, 2, "a", NULL);
    MUST(c,
         WAIT_FOR(CLUSTER_CTL(c, 0, "cluster", "status") != 0 && cluster_said(c, "shared_machine"),
                  LONG));
    MUST(c, WAIT_FOR(cluster_shell(c, 0, "$A -o json cluster plan | grep 'down_ms\": [1-9]'") != 0,
                     LONG));
    MUST(c, cluster_shell(
                c, 0, "($A node ls; $A cluster plan) | awk '/ up /{print $1 $NF}' | xargs") == 0 &&
                cluster_said(c, "1a 3a 2b 1a 3a 2b"));
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "repair_after=2s") == 0); /* targets wait less */
    up_on(c, 3, "c", token);
    cluster_wait_ok(c, 0);
    expect_replicas(c, "0 1 1 1");
}

TEST_WITHIN(one_machine_or_either_of_two_can_be_drained, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 4);
    up_on(c, 0, "a", NULL);
    cluster_token(c, 0, token);
    up_on(c, 1, "a", token);
    cluster_wait_ok(c, 0);
    MUST(c, cluster_shell(c, 0, "$A stream ensure s1 && $A stream ensure s2") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "node", "drain", "--machine") == 0 &&
                cluster_said(c, "2 streams are unavailable"));
    MUST(c, CLUSTER_CTL(c, 0, "node", "undrain", "--machine", "2") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "node", "drain", "--machine", "b") == 3);
    up_on(c, 2, "b", token);
    up_on(c, 3, "b", token);
    cluster_wait_ok(c, 0);
    MUST(c, CLUSTER_CTL(c, 0, "node", "drain", "--machine", "a") == 0);
    cluster_down(c, 0);
    cluster_down(c, 1);
    expect_health(c, 2, "ready");
    up_on(c, 0, "a", NULL);
    up_on(c, 1, "a", NULL);
    MUST(c, WAIT_FOR(CLUSTER_CTL(c, 0, "node", "undrain", "--machine", "a") == 0, LONG));
    cluster_wait_ok(c, 0);
    MUST(c, CLUSTER_CTL(c, 0, "node", "drain", "--machine", "b") == 0);
    cluster_down(c, 2);
    cluster_down(c, 3);
    MUST(c, WAIT_FOR(CLUSTER_CTL(c, 0, "stream", "ensure", "s3") == 0, LONG));
    expect_health(c, 0, "ready");
    cluster_crash(c, 1); /* half of the machines, and now without the catalogue */
    expect_health(c, 0, "does not reach most");
}

TEST_WITHIN(a_node_of_a_large_cluster_is_cut_off_only_without_most_machines, 240)
{
    static const char *const machines[] = {"a", "a", "a", "b", "b", "c"};
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 6);
    up_on(c, 0, "a", NULL);
    cluster_token(c, 0, token);
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "leaves=2") == 0);
    for (int i = 1; i < 6; i++) {
        up_on(c, i, machines[i], token);
    }
    cluster_wait_ok(c, 0);
    cluster_crash(c, 3);
    cluster_crash(c, 4);
    expect_health(c, 2, "ready");
    cluster_crash(c, 5); /* in the ring of nodes, it is not near the third one */
    expect_health(c, 2, "does not reach most");
}
