/* A node with an empty disk takes the place of the member that had its address. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { LONG = 60 };

#define EXPECT(cluster, fact)                                                                      \
    ck_assert_msg(fact, "%s: %.1500s%.500s", #fact, buf_text(&(cluster)->said.out),                \
                  buf_text(&(cluster)->said.err))

static bool is_ready(struct cluster *c, int index)
{
    return cluster_page_has(c, index, "raftd-0", "/readyz", " 200 ") &&
           cluster_page_has(c, index, "frontd-0", "/readyz", " 200 ");
}

static bool has_records(struct cluster *c, int index, const char *stream)
{
    return cluster_shell(c, index, "[ $($A read %s | wc -l) = 100 ]", stream) == 0;
}

static void open_with_stream(struct cluster *c, int count)
{
    cluster_open_healthy(c, count);
    EXPECT(c, cluster_shell(c, 0, "$A stream ensure orders && seq 100 | $A pub orders") == 0);
    cluster_wait_ok(c, 0);
}

/* The machine stops, and gets a new system with the same address. */
static void reinstall(struct cluster *c, int index, const char *token)
{
    cluster_crash(c, index);
    cluster_copy_disk(c, index, "data");
    cluster_wipe_disk(c, index, "data");
    cluster_wipe_disk(c, index, "run");
    cluster_begin(c, index, token);
}

TEST_WITHIN(each_machine_is_reinstalled_as_soon_as_the_last_one_is_ready, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    open_with_stream(c, 3);
    for (int i = 2; i >= 0; i--) {
        cluster_token(c, (i + 1) % 3, token);
        reinstall(c, i, token);
        EXPECT(c, WAIT_FOR(is_ready(c, i), LONG));
    }
    cluster_wait_ok(c, 0); /* so the three old members were removed */
    EXPECT(c, has_records(c, 0, "orders"));
    EXPECT(c, CLUSTER_CTL(c, 0, "node", "remove", "1") == 0); /* a script may still do that */

    /* Without a quorum, only raftd is not ready. */
    cluster_crash(c, 1);
    cluster_crash(c, 2);
    EXPECT(c, WAIT_FOR(cluster_page_has(c, 0, "raftd-0", "/readyz", "no quorum"), LONG));
    EXPECT(c, cluster_page_has(c, 0, "raftd-0", "/metrics", "\nrailgun_ready 0\n"));
    EXPECT(c, cluster_page_has(c, 0, "frontd-0", "/readyz", " 200 "));
    cluster_begin(c, 1, NULL);
    EXPECT(c, WAIT_FOR(is_ready(c, 0), LONG));
}

TEST_WITHIN(a_member_with_an_only_replica_is_kept_until_its_disk_returns, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    open_with_stream(c, 3);
    EXPECT(c,
           cluster_shell(c, 0, "$A stream ensure one --replicas 1 && seq 100 | $A pub one") == 0);
    cluster_token(c, 1, token);
    reinstall(c, 0, token);
    EXPECT(c, WAIT_FOR(cluster_count_logged(c, 0, "logd", "all replicas of a stream") != 0, LONG));
    EXPECT(c, CLUSTER_CTL(c, 1, "cluster", "status") != 0 && cluster_said(c, "\"node_replaced\""));
    EXPECT(c, cluster_page_has(c, 0, "frontd-0", "/readyz", "replicas of node 1 yet"));

    cluster_crash(c, 0);
    cluster_restore_disk(c, 0, "data");
    cluster_wipe_disk(c, 0, "run");
    cluster_begin(c, 0, NULL);
    cluster_wait_ok(c, 1); /* so node 4 was removed */
    EXPECT(c, WAIT_FOR(is_ready(c, 0), LONG));
    EXPECT(c, has_records(c, 0, "one") && has_records(c, 0, "orders"));
}

TEST_WITHIN(a_cluster_of_two_stays_one_of_two, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    open_with_stream(c, 2);
    cluster_token(c, 0, token);
    reinstall(c, 1, token);
    EXPECT(c, WAIT_FOR(is_ready(c, 1), LONG));
    EXPECT(c, CLUSTER_CTL(c, 1, "stream", "ensure", "later") == 0);
    cluster_wait_ok(c, 0);
    EXPECT(c, has_records(c, 1, "orders"));
}

/* The fourth machine claims the address of the first, as a clone with an empty disk would. */
static int join_as_first(struct cluster *c, const char *token)
{
    return cluster_shell(c, 3,
                         "RAILGUN_RAFTD_CLUSTER_ADVERTISE=10.9.0.1 $A up --detach --port 0 "
                         "--cluster-port %s --join %s",
                         c->ports[0], token);
}

static void cut_first(const struct cluster *c, bool is_cut)
{
    for (int i = 1; i < c->count; i++) {
        links_part(c, 0, i, is_cut);
    }
}

TEST_WITHIN(a_member_that_runs_keeps_its_address_and_one_that_is_cut_off_its_records, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(c, 4);
    if (!links_open(c)) {
        return;
    }
    c->count = 3;
    cluster_start(c);
    c->count = 4;
    cluster_wait_ok(c, 0);
    EXPECT(c,
           cluster_shell(c, 0, "$A stream ensure one --replicas 1 && seq 100 | $A pub one") == 0);
    cluster_token(c, 1, token);
    EXPECT(c, join_as_first(c, token) != 0 && cluster_said(c, "has the same address"));

    cut_first(c, true);
    EXPECT(c, WAIT_FOR(join_as_first(c, token) == 0, LONG));
    EXPECT(c, WAIT_FOR(cluster_page_has(c, 3, "frontd-0", "/readyz", "of node 1 yet"), LONG));
    cut_first(c, false);
    EXPECT(c, WAIT_FOR(has_records(c, 1, "one"), LONG));
    cluster_crash(c, 3);
    cluster_wait_ok(c, 1);
    EXPECT(c, is_ready(c, 0) && has_records(c, 0, "one"));
}
