/* Replicas move to other nodes while daemons, disks and links fail. The journals are small, so new
 * replicas need a snapshot and chunks. No daemon may end because of a move. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/history.h"
#include "tests/system/lib/links.h"
#include "tests/system/lib/load.h"
#include "tests/system/lib/machine.h"

enum { LONG = 90, PROGRESS = 100 };

static const char *const COPIES = "a replica of a stream copies entries";

#define SHELL(cluster, ...)                                                                        \
    ck_assert_msg(cluster_shell((cluster), 0, __VA_ARGS__) == 0, "%s%s",                           \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

/* The stream of all tests, in a second namespace, and a command that publishes its lines. */
#define S        "$A -N shop "
#define PUBLISH  S "pub s --file $D/lines --id 'r{n}' --rate 1000"
#define POSITION S "group info s work -o json | grep -oE '\"(floor|holes|lag|delayed)\": [0-9]+'"
enum { FILLED = 600 };

static void open_small(struct cluster *cluster, int count)
{
    static const char *const settings[][2] = {
        {"RAILGUN_LOGD_JOURNAL_FILE_SIZE", "2M"},
        {"RAILGUN_LOGD_JOURNAL_RESERVE", "2M"},
        {"RAILGUN_LOGD_JOURNAL_RELEASE_INTERVAL", "50ms"},
        {"RAILGUN_LOGD_HISTORY_JOURNAL", "1M"},
        {"RAILGUN_LOGD_DB_SAVE_INTERVAL", "50ms"},
        {"RAILGUN_LOGD_LIMITS_BATCH_SIZE", "512K"},
        {"RAILGUN_LOGD_LIMITS_RECORD_SIZE", "64K"},
    };
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        ck_assert_int_eq(setenv(settings[i][0], settings[i][1], 1), 0);
    }
    cluster_open(cluster, count);
}

/* Are there complete replicas on exactly these nodes? */
static bool is_on(struct cluster *cluster, const char *space, const char *stream, const char *nodes)
{
    char node[20];
    bool all = CLUSTER_CTL(cluster, 0, "-N", space, "stream", "info", stream) == 0 &&
               cluster_said(cluster, "\"copying\": false");
    for (int i = 1; i <= cluster->count; i++) {
        (void) snprintf(node, sizeof(node), "\"node\": %d", i);
        all = all && cluster_said(cluster, node) == (strchr(nodes, '0' + i) != NULL);
    }
    return all;
}

static void begin_move(struct cluster *cluster, const char *space, const char *stream,
                       const char *nodes)
{
    ck_assert(WAIT_FOR(
        CLUSTER_CTL(cluster, 0, "-N", space, "stream", "move", stream, "--to", nodes) == 0, LONG));
}

static void move(struct cluster *cluster, const char *nodes)
{
    begin_move(cluster, "shop", "s", nodes);
    ck_assert_msg(WAIT_FOR(is_on(cluster, "shop", "s", nodes), LONG), "%s",
                  buf_text(&cluster->said.out));
}

static bool has_released(struct cluster *cluster, int index)
{
    return cluster_count_logged(cluster, index, "logd", "journal files released") != 0;
}

static void start_filled(struct cluster *cluster)
{
    cluster_start(cluster);
    cluster_wait_ok(cluster, 0);
    SHELL(cluster, S "stream ensure s --dedup optional");
    move(cluster, "1,2,3");
    SHELL(cluster,
          "head -c 9000000 /dev/urandom | base64 -w 20000 >$D/lines && " PUBLISH " && " S
          "read s -n %d | cksum >$D/sum",
          FILLED);
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(has_released(cluster, i), LONG));
    }
}

/* `kills`: how many daemons the test has killed. */
static void check_end(struct cluster *cluster, unsigned kills)
{
    unsigned starts = 0;
    SHELL(cluster, S "read s -n %d | cksum | cmp - $D/sum", FILLED);
    ck_assert(WAIT_FOR(cluster_shell(cluster, 0, S "stream verify s") == 0, LONG));
    for (int i = 0; i < cluster->count; i++) {
        starts += cluster_count_logged(cluster, i, "logd", "journal open");
    }
    ck_assert_uint_eq(starts, (unsigned) cluster->count + kills);
}

/* At the end, each replica is a copy, and the first node has got the stream back. */
TEST_WITHIN(groups_delays_and_ids_move_with_a_stream_that_is_in_the_store, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    ck_assert_int_eq(setenv("RAILGUN_LOGD_HISTORY_LOCAL", "1M", 1), 0);
    open_small(&cluster, 5);
    start_filled(&cluster);
    SHELL(&cluster, S "consume s -g work -n 100 -f '%%o\\n' --prefetch 1 >/dev/null && " S
                      "consume s -g work --idle 1s -n 9 --prefetch 1 --nack-every 5 --nack-delay 1h"
                      " >/dev/null && " S "group ensure s unused");
    SHELL(&cluster, POSITION " | tee $D/group | grep '\"delayed\": [1-9]'");
    SHELL(&cluster,
          "mkdir $D/store && $A store set dir:$D/store && $A store ship --wait && "
          "until [ $(cat $D/data/logd/chunks/* | wc -c) -lt 5000000 ]; do sleep 0.1; done");
    move(&cluster, "3,4,5");
    move(&cluster, "1,4,5");
    SHELL(&cluster, POSITION " | diff - $D/group");
    SHELL(&cluster, PUBLISH " -o json");
    ck_assert_uint_eq(json_number(buf_text(&cluster.said.out), NULL, "duplicates"), FILLED);
    SHELL(&cluster, S "consume s -g unused -n 1 -f '%%o\\n' | grep -x 1");
    check_end(&cluster, 0);
    for (int i = 1; i <= 2; i++) { /* the nodes that it has left */
        ck_assert(WAIT_FOR(cluster_shell(&cluster, i, "test -z \"$(ls $D/data/logd/chunks)\"") == 0,
                           LONG));
    }
}

static int leader(struct cluster *cluster)
{
    SHELL(cluster, S "stream info s | awk '$2 == \"leader\" {print $1}'");
    int node = buf_text(&cluster->said.out)[0] - '1';
    ck_assert(node >= 0 && node < cluster->count);
    return node;
}

/* Begin to move the stream, and return when `target` has begun to copy it. */
static void interrupt_move(struct cluster *cluster, const char *nodes, int target)
{
    unsigned before = cluster_count_logged(cluster, target, "logd", COPIES);
    begin_move(cluster, "shop", "s", nodes);
    ck_assert(WAIT_FOR(cluster_count_logged(cluster, target, "logd", COPIES) > before, LONG));
}

TEST_WITHIN(a_move_ends_although_source_or_target_dies_or_hangs, 400)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    open_small(&cluster, 4);
    start_filled(&cluster);
    struct node *first = cluster_node(&cluster, 0);
    struct history *history = history_new(NULL);
    struct load_options options = load_usual;
    options.pause_us = 20000;
    load_prepare(first, &options);
    struct load *load = load_start(first, history, &options);
    history_fault_began(history);

    interrupt_move(&cluster, "1,2,4", 3);
    cluster_kill(&cluster, 3, "logd-0");
    move(&cluster, "1,2,4");

    int source = leader(&cluster);
    interrupt_move(&cluster, "1,2,3", 2);
    cluster_kill(&cluster, source, "logd-0");
    move(&cluster, "1,2,3");

    source = leader(&cluster);
    unsigned before = cluster_count_logged(&cluster, 3, "logd", "has caught up");
    interrupt_move(&cluster, "1,2,4", 3);
    cluster_hang(&cluster, source, "logd-0");
    ck_assert(WAIT_FOR(cluster_count_logged(&cluster, 3, "logd", "has caught up") > before, 50));
    cluster_resume(&cluster, source, "logd-0");
    move(&cluster, "1,2,4");

    interrupt_move(&cluster, "1,2,3", 2);
    cluster_hang(&cluster, 2, "logd-0");
    move(&cluster, "1,2,4"); /* the target is withdrawn */
    cluster_resume(&cluster, 2, "logd-0");

    history_fault_ended(history);
    wait_for_progress(history, PROGRESS);
    ck_assert_uint_gt(load_finish(&load, LONG), 0);
    history_destroy(&history);
    node_destroy(&first);
    check_end(&cluster, 2);
}

TEST_WITHIN(a_move_waits_for_a_full_target_and_for_a_cut_link, 400)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    open_small(&cluster, 4);
    if (!links_open(&cluster) || !machines_open(&cluster)) {
        return;
    }
    start_filled(&cluster);
    cluster_hang(&cluster, 3, "logd-0"); /* so that it copies nothing before its disk is full */
    begin_move(&cluster, "shop", "s", "1,2,4");
    machine_fill_disk(&cluster, 3, true);
    cluster_resume(&cluster, 3, "logd-0");
    ck_assert(WAIT_FOR(cluster_count_logged(&cluster, 3, "logd", "the disk is full") != 0, LONG));
    SHELL(&cluster, S "pub s more");
    ck_assert(!is_on(&cluster, "shop", "s", "1,2,4") && cluster_said(&cluster, "\"node\": 3"));
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, S "stream move s --to 1,2,4") != 0 &&
                           cluster_said(&cluster, "the disk of node 4 is too full"),
                       LONG));
    machine_fill_disk(&cluster, 3, false);
    move(&cluster, "1,2,4");

    int source = leader(&cluster);
    interrupt_move(&cluster, "1,2,3", 2);
    links_part(&cluster, source, 2, true);
    SHELL(&cluster, S "pub s more");
    links_part(&cluster, source, 2, false);
    move(&cluster, "1,2,3");

    ck_assert(WAIT_FOR(leader(&cluster) == 0, LONG));
    cluster_hang(&cluster, 3, "logd-0");
    begin_move(&cluster, "shop", "s", "1,2,4");
    links_part(&cluster, 0, 3, true);
    cluster_resume(&cluster, 3, "logd-0");
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "plan") == 0 &&
                           cluster_said(&cluster, "\"link_cut\""),
                       LONG));
    links_part(&cluster, 0, 3, false);
    move(&cluster, "1,2,3");
    check_end(&cluster, 0);
}

TEST_WITHIN(streams_move_with_one_replica_grow_to_five_and_shrink_to_three, 400)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    open_small(&cluster, 5);
    start_filled(&cluster);
    move(&cluster, "1,2,3,4,5");
    cluster_hang(&cluster, 1, "logd-0");
    cluster_hang(&cluster, 2, "logd-0");
    SHELL(&cluster, S "pub s more");
    cluster_resume(&cluster, 1, "logd-0");
    cluster_resume(&cluster, 2, "logd-0");
    move(&cluster, "3,4,5");
    SHELL(&cluster, S "stream ensure one --replicas 1");
    const char *const steps[] = {"4", "2", "4", "1,2,3,4,5"};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        SHELL(&cluster, S "pub one x --expect-offset %zu", i + 1);
        begin_move(&cluster, "shop", "one", steps[i]);
        ck_assert_msg(WAIT_FOR(is_on(&cluster, "shop", "one", steps[i]), LONG), "%s",
                      buf_text(&cluster.said.out));
    }
    SHELL(&cluster, S "stream verify one");
    check_end(&cluster, 0);
}

TEST_WITHIN(a_stream_with_five_replicas_has_five_again_after_a_repair, 400)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    open_small(&cluster, 5);
    cluster_start(&cluster);
    cluster_wait_ok(&cluster, 0);
    SHELL(&cluster, S "stream ensure s --replicas 5 && seq 100 | " S "pub s");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, S "stream verify s") == 0, LONG));
    for (int i = 2; i < 5; i++) {
        cluster_down(&cluster, i);
        cluster_wipe_disk(&cluster, i, "data/logd");
    }
    for (int i = 2; i < 5; i++) {
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), 0);
    }
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, S "stream repair s --accept-loss") == 0, LONG));
    ck_assert_msg(WAIT_FOR(is_on(&cluster, "shop", "s", "12345"), LONG), "%s",
                  buf_text(&cluster.said.out));
    cluster_wait_ok(&cluster, 0);
    SHELL(&cluster, S "pub s x --expect-offset 101 && " S "stream verify s");
}
