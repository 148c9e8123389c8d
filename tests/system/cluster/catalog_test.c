/* The catalogue outlives the raftd of any node: streams are made on every node while one after the
 * other is killed, and all nodes agree in the end. */
/* @rooms raftd/base raftd/requests */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <stdio.h>
#include <string.h>

#include "client/railgun.h"
#include "common/base/err.h"
#include "common/store/fs.h"
#include "common/store/steady.h"

enum { DEGRADED = 3, UNAVAILABLE = 5, LONG = 60, ROUNDS = 6 };

/* Do three nodes vote? With fewer voters, the cluster does not work without its first node. */
static bool is_safe_on(struct cluster *self, int index)
{
    int voters = 0;
    if (CLUSTER_CTL(self, index, "cluster", "status") == 0) {
        const char *at = buf_text(&self->said.out);
        while ((at = strstr(at, "\"is_voter\": true")) != NULL) {
            voters++;
            at++;
        }
    }
    return voters == 3;
}

static bool is_safe(struct cluster *self)
{
    return is_safe_on(self, 0);
}

static void ensure_everywhere(struct cluster *self, struct rg_client **clients, int round)
{
    for (int i = 0; i < self->count; i++) {
        char name[32];
        (void) snprintf(name, sizeof(name), "s%d-%d", round, i);
        int result = ERR_NO_QUORUM;
        ck_assert_msg(
            WAIT_FOR((result = rg_stream_ensure(clients[i], name, NULL, NULL)) == 0, LONG),
            "%s: %s", name, err_name(result));
    }
}

TEST_WITHIN(streams_are_made_while_each_raftd_is_killed_in_turn, 180)
{
    struct cluster cluster;
    struct rg_client *clients[3] = {NULL};
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(rg_connect(cluster.addresses[i], NULL, &clients[i]), 0);
    }
    for (int round = 0; round < ROUNDS; round++) {
        ensure_everywhere(&cluster, clients, round);
        cluster_kill(&cluster, round % 3, "raftd-0");
    }
    ensure_everywhere(&cluster, clients, ROUNDS);
    for (int i = 0; i < 3; i++) {
        for (int round = 0; round <= ROUNDS; round++) {
            for (int k = 0; k < 3; k++) {
                char name[32];
                uint64_t offset = 1;
                (void) snprintf(name, sizeof(name), "s%d-%d", round, k);
                ck_assert(WAIT_FOR(rg_publish(clients[i], name, "x", 1, &offset) == 0, LONG));
            }
        }
        rg_close(&clients[i]);
    }
    cluster_close(&cluster);
}

/* While a majority of the nodes is down, no stream can be created. Afterwards, the earlier streams
 * are there again. */
TEST_WITHIN(a_cluster_that_was_stopped_as_a_whole_continues, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 2, "stream", "ensure", "before"), 0);
    for (int i = 0; i < 3; i++) {
        cluster_down(&cluster, i);
    }
    cluster_begin(&cluster, 2, NULL); /* not ready, because the other nodes are down */
    ck_assert_int_ne(CLUSTER_CTL(&cluster, 2, "stream", "ensure", "alone"), 0);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 2, "stream", "ensure", "with-two") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 2, "pub", "before", "hello") == 0, LONG));
    cluster_close(&cluster);
}

/* Run a command in the folder of a node. */
static void in_folder(const struct cluster *self, int index, const char *command)
{
    char text[1024];
    struct process said = {0};
    (void) snprintf(text, sizeof(text), "cd '%s/data' && %s", self->homes[index].dir, command);
    ck_assert_int_eq(
        process_run(&said, LONG, (const char *const[]){"/bin/sh", "-c", text, NULL}, NULL), 0);
    process_release(&said);
}

TEST_WITHIN(a_founder_without_its_log_gets_it_from_the_others, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "before"), 0);
    cluster_down(&cluster, 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "stream", "ensure", "meanwhile") == 0, LONG));
    in_folder(&cluster, 0, "rm -r raftd/journal");
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
        ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
        ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "pub", "before", "hello") == 0, LONG));
        ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 2, "pub", "meanwhile", "hello") == 0, LONG));
        cluster_down(&cluster, 0);
    }
    cluster_close(&cluster);
}

/* If node 2 were removed while node 3 is down, node 1 would have no majority and could never change
 * the catalogue again. */
TEST_WITHIN(a_node_that_the_majority_needs_is_not_removed, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    cluster_down(&cluster, 2);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "status") == DEGRADED, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "2"), UNAVAILABLE);
    ck_assert_msg(strstr(buf_text(&cluster.said.err), "no majority") != NULL, "%s",
                  buf_text(&cluster.said.err));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "3"), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "two nodes are left"));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "node", "remove", "2") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "alone") == 0, LONG));
    cluster_close(&cluster);
}

TEST_WITHIN(the_voter_of_two_nodes_is_removed_only_after_a_third_has_joined, 180)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 3);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "one", "--replicas", "1"), 0);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), 0);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_ne(CLUSTER_CTL(&cluster, i, "node", "remove", "1"), 0);
        ck_assert_msg(strstr(buf_text(&cluster.said.err), "Let a third node join") != NULL, "%s",
                      buf_text(&cluster.said.err));
    }
    cluster_wait_ok(&cluster, 0); /* the refusal has not drained it */
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(cluster_up(&cluster, 2, token), 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "node", "remove", "1") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "pub", "one", "x") == 0, LONG));
    cluster_close(&cluster);
}

/* Node 1 founded the cluster, and is down. */
TEST_WITHIN(a_machine_joins_through_any_node, 180)
{
    struct cluster cluster;
    char of_first[CLUSTER_TOKEN_SIZE];
    char of_third[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 5);
    cluster.count = 3;
    cluster_start(&cluster);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    cluster_token(&cluster, 0, of_first);
    cluster_down(&cluster, 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 2, "cluster", "token") == 0, LONG));
    cluster_token(&cluster, 2, of_third);
    cluster.count = 5;
    cluster_begin(&cluster, 3, of_first); /* not ready, because node 1 is down */
    (void) cluster_up(&cluster, 4, of_third);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 3, "stream", "ensure", "made-on-4") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 4, "stream", "ensure", "made-on-5") == 0, LONG));
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "status") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 4, "pub", "made-on-4", "hello") == 0, LONG));
    cluster_close(&cluster);
}

/* The first node passes on its leadership before it ends, so the others need not wait for a
 * timeout. */
TEST_WITHIN(a_leader_that_is_stopped_hands_over_first, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    cluster_down(&cluster, 0);
    in_folder(&cluster, 0, "sed -n '/draining/,$p' ../log/raftd.log | grep -q 'leader .* changed'");
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "es", "ensure", "topics"), 0);
    cluster_close(&cluster);
}

/* The first node founded the cluster and leads it. No stream needs it. */
TEST_WITHIN(the_first_node_is_removed_like_any_other, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 4);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "node", "remove", "1") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 3, "es", "ensure", "topics") == 0, LONG));
    ck_assert(WAIT_FOR(is_safe_on(&cluster, 3), LONG));
    ck_assert_ptr_null(strstr(buf_text(&cluster.said.out), "\"node\": 1,"));
    cluster_close(&cluster);
}

TEST_WITHIN(a_removal_whose_answer_is_lost_is_asked_for_again, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 4);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    cluster_hang(&cluster, 0, "raftd-0");
    ck_assert_msg(CLUSTER_CTL(&cluster, 1, "node", "remove", "4") == 0, "%s",
                  buf_text(&cluster.said.err));
    cluster_resume(&cluster, 0, "raftd-0");
    cluster_close(&cluster);
}

/* Stop the node, and put the steady clock of its raftd a month ahead. */
static void stop_with_clock_ahead(struct cluster *self, int index)
{
    char dir[300];
    bool found;
    cluster_down(self, index);
    (void) snprintf(dir, sizeof(dir), "%s/data/raftd", self->homes[index].dir);
    int dir_fd = fs_open_dir(dir);
    struct steady *steady = steady_open(dir_fd, timesource_system(), &found);
    ck_assert(found);
    steady_begin_at(steady, steady_us(steady) + UINT64_C(30) * 24 * 3600 * 1000000);
    steady_close(&steady);
    fs_close(dir_fd);
}

/* The second node sees the deletion at once, the third when it catches up. */
TEST_WITHIN(a_new_leader_whose_clock_is_ahead_does_not_end_a_grace_period_early, 180)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    stop_with_clock_ahead(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), 0);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    stop_with_clock_ahead(&cluster, 2);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "delete", "orders", "--yes", "orders"), 0);
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    ck_assert(WAIT_FOR(is_safe(&cluster), LONG));
    cluster_down(&cluster, 0);
    /* A new leader looks for ended grace periods first. */
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "es", "ensure", "topics") == 0, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "undelete", "orders"), 0);
    cluster_close(&cluster);
}
