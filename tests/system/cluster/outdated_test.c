/* The catalogue changes while a node cannot learn of it: the node must not go on as before, and the
 * answer names it. What has not changed keeps working. A deleted stream leaves all replicas. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

enum { LONG = 60, NAME_SIZE = 16 };

#define SHELL(cluster, index, ...)                                                                 \
    ck_assert_msg(cluster_shell((cluster), (index), __VA_ARGS__) == 0, "%s%s",                     \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

static bool is_led_by(struct cluster *cluster, const char *stream, int node)
{
    return cluster_shell(cluster, 0, "$A stream info %s | grep -q '^ *%d  *leader'", stream,
                         node) == 0;
}

/* Create streams with these options until this node leads one. */
static void make_on(struct cluster *cluster, int node, const char *prefix, const char *options,
                    char name[NAME_SIZE])
{
    int number = 0;
    do {
        ck_assert_int_lt(++number, 50);
        (void) snprintf(name, NAME_SIZE, "%s%d", prefix, number); /* it fits */
        SHELL(cluster, 0, "$A stream ensure %s %s", name, options);
    } while (!is_led_by(cluster, name, node));
}

static bool has_records(struct cluster *cluster, const char *stream, int count)
{
    return cluster_shell(cluster, 0, "[ $($A read %s | wc -l) = %d ]", stream, count) == 0;
}

TEST_WITHIN(a_leader_whose_raftd_hangs_does_not_use_old_settings, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char fenced[NAME_SIZE];
    char limited[NAME_SIZE];
    char queue[NAME_SIZE];
    char replaced[NAME_SIZE];
    cluster_open_healthy(&cluster, 3);
    make_on(&cluster, 3, "fenced", "--fence old", fenced);
    make_on(&cluster, 3, "limited", "--max-records 5", limited);
    make_on(&cluster, 3, "queue", "--retention acked", queue);
    make_on(&cluster, 3, "replaced", "", replaced);
    SHELL(&cluster, 0, "$A group ensure %s first && $A stream ensure clock --max-records 1", queue);
    cluster_hang(&cluster, 2, "raftd-0");

    SHELL(&cluster, 0, "$A stream set %s --fence new", fenced);
    ck_assert(process_complained(&cluster.said, "not confirmed by node 3:"));
    ck_assert_int_ne(cluster_shell(&cluster, 2, "$A pub %s x --fence old", fenced), 0);
    ck_assert(process_complained(&cluster.said, "FENCED"));
    SHELL(&cluster, 2, "$A pub %s x --fence new", fenced);

    SHELL(&cluster, 0, "$A stream set %s --max-records 1000 && seq 50 | $A pub %s", limited,
          limited);
    SHELL(&cluster, 0,
          "$A group ensure %s second && seq 3 | $A pub %s && $A consume %s -g first -n 3", queue,
          queue, queue);
    SHELL(&cluster, 0, "$A stream delete %s --yes %s --now && $A stream ensure %s", replaced,
          replaced, replaced);
    /* frontd may already use another node's raftd, but the record must not go to the old stream */
    if (cluster_shell(&cluster, 2, "$A pub %s new", replaced) == 0) {
        ck_assert(has_records(&cluster, replaced, 1));
    }

    /* retention has had its turn when it has trimmed a stream that was written later */
    SHELL(&cluster, 0, "seq 3 | $A pub clock");
    ck_assert(WAIT_FOR(has_records(&cluster, "clock", 1), LONG));
    cluster_resume(&cluster, 2, "raftd-0");
    ck_assert(has_records(&cluster, limited, 50));
    ck_assert(has_records(&cluster, queue, 3));
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 2, "$A pub %s kept", replaced) == 0, LONG));
    SHELL(&cluster, 0, "$A stream set %s --fence newer", fenced);
    ck_assert(!process_complained(&cluster.said, "not confirmed"));
}

/* frontd does not ask the nodes again for a revision that all of them have confirmed. */
TEST_WITHIN(a_repeated_declaration_names_a_node_only_while_it_lacks_the_change, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char name[NAME_SIZE];
    cluster_open_healthy(&cluster, 3);
    make_on(&cluster, 1, "orders", "", name);
    SHELL(&cluster, 0, "$A stream ensure %s", name);
    cluster_hang(&cluster, 2, "raftd-0");
    for (int i = 0; i < 3; i++) { /* only the first command changes the catalogue */
        SHELL(&cluster, 0, "$A group ensure %s billing", name);
        ck_assert(process_complained(&cluster.said, "not confirmed by node 3:"));
    }
    cluster_resume(&cluster, 2, "raftd-0");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A group ensure %s billing", name) == 0 &&
                           !process_complained(&cluster.said, "not confirmed"),
                       LONG));
}

/* Add a user, and keep its connection string for this node in a file in the first node's folder. */
static void add_user(struct cluster *cluster, int index, const char *name)
{
    char address[32];
    cluster_plain_address(cluster, index, address);
    SHELL(cluster, 0,
          "umask 077; $A user add %s --role consume,write | grep -o 'railgun://[^ ]*' | "
          "sed 's|@[^/]*/|@%s/|' > $D/%s && [ -s $D/%s ]",
          name, address, name, name);
}

TEST_WITHIN(an_outdated_node_stops_only_what_has_changed, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char same[NAME_SIZE];
    char changed[NAME_SIZE];
    cluster_open_healthy(&cluster, 3);
    make_on(&cluster, 1, "same", "--replicas 1", same);
    make_on(&cluster, 1, "changed", "--replicas 1", changed);
    add_user(&cluster, 0, "former");
    pid_t logd = cluster_pid(&cluster, 0, "logd-0");
    cluster_hang(&cluster, 0, "raftd-0");

    SHELL(&cluster, 1, "$A stream set %s --fence new", changed);
    SHELL(&cluster, 0, "$A --server file:$D/former pub %s hello", same);
    ck_assert_int_ne(cluster_shell(&cluster, 1, "$A pub %s x --fence new", changed), 0);
    ck_assert(process_complained(&cluster.said, "NO_QUORUM"));

    /* a logd that starts without raftd may hear only of its own node's frontd */
    ck_assert_int_eq(kill(logd, SIGKILL), 0);
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A pub %s x --fence old", changed), 0);
    ck_assert_msg(process_complained(&cluster.said, "NO_QUORUM"), "%s",
                  buf_text(&cluster.said.err));
    SHELL(&cluster, 0, "$A pub %s again", same);

    ck_assert_int_eq(cluster_shell(&cluster, 1, "$A user delete former --yes former"), 5);
    ck_assert(process_complained(&cluster.said, "no answer from node 1"));
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A --server file:$D/former read %s", same), 0);
    ck_assert(!process_said(&cluster.said, "hello"));

    cluster_resume(&cluster, 0, "raftd-0");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A pub %s x --fence new", changed) == 0, LONG));
}

TEST_WITHIN(without_the_catalogues_majority_streams_work_and_only_finished_jobs_go, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    SHELL(&cluster, 0, "$A stream ensure logs --max-records 5 && $A group ensure logs all");
    SHELL(&cluster, 0,
          "for s in true false; do $A stream ensure $s --retention acked --remove-acked=$s "
          "--max-records 5 --refuse-when-full && $A group ensure $s all || exit; done");
    add_user(&cluster, 2, "worker");
    cluster_hang(&cluster, 0, "raftd-0");
    cluster_hang(&cluster, 1, "raftd-0");

    /* this fails only after some seconds: all leases are over by then */
    ck_assert_int_ne(cluster_shell(&cluster, 2, "$A stream ensure other"), 0);
    SHELL(&cluster, 0, "seq 20 | $A --server file:$D/worker pub logs");
    ck_assert_int_ne(cluster_shell(&cluster, 2, "$A stream ensure other"), 0);
    SHELL(&cluster, 0, "[ $($A --server file:$D/worker consume logs -g all -n 20 | wc -l) = 20 ]");
    SHELL(&cluster, 0,
          "for s in true false; do seq 5 | $A pub $s && $A consume $s -g all -n 5 || exit; done");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A pub true job") == 0, LONG));
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A pub false job") == 0, LONG));

    cluster_resume(&cluster, 0, "raftd-0");
    ck_assert(WAIT_FOR(has_records(&cluster, "logs", 5), LONG));
    cluster_resume(&cluster, 1, "raftd-0");
}

static bool has_left(struct cluster *cluster, int index, int streams)
{
    return cluster_shell(
               cluster, index,
               "[ $(awk '$2 == 4294967295 { n = split($1, r, /-/); all += r[n] - r[1] + 1 } "
               "END { print all }' $D/data/logd/removed-replicas) = %d ]",
               streams) == 0;
}

TEST_WITHIN(a_stream_without_a_majority_is_deleted_on_every_replica, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *client = NULL;
    cluster_open_healthy(&cluster, 3);
    SHELL(&cluster, 0,
          "mkdir $D/store && $A store set dir:$D/store && for s in a b kept; do "
          "$A stream ensure $s && $A pub $s hello || exit; done; $A store ship --wait && "
          "[ $(find $D/store/s -type f | wc -l) = 3 ]");
    SHELL(&cluster, 0, "$A stream ensure jobs --retention acked");
    cluster_hang(&cluster, 1, "logd-0");
    cluster_hang(&cluster, 2, "logd-0");

    /* for all that node 1 knows, the other two still take publishes */
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A group ensure jobs late"), 0);
    ck_assert_int_ne(cluster_shell(&cluster, 0, "$A stream ensure a --version 2 --fence new"), 0);
    ck_assert(process_complained(&cluster.said, "no answer from node 2, node 3"));
    ck_assert_int_eq(rg_connect(cluster.addresses[0], NULL, &client), 0);
    ck_assert_int_eq(rg_stream_delete(client, "b"), RG_ERR_TIMEOUT);
    rg_close(&client);
    SHELL(&cluster, 0, "$A stream delete b --yes b --now && $A stream delete a --yes a --now");
    ck_assert(process_complained(&cluster.said, "not confirmed by node 2, node 3:"));
    ck_assert(WAIT_FOR(has_left(&cluster, 0, 2), LONG));
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0, "[ $(find $D/store/s -type f | wc -l) = 1 ]") == 0, LONG));

    cluster_resume(&cluster, 1, "logd-0");
    cluster_crash(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    ck_assert(WAIT_FOR(has_left(&cluster, 1, 2) && has_left(&cluster, 2, 2), LONG));
    cluster_kill(&cluster, 0, "logd-0");
    cluster_wait_ok(&cluster, 0);
    SHELL(&cluster, 0, "[ $($A read kept) = hello ] && [ $(find $D/store/s -type f | wc -l) = 1 ]");
}

TEST_WITHIN(a_change_of_the_authorities_names_a_node_whose_raftd_hangs, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    SHELL(&cluster, 0, "$A cert ls | awk 'NR == 2 {print $1}' > $D/pin && $A cert rotate");
    cluster_hang(&cluster, 2, "raftd-0");
    SHELL(&cluster, 0, "$A cert retire $(cat $D/pin)");
    ck_assert(process_complained(&cluster.said, "node 3: a node that hangs"));
    cluster_resume(&cluster, 2, "raftd-0");
}
