/* What a cluster says about its health, and when it lets a node be drained or removed. */
#include <signal.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { LONG = 60, FAILED = 1, DEGRADED = 3, UNAVAILABLE = 5 };

#define EXPECT(cluster, fact)                                                                      \
    ck_assert_msg(fact, "%s: %.1500s%.500s", #fact, buf_text(&(cluster)->said.out),                \
                  buf_text(&(cluster)->said.err))

static bool status_has(struct cluster *cluster, int index, int code, const char *text)
{
    return CLUSTER_CTL(cluster, index, "cluster", "status") == code && cluster_said(cluster, text);
}

static void start_with_stream(struct cluster *cluster)
{
    cluster_start(cluster);
    cluster_wait_ok(cluster, 0);
    EXPECT(cluster, cluster_shell(cluster, 0,
                                  "$A --namespace shop stream ensure orders && "
                                  "seq 123 | $A --namespace shop pub orders") == 0);
    EXPECT(cluster, CLUSTER_CTL(cluster, 0, "cluster", "status", "--wait") == 0);
}

TEST_WITHIN(every_display_shows_that_the_majority_is_gone, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    start_with_stream(c);
    EXPECT(c, cluster_said(c, "\"version\": \"" RAILGUN_VERSION "\"") &&
                  cluster_said(c, "\"level\": "));
    EXPECT(c,
           WAIT_FOR(cluster_page_has(c, 1, "raftd-0", "/metrics", "\nrailgun_health 0\n"), LONG));
    cluster_crash(c, 1);
    cluster_crash(c, 2);
    EXPECT(c, status_has(c, 0, UNAVAILABLE, "\"no_catalog_leader\"") &&
                  cluster_said(c, "shop/orders"));
    EXPECT(c,
           WAIT_FOR(status_has(c, 0, UNAVAILABLE, "nodes 1, 2 (no answer), 3 (no answer)"), LONG));
    EXPECT(c, CLUSTER_CTL(c, 0, "status") == 0 && cluster_said(c, "\"health\": \"no quorum\""));
    EXPECT(c, CLUSTER_CTL(c, 0, "doctor") == FAILED && cluster_said(c, "no quorum"));
    EXPECT(c, CLUSTER_CTL(c, 0, "cluster", "status", "--wait", "--timeout", "1ms") == UNAVAILABLE);
    EXPECT(c, cluster_page_has(c, 0, "raftd-0", "/metrics", "\nrailgun_health 2\n"));
    EXPECT(c,
           cluster_said(c, "{reason=\"node_down\"} 2\n") && cluster_said(c, "_without_leader 1\n"));
    EXPECT(c, cluster_page_has(c, 0, "frontd-0", "/api/cluster", "\"state\": \"no quorum\""));
    EXPECT(c, cluster_page_has(c, 0, "frontd-0", "/readyz", " 200 "));
    EXPECT(c,
           WAIT_FOR(CLUSTER_CTL(c, 0, "--namespace", "shop", "stream", "ls") == 0 &&
                        cluster_said(c, "\"records\": null") && cluster_said(c, "cluster status"),
                    LONG));
    EXPECT(c, WAIT_FOR(CLUSTER_CTL(c, 0, "--namespace", "shop", "stream", "info", "orders") ==
                               UNAVAILABLE &&
                           cluster_said(c, "replicas are on nodes "),
                       LONG));
    EXPECT(c, !cluster_said(c, "message IDs"));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "2") == UNAVAILABLE &&
                  cluster_said(c, "cluster recover"));
}

TEST_WITHIN(a_hung_daemon_is_reported_at_once_and_no_other_node_is_drained, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    start_with_stream(c);
    cluster_hang(c, 2, "logd-0");
    EXPECT(c, status_has(c, 2, DEGRADED, "logd-0 of node 3 is down"));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "drain", "2") == UNAVAILABLE &&
                  cluster_said(c, "shop/orders"));
    cluster_resume(c, 2, "logd-0");
    cluster_wait_ok(c, 0);
    cluster_hang(c, 2, "raftd-0");
    EXPECT(c, status_has(c, 2, UNAVAILABLE, "raftd-0 of this node"));
    EXPECT(c, status_has(c, 1, DEGRADED, "raftd-0 of node 3"));
    EXPECT(c, cluster_shell(c, 1, "$A -o table node ls") == 0 && cluster_said(c, "partly down"));
    EXPECT(c, cluster_shell(
                  c, 2,
                  "$A -o table status | grep -E \"raftd-0 +down +$(<$D/run/raftd-0.lock) \"") == 0);
    cluster_resume(c, 2, "raftd-0");
}

TEST_WITHIN(of_two_drains_at_once_only_one_passes, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    start_with_stream(c);
    EXPECT(c, cluster_shell(c, 0, "$A node drain 2 & $A node drain 3 & wait") == 0);
    EXPECT(c, cluster_said(c, "is drained") && cluster_said(c, "--force"));
    EXPECT(c, cluster_shell(c, 0, "$A -o json node ls | grep -c 'is_drained.: true'") == 0);
    ck_assert_str_eq(buf_text(&c->said.out), "1\n");
    EXPECT(c, status_has(c, 0, DEGRADED, "\"node_drained\""));
}

TEST_WITHIN(a_node_is_removed_after_its_replicas_have_moved_or_by_force, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 5);
    start_with_stream(c);
    EXPECT(c, cluster_shell(c, 0,
                            "A=\"$A --namespace shop\"; $A stream move orders --to 1,2,3 && "
                            "until $A -o json stream info orders | grep -q 'copying.: false'; do "
                            "$A cluster status; done >/dev/null") == 0);
    cluster_hang(c, 4, "logd-0");
    EXPECT(c, CLUSTER_CTL(c, 0, "--namespace", "shop", "stream", "move", "orders", "--to",
                          "1,4,5") == 0);
    EXPECT(c, WAIT_FOR(cluster_shell(c, 0,
                                     "$A --namespace shop -o json stream info orders | tr -d '\\n' "
                                     "| grep 'leaving.*node.: [23]'") == 0,
                       LONG));
    cluster_resume(c, 4, "logd-0");
    EXPECT(c, cluster_shell(c, 0,
                            "A=\"$A --namespace shop\"; $A stream move orders --to 1,4,5 && "
                            "until $A -o json stream info orders | grep -q 'copying.: false'; do "
                            "$A cluster status; done >/dev/null") == 0);
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "5") == 0);
    EXPECT(c, CLUSTER_CTL(c, 0, "--namespace", "shop", "stream", "info", "orders") == 0);
    EXPECT(c, cluster_said(c, "\"copying\": false") && !cluster_said(c, "\"node\": 5"));
    EXPECT(c, WAIT_FOR(cluster_page_has(c, 4, "frontd-0", "/readyz", " 503 "), LONG));
    cluster_wait_ok(c, 0);
    EXPECT(c, cluster_shell(c, 0,
                            "A=\"$A --namespace shop\"; $A stream move orders --to 1,2,4 && "
                            "until $A -o json stream info orders | grep -q 'copying.: false'; do "
                            "$A cluster status; done >/dev/null") == 0);
    cluster_crash(c, 3); /* until that is known, a removal first moves the replica to node 3 */
    EXPECT(c, WAIT_FOR(cluster_shell(c, 0,
                                     "$A --namespace shop stream info orders | "
                                     "grep '^ *4 .* down'") == 0,
                       LONG));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "2") == UNAVAILABLE &&
                  cluster_said(c, "shop/orders"));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "2", "--accept-loss") == 0);
    EXPECT(c, cluster_said(c, "keep node 2 switched off"));
}

TEST_WITHIN(a_removal_says_that_streams_are_left_with_too_few_replicas, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 4);
    start_with_stream(c);
    EXPECT(c, cluster_shell(c, 0,
                            "A=\"$A --namespace shop\"; $A stream move orders --to 1,2,3 && "
                            "until $A -o json stream info orders | grep -q 'copying.: false'; do "
                            "$A cluster status; done >/dev/null") == 0);
    cluster_hang(c, 3, "logd-0"); /* so no node can take a new replica */
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "3", "--timeout", "1s") == UNAVAILABLE &&
                  cluster_said(c, "Run the command again"));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "3", "--accept-loss") == 0 &&
                  cluster_said(c, "1 stream has too few"));
    EXPECT(c,
           CLUSTER_CTL(c, 0, "node", "drain", "2") == UNAVAILABLE &&
               cluster_said(c, "has replaced it")); /* CAUSE_MAJORITY_NEEDED, CAUSE_NOT_REPLACED */
    cluster_resume(c, 3, "logd-0");
}

TEST_WITHIN(a_dead_node_with_an_only_replica_is_removed_only_if_the_loss_is_accepted, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open_healthy(c, 3);
    EXPECT(c, CLUSTER_CTL(c, 0, "stream", "ensure", "solo", "--replicas", "1") == 0);
    cluster_crash(c, 0); /* a single replica is on the oldest node */
    EXPECT(c, WAIT_FOR(status_has(c, 1, UNAVAILABLE, "only replica on node 1 (no answer)"), LONG));
    EXPECT(c, WAIT_FOR(CLUSTER_CTL(c, 1, "node", "remove", "1") == FAILED, LONG));
    EXPECT(c, cluster_said(c, "add --accept-loss"));
    EXPECT(c, CLUSTER_CTL(c, 1, "node", "remove", "1", "--accept-loss") == 0);
    EXPECT(c, WAIT_FOR(status_has(c, 1, UNAVAILABLE, "too few of their nodes are left"), LONG));
}

TEST_WITHIN(a_cut_link_between_two_followers_is_reported_at_once, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    if (!links_open(c)) {
        return;
    }
    start_with_stream(c);
    links_cut(c, 1, 2, true);
    EXPECT(c, status_has(c, 0, DEGRADED, "node 2 cannot reach node 3"));
    links_cut(c, 1, 2, false);
    cluster_wait_ok(c, 2);
}

TEST_WITHIN(a_drain_waits_until_a_replaced_disk_has_its_replicas_again, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    start_with_stream(c);
    cluster_down(c, 2);
    cluster_wipe_disk(c, 2, "data/logd");
    ck_assert_int_eq(cluster_up(c, 2, NULL), 0);
    EXPECT(c, WAIT_FOR(CLUSTER_CTL(c, 0, "node", "drain", "2") == 0, LONG));
    cluster_down(c, 1);
    EXPECT(c, cluster_shell(c, 0, "$A --namespace shop read orders | wc -l") == 0);
    ck_assert_str_eq(buf_text(&c->said.out), "123\n");
}

static unsigned count_replacements(const struct cluster *cluster)
{
    unsigned count = 0;
    for (int i = 0; i < cluster->count; i++) {
        count += cluster_count_logged(cluster, i, "raftd", "why=replace");
    }
    return count;
}

TEST_WITHIN(the_founder_does_not_name_its_replaced_disk_after_a_restart, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    start_with_stream(c);
    cluster_down(c, 0);
    cluster_wipe_disk(c, 0, "data/logd");
    ck_assert_int_eq(cluster_up(c, 0, NULL), 0);
    ck_assert(WAIT_FOR(count_replacements(c) != 0, LONG));
    cluster_wait_ok(c, 1);
    unsigned before = count_replacements(c);
    cluster_hang(c, 0, "logd-0"); /* so raftd knows only what it has saved */
    ck_assert_int_eq(kill(cluster_pid(c, 0, "raftd-0"), SIGKILL), 0);
    ck_assert(!WAIT_FOR(count_replacements(c) != before, 6));
    cluster_resume(c, 0, "logd-0");
    cluster_wait_ok(c, 1);
}

TEST_WITHIN(a_node_is_not_ready_until_it_has_caught_up_once, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    cluster_open(c, 3);
    if (!links_open(c)) {
        return;
    }
    start_with_stream(c);
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "drain", "2") == 0); /* so node 1 will lead the stream */
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "drain", "3", "--force") == 0);
    cluster_down(c, 2);
    links_part(c, 0, 2, true);
    cluster_begin(c, 2, NULL);
    EXPECT(c, WAIT_FOR(cluster_page_has(c, 2, "frontd-0", "/readyz", "catching up"), LONG));
    EXPECT(c, cluster_said(c, " 503 ") && cluster_page_has(c, 1, "frontd-0", "/readyz", " 200 "));
    links_part(c, 0, 2, false);
    EXPECT(c, WAIT_FOR(cluster_page_has(c, 2, "frontd-0", "/readyz", " 200 "), LONG));
}
