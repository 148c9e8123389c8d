/* The cluster replaces dead nodes, fills new ones and empties those that leave, by itself. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

enum { LONG = 90, USAGE = 2 };

#define MUST(c, condition)                                                                         \
    ck_assert_msg(condition, "%s: %.1500s%.400s", #condition, buf_text(&(c)->said.out),            \
                  buf_text(&(c)->said.err))

/* A number in the node's row of the plan that was printed last. */
static unsigned planned(struct cluster *self, int node, const char *name)
{
    char text[48];
    (void) snprintf(text, sizeof(text), "\"node\": %d,", node);
    const char *row = strstr(buf_text(&self->said.out), text);
    (void) snprintf(text, sizeof(text), "\"%s\": ", name);
    const char *field = row != NULL ? strstr(row, text) : NULL;
    MUST(self, field != NULL);
    return (unsigned) strtoul(field + strlen(text), NULL, 10);
}

static bool plan_has(struct cluster *self, int index, const char *text)
{
    return CLUSTER_CTL(self, index, "cluster", "plan") == 0 && cluster_said(self, text);
}

static void join(struct cluster *self, int index)
{
    char token[CLUSTER_TOKEN_SIZE];
    cluster_token(self, 0, token);
    MUST(self, cluster_up(self, index, token) == 0);
}

/* Streams s1, s2 and so on, with the records 1 to 100. */
static void fill(struct cluster *self, unsigned count)
{
    MUST(self, cluster_shell(self, 0,
                             "for i in $(seq %u); do $A stream ensure s$i && seq 100 | $A pub s$i "
                             "|| exit 1; done",
                             count) == 0);
}

static void expect_records(struct cluster *self, int index, unsigned count)
{
    MUST(self, cluster_shell(self, index,
                             "for i in $(seq %u); do [ \"$($A read s$i)\" = \"$(seq 100)\" ] || "
                             "exit 1; done",
                             count) == 0);
}

TEST_WITHIN(a_dead_node_is_replaced_within_its_zone, 240)
{
    static const char *const zones[] = {"a", "b", "c", "c", "a"};
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 5);
    MUST(c, CLUSTER_CTL(c, 0, "up", "--zone", "a b") == USAGE);
    for (int i = 0; i < c->count; i++) {
        MUST(c, CLUSTER_CTL(c, i, "up", "--port", "0", "--cluster-port", c->ports[i], "--detach",
                            "--zone", zones[i], i != 0 ? "--join" : NULL, token) == 0);
        if (i == 0) {
            cluster_token(c, 0, token);
        }
    }
    cluster_wait_ok(c, 0);
    MUST(c, cluster_said(c, "\"zone\": \"b\""));
    fill(c, 12);
    MUST(c, WAIT_FOR(plan_has(c, 1, "\"moving\": 0,"), LONG) && planned(c, 2, "replicas") == 12);
    MUST(c, planned(c, 3, "replicas") == 6 && planned(c, 4, "replicas") == 6);

    cluster_crash(c, 3);
    MUST(c, WAIT_FOR(cluster_shell(c, 0, "$A cluster plan") == 0 &&
                         cluster_said(c, "repair_after: 6 streams"),
                     LONG));
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "balance=off", "repair_after=0s") != 0);
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "balance=of") == USAGE);
    MUST(c, CLUSTER_CTL(c, 1, "cluster", "set", "repair_after=3s") == 0);
    MUST(c, cluster_said(c, "\"repair_after_ms\": 3000") && cluster_said(c, "\"balance\": \"on\""));
    MUST(c, WAIT_FOR(plan_has(c, 0, "\"moving\": 0,") && planned(c, 4, "replicas") == 0, LONG));
    MUST(c, planned(c, 3, "replicas") == 12);

    /* Each stream now needs its replica in zone c. */
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "repair_after=1h") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "node", "remove", "4") == 0);
    cluster_wait_ok(c, 0);
    cluster_down(c, 1);
    expect_records(c, 0, 12);
    MUST(c, cluster_up(c, 1, NULL) == 0); /* it keeps its zone */
    cluster_wait_ok(c, 1);
    MUST(c, plan_has(c, 1, "\"zone\": \"b\"") && cluster_said(c, "\"repair_after_ms\": 3600000"));
}

static unsigned count_moves(const struct cluster *self)
{
    unsigned count = 0;
    for (int i = 0; i < self->count; i++) {
        count += cluster_count_logged(self, i, "raftd", "gets another placement") -
                 cluster_count_logged(self, i, "raftd", "why=leader");
    }
    return count;
}

static bool is_even(struct cluster *self)
{
    bool is = plan_has(self, 0, "\"moving\": 0,") && !cluster_said(self, "\"queued\"");
    for (int node = 1; is && node <= self->count; node++) {
        is = abs((int) planned(self, node, "replicas") - 18) <= 1 &&
             planned(self, node, "leads") <= 7;
    }
    return is;
}

TEST_WITHIN(new_nodes_fill_while_the_catalogue_gets_another_leader_and_restarts_move_nothing, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    int leader = 0;
    cluster_open(c, 5);
    MUST(c, cluster_up(c, 0, NULL) == 0);
    join(c, 1);
    join(c, 2);
    cluster_wait_ok(c, 0);
    fill(c, 30);
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "balance=off", "repair_after=5s") == 0);
    join(c, 3);
    join(c, 4);
    cluster_wait_ok(c, 0);
    MUST(c, WAIT_FOR(plan_has(c, 0, "\"balance_off\""), LONG) && count_moves(c) == 0);
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "balance=on") == 0);
    MUST(c, WAIT_FOR(count_moves(c) >= 8, LONG));
    while (cluster_count_logged(c, leader, "raftd", "why=balance") == 0) {
        ck_assert_int_lt(++leader, c->count);
    }
    cluster_kill(c, leader, "raftd-0");
    MUST(c, WAIT_FOR(is_even(c), LONG));

    MUST(c, CLUSTER_CTL(c, 0, "cluster", "set", "repair_after=1h") == 0);
    unsigned moves = count_moves(c);
    for (int i = 0; i < c->count; i++) {
        MUST(c, WAIT_FOR(CLUSTER_CTL(c, i, "node", "drain", "--local") == 0, LONG));
        cluster_down(c, i);
        MUST(c, cluster_up(c, i, NULL) == 0);
        cluster_wait_ok(c, i);
    }
    ck_assert_uint_eq(count_moves(c), moves);
    expect_records(c, 4, 30);
}

static bool begins_removal(struct cluster *self, const char *node)
{
    return CLUSTER_CTL(self, 1, "node", "remove", node, "--timeout", "1ms") != 0 &&
           cluster_said(self, "The removal goes on");
}

TEST_WITHIN(a_removal_goes_on_without_its_command_until_it_is_cancelled, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open_healthy(c, 5);
    fill(c, 5);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "ensure", "four", "--replicas", "4") != 0);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "set", "s1", "--replicas", "5") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "move", "s2", "--to", "5,1,2") == 0);
    MUST(c, WAIT_FOR(plan_has(c, 0, "\"moving\": 0,") && cluster_said(c, "\"manual\"") &&
                         cluster_shell(c, 0, "$A -o json stream info s1 | grep -o role | wc -l") ==
                             0 &&
                         cluster_said(c, "5"),
                     LONG));
    cluster_wait_ok(c, 0);

    /* No node can take the replica of s1, so the node stays. */
    MUST(c, WAIT_FOR(begins_removal(c, "5"), LONG));
    MUST(c, WAIT_FOR(plan_has(c, 0, "\"moving\": 0,") && planned(c, 5, "replicas") == 1, LONG));
    MUST(c, cluster_said(c, "\"removing\"") && cluster_said(c, "\"no_target\""));
    MUST(c, CLUSTER_CTL(c, 0, "cluster", "status") != 0 && cluster_said(c, "remove 5 --cancel"));
    MUST(c, CLUSTER_CTL(c, 1, "node", "remove", "5", "--cancel") == 0 && cluster_said(c, "kept"));
    cluster_wait_ok(c, 0);
    MUST(c,
         CLUSTER_CTL(c, 1, "node", "remove", "5", "--cancel") == 0 && cluster_said(c, "unchanged"));

    MUST(c, CLUSTER_CTL(c, 0, "stream", "move", "s2", "--auto") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "set", "s1", "--replicas", "3") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "ensure", "solo", "--replicas", "1") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "pub", "solo", "kept") == 0);
    MUST(c, WAIT_FOR(begins_removal(c, "1"), LONG));
    MUST(c, WAIT_FOR(plan_has(c, 1, "\"moving\": 0,") && !cluster_said(c, "\"node\": 1,"), LONG));
    MUST(c, !cluster_said(c, "\"manual\""));
    cluster_wait_ok(c, 1);
    expect_records(c, 1, 5);
    MUST(c, cluster_shell(c, 1, "$A read solo") == 0 && cluster_said(c, "kept"));
}

TEST_WITHIN(the_removal_of_one_of_three_nodes_ends_without_its_command, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open_healthy(c, 3);
    fill(c, 3);
    MUST(c, CLUSTER_CTL(c, 0, "stream", "ensure", "solo", "--replicas", "1") == 0);
    MUST(c, CLUSTER_CTL(c, 0, "pub", "solo", "kept") == 0);
    MUST(c, WAIT_FOR(begins_removal(c, "1"), LONG));
    MUST(c, WAIT_FOR(plan_has(c, 1, "\"node\": 2,") && !cluster_said(c, "\"node\": 1,"), LONG));
    expect_records(c, 1, 3);
    MUST(c, cluster_shell(c, 1, "$A read solo") == 0 && cluster_said(c, "kept"));
}

TEST_WITHIN(a_setting_is_applied_through_each_node_while_its_logd_hangs, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open_healthy(c, 3);
    for (int i = 0; i < c->count; i++) {
        char text[48];
        cluster_hang(c, i, "logd-0");
        (void) snprintf(text, sizeof(text), "repair_after=%d000s", i + 1);
        MUST(c, WAIT_FOR(CLUSTER_CTL(c, i, "cluster", "set", text) == 0, LONG));
        (void) snprintf(text, sizeof(text), "\"repair_after_ms\": %d000000", i + 1);
        MUST(c, cluster_said(c, text));
        MUST(c, WAIT_FOR(CLUSTER_CTL(c, (i + 1) % c->count, "cluster", "set") == 0, LONG));
        MUST(c, cluster_said(c, text));
        cluster_resume(c, i, "logd-0");
    }
}
