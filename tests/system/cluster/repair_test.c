/* Streams that have lost the majority of their replicas: they stay unavailable and lose nothing
 * while a disk may return, and `stream repair` lets them continue with the best that is left. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <string.h>

#include "common/base/str.h"
#include "tests/system/lib/raw.h"

enum { LONG = 60, PLANNED = 4, UNAVAILABLE = 5 };

#define RUN(cluster, index, code, ...)                                                             \
    ck_assert_msg(cluster_shell((cluster), (index), "set -e -o pipefail; " __VA_ARGS__) == (code), \
                  "%.1500s %.1500s", buf_text(&(cluster)->said.out),                               \
                  buf_text(&(cluster)->said.err))
#define OK(cluster, index, ...) RUN((cluster), (index), 0, __VA_ARGS__)
#define SAID(cluster, stream, text)                                                                \
    ck_assert_msg(strstr(buf_text(&(cluster)->said.stream), (text)) != NULL, "%.1500s",            \
                  buf_text(&(cluster)->said.stream))

static void up(struct cluster *cluster, int index)
{
    ck_assert_int_eq(cluster_up(cluster, index, NULL), 0);
}

/* Start the node again with an empty disk for logd. The old one is kept as a copy. */
static void unmount(struct cluster *cluster, int index)
{
    cluster_down(cluster, index);
    cluster_copy_disk(cluster, index, "data/logd");
    cluster_wipe_disk(cluster, index, "data/logd");
    up(cluster, index);
}

static void mount(struct cluster *cluster, int index)
{
    cluster_down(cluster, index);
    cluster_restore_disk(cluster, index, "data/logd");
    up(cluster, index);
}

/* `stream` may begin with options. */
static void wait_for_replicas(struct cluster *cluster, const char *stream, int count)
{
    ck_assert_msg(WAIT_FOR(cluster_shell(cluster, 0,
                                         "[ $($A stream verify %s | grep -c ' ok ') = %d ] && "
                                         "$A -o json stream info %s | grep -q 'copying\": false'",
                                         stream, count, stream) == 0,
                           LONG),
                  "%s%s", buf_text(&cluster->said.out), buf_text(&cluster->said.err));
}

static void wait_for_three(struct cluster *cluster, const char *stream)
{
    wait_for_replicas(cluster, stream, 3);
}

static void expect_records(struct cluster *cluster, const char *stream, int count)
{
    OK(cluster, 0, "$A read %s | cmp - <(seq %d)", stream, count);
}

/* --- one replica --- */

static void repair_old_copy(struct cluster *cluster)
{
    OK(cluster, 0, "$A node restored $D/data/logd");
    up(cluster, 0);
    ck_assert(WAIT_FOR(
        cluster_shell(cluster, 0, "$A stream repair s --accept-loss --without-store") == 0, LONG));
}

TEST_WITHIN(chunks_beyond_the_end_of_a_repaired_log_hide_no_new_records, 120)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 1);
    OK(&cluster, 0, "$A stream ensure s; seq 10 | $A pub s");
    cluster_down(&cluster, 0);
    repair_old_copy(&cluster); /* from now on, only the log says where the stream ends */
    cluster_down(&cluster, 0);
    cluster_copy_disk(&cluster, 0, "data/logd");
    up(&cluster, 0);
    OK(&cluster, 0,
       "seq 901 920 | $A pub s; mkdir $D/store; $A store set dir:$D/store; $A store ship --wait;"
       "$A store unset; cp -a $D/data/logd/chunks $D/ahead");
    cluster_down(&cluster, 0);
    cluster_restore_disk(&cluster, 0, "data/logd");
    OK(&cluster, 0, "cp $D/ahead/* $D/data/logd/chunks");
    repair_old_copy(&cluster);
    OK(&cluster, 0, "[ ! -e $D/data/logd/chunks/$(ls $D/ahead) ]; seq 11 20 | $A pub s");
    cluster_down(&cluster, 0);
    OK(&cluster, 0, "cp $D/ahead/* $D/data/logd/chunks"); /* as if it had been unreadable */
    up(&cluster, 0);
    expect_records(&cluster, "s", 20);
    cluster_close(&cluster);
}

TEST_WITHIN(a_repair_says_that_an_old_copy_has_erased_records, 120)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 1);
    OK(&cluster, 0, "for s in s other; do $A stream ensure $s; seq 3 | $A pub $s; done");
    cluster_down(&cluster, 0);
    cluster_copy_disk(&cluster, 0, "data/logd");
    up(&cluster, 0);
    OK(&cluster, 0, "$A stream erase s --offsets 2 --wait --yes s");
    cluster_down(&cluster, 0);
    cluster_restore_disk(&cluster, 0, "data/logd");
    OK(&cluster, 0, "$A node restored $D/data/logd");
    up(&cluster, 0);
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream repair --all") == PLANNED, LONG));
    SAID(&cluster, err, "'s' in namespace 'default': the replica is older than an erasure");
    ck_assert_ptr_null(strstr(buf_text(&cluster.said.err), "'other' in namespace 'default': the"));
    OK(&cluster, 0,
       "$A stream repair --all --accept-loss; $A stream erase s --offsets 2 --wait --yes s;"
       "$A read s | cmp - <(seq 1 2 3)");
    cluster_close(&cluster);
}

TEST_WITHIN(a_stream_of_a_lone_node_waits_for_its_disk_until_it_is_repaired, 120)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 1);
    OK(&cluster, 0, "for s in a b; do $A stream ensure $s; seq 10 | $A pub $s; done");
    unmount(&cluster, 0);
    RUN(&cluster, 0, UNAVAILABLE, "$A --timeout 2s pub a new");
    SAID(&cluster, err, "the disk with the stream's only replica is missing");
    SAID(&cluster, err, "the stream's replica is on node 1");
    OK(&cluster, 0, "$A stream ensure new; seq 3 | $A pub new");

    mount(&cluster, 0); /* now the new stream is on the missing disk */
    expect_records(&cluster, "a", 10);
    RUN(&cluster, 0, UNAVAILABLE, "$A --timeout 2s pub new 4");
    RUN(&cluster, 0, PLANNED, "$A -o json stream repair --all");
    SAID(&cluster, out, "\"source\": \"nothing\"");
    OK(&cluster, 0, "$A stream repair new --accept-loss");
    OK(&cluster, 0, "seq 2 | $A pub new");
    cluster_kill(&cluster, 0, "logd-0");
    expect_records(&cluster, "new", 2);
    OK(&cluster, 0, "$A -o json stream repair a --accept-loss");
    SAID(&cluster, out, "\"result\": \"unchanged\"");
    cluster_close(&cluster);
}

TEST_WITHIN(no_other_record_is_shown_for_a_dead_letter_whose_copy_was_lost, 180)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0,
       "$A stream ensure dead --replicas 1 --dedup optional; $A stream ensure s; $A group ensure s "
       "g --dlq dead;"
       "$A pub s first; $A consume s -g g -n 1 --reject");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A dlq show s g 1") == 0, LONG));
    wait_for_three(&cluster, "s");
    unmount(&cluster, 0);
    OK(&cluster, 0, "$A stream repair dead --accept-loss; $A pub dead other");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A dlq show s g 1") != UNAVAILABLE, LONG));
    SAID(&cluster, err, "the copy of offset 1 is gone");
    cluster_close(&cluster);
}

/* --- disks that return --- */

TEST_WITHIN(two_disks_that_were_not_mounted_lose_nothing, 120)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0, "$A stream ensure s; seq 100 | $A pub s");
    wait_for_three(&cluster, "s");
    cluster_down(&cluster, 1);
    OK(&cluster, 0, "seq 101 110 | $A pub s");
    cluster_down(&cluster, 2);
    for (int i = 1; i < 3; i++) {
        cluster_copy_disk(&cluster, i, "data/logd");
        cluster_wipe_disk(&cluster, i, "data/logd");
        up(&cluster, i);
    }
    RUN(&cluster, 0, PLANNED, "$A -o json stream repair --all");
    SAID(&cluster, out, "\"lost_from\": 111");
    mount(&cluster, 1);
    mount(&cluster, 2);
    expect_records(&cluster, "s", 110);
    wait_for_three(&cluster, "s");
    cluster_close(&cluster);
}

/* --- a majority is lost --- */

static void lose_two_disks(struct cluster *cluster)
{
    cluster_down(cluster, 1);
    cluster_down(cluster, 2);
    for (int i = 1; i < 3; i++) {
        cluster_wipe_disk(cluster, i, "data/logd");
        up(cluster, i);
    }
}

TEST_WITHIN(a_repaired_stream_keeps_its_records_and_groups_under_a_new_id, 180)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0,
       "$A stream ensure s; $A group ensure s g --group-mode exclusive; seq 100 | $A pub s;"
       "$A consume s -g g -n 40; $A --namespace other stream ensure t;"
       "seq 5 | $A --namespace other pub t; $A stream info s | grep stream_id > $D/id");
    wait_for_three(&cluster, "s");
    wait_for_three(&cluster, "--namespace other t");

    cluster_down(&cluster, 2);
    cluster_down(&cluster, 1);
    cluster_wipe_disk(&cluster, 1, "data/logd");
    up(&cluster, 1);
    RUN(&cluster, 0, UNAVAILABLE, "$A stream repair s --accept-loss");
    SAID(&cluster, err, "node 3 may have a replica");

    cluster_wipe_disk(&cluster, 2, "data/logd");
    up(&cluster, 2);
    RUN(&cluster, 0, 3, "$A stream repair s --accept-loss --from 2");
    OK(&cluster, 0, "$A stream repair --all --accept-loss");
    expect_records(&cluster, "s", 100);
    expect_records(&cluster, "--namespace other t", 5);
    OK(&cluster, 0,
       "$A stream info s | grep stream_id | { ! cmp -s - $D/id; };"
       "$A stream delete s --yes s --id $(awk '{print $2}' $D/id) 2>&1 | grep STREAM_CHANGED || :");
    SAID(&cluster, out, "STREAM_CHANGED");
    OK(&cluster, 0, "$A consume s -g g -n 60 | cmp - <(seq 41 100); $A -o json group info s g");
    SAID(&cluster, out, "\"epoch\": 4294967298");
    OK(&cluster, 0, "seq 101 110 | $A pub s");
    wait_for_three(&cluster, "s");
    cluster_crash(&cluster, 0);
    OK(&cluster, 1, "seq 111 120 | $A pub s; $A read s | cmp - <(seq 120)");
    cluster_close(&cluster);
}

TEST_WITHIN(a_repair_takes_what_the_store_has_more, 180)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0,
       "mkdir $D/store; $A store set dir:$D/store; $A stream ensure s;"
       "$A group ensure s g; seq 100 | $A pub s; $A consume s -g g -n 10");
    wait_for_three(&cluster, "s");
    cluster_down(&cluster, 0);
    OK(&cluster, 1,
       "$A stream ensure late; seq 7 | $A pub late; seq 101 200 | $A pub s; $A consume s -g g -n "
       "140;"
       "$A store ship --wait; seq 201 210 | $A pub s");
    cluster_down(&cluster, 1);
    cluster_down(&cluster, 2);
    OK(&cluster, 0, "rm -rf $D/store/r"); /* it may have the last ten records already */
    cluster_begin(&cluster, 0, NULL);
    for (int i = 1; i < 3; i++) {
        cluster_wipe_disk(&cluster, i, "data/logd");
        up(&cluster, i);
    }
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream repair s") == PLANNED, LONG));
    OK(&cluster, 0, "mv $D/store $D/away");
    RUN(&cluster, 0, UNAVAILABLE, "$A stream repair s --accept-loss");
    SAID(&cluster, err, "--without-store");
    OK(&cluster, 0, "mv $D/away $D/store");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A -o json stream repair s") == PLANNED, LONG));
    SAID(&cluster, out, "\"source\": \"store\"");
    OK(&cluster, 0, "$A stream repair --all --accept-loss");
    expect_records(&cluster, "s", 200);
    expect_records(&cluster, "late", 7);
    OK(&cluster, 0, "seq 201 205 | $A pub s; $A consume s -g g -n 55 | cmp - <(seq 151 205)");
    wait_for_three(&cluster, "s");
    wait_for_three(&cluster, "late");
    OK(&cluster, 0, "$A store take-over --yes; $A store ship --wait"); /* all have restarted */
    cluster_crash(&cluster, 0);
    OK(&cluster, 1, "$A read s | cmp - <(seq 205); $A read late | cmp - <(seq 7)");
    cluster_close(&cluster);
}

TEST_WITHIN(a_repair_can_be_repeated_after_logd_was_killed, 180)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0, "for s in $(seq 8); do $A stream ensure s$s; seq 20 | $A pub s$s; done");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream verify --all") == 0, LONG));
    lose_two_disks(&cluster);
    /* Kill the command and logd as soon as the first replica has stopped for its repair. The
     * command is refused if a logd does not answer yet. */
    OK(&cluster, 0,
       "$A stream repair --all --accept-loss & until grep -q 'is stopped' $D/log/logd.log; do "
       "kill -0 $! || { $A stream repair --all --accept-loss & }; sleep 0.005; done; "
       "kill -9 $! %d || :",
       (int) cluster_pid(&cluster, 0, "logd-0"));
    ck_assert(
        WAIT_FOR(cluster_shell(&cluster, 0, "$A stream repair --all --accept-loss") == 0, LONG));
    OK(&cluster, 0, "for s in $(seq 8); do $A pub s$s 21; $A read s$s | cmp - <(seq 21); done");
    cluster_close(&cluster);
}

/* --- five replicas --- */

TEST_WITHIN(five_replicas_come_back_after_a_restore_and_a_repair, 300)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 5);
    OK(&cluster, 0, "$A stream ensure s --replicas 5; seq 100 | $A pub s");
    OK(&cluster, 0, "$A stream backup s $D/s.tar; $A -N shop stream restore $D/s.tar");
    wait_for_replicas(&cluster, "-N shop s", 5);
    wait_for_replicas(&cluster, "s", 5);

    for (int i = 2; i < 5; i++) {
        cluster_down(&cluster, i);
        cluster_wipe_disk(&cluster, i, "data/logd");
    }
    for (int i = 2; i < 5; i++) {
        cluster_begin(&cluster, i, NULL);
    }
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream repair --all") == PLANNED, LONG));
    ck_assert(
        WAIT_FOR(cluster_shell(&cluster, 0, "$A stream repair --all --accept-loss") == 0, LONG));
    wait_for_replicas(&cluster, "s", 5);
    wait_for_replicas(&cluster, "-N shop s", 5);
    expect_records(&cluster, "s", 100);
    OK(&cluster, 0, "grep 'audit=1.*REPAIR_STREAM stream shop/s' $D/log/frontd.log");

    /* With four nodes, a stream keeps its number, but a restored one gets three. */
    cluster_wait_ok(&cluster, 0);
    OK(&cluster, 0, "$A node remove 5; $A stream ensure s --replicas 5");
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "status") != 0 &&
                           cluster_said(&cluster, "2 streams with too few nodes for five replicas"),
                       LONG));
    OK(&cluster, 0, "$A stream set s --replicas 3; $A -N shop stream set s --replicas 3");
    wait_for_three(&cluster, "s");
    cluster_wait_ok(&cluster, 0);
    OK(&cluster, 0, "$A stream restore $D/s.tar --as t");
    SAID(&cluster, err, "adminctl stream set t --replicas 5");
    wait_for_three(&cluster, "t");
    OK(&cluster, 0,
       "$A stream move t --to 2,1,4; until grep 'audit=1.*MOVE_STREAM stream default/t to 2,1,4' "
       "$D/log/frontd.log; do sleep 0.1; done");
    cluster_close(&cluster);
}

/* --- the catalogue's majority is lost, too --- */

TEST_WITHIN(one_survivor_grows_to_three, 180)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0, "$A stream ensure s; seq 100 | $A pub s");
    wait_for_three(&cluster, "s");
    cluster_crash(&cluster, 1);
    cluster_crash(&cluster, 2);
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0, "$A cluster recover --lost 2,3 --accept-loss") == 0, LONG));
    OK(&cluster, 0, "$A stream repair --all --accept-loss; $A cluster resume");
    OK(&cluster, 0, "seq 101 110 | $A pub s");
    cluster_token(&cluster, 0, token);
    for (int i = 1; i < 3; i++) {
        cluster_wipe_disk(&cluster, i, "data");
        ck_assert_int_eq(cluster_up(&cluster, i, token), 0);
    }
    wait_for_three(&cluster, "s");
    cluster_wait_ok(&cluster, 0);
    expect_records(&cluster, "s", 110);
    cluster_close(&cluster);
}

/* A snapshot is taken of each node while it is stopped, and the others go on in between. logd's
 * last one is newer than all of raftd, so it has a stream that the catalogue lacks. */
TEST_WITHIN(a_cluster_is_restored_from_snapshots_of_different_moments, 240)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0, "$A stream ensure s; $A stream ensure one --replicas 1; seq 5 | $A pub one");
    for (int i = 0; i < 3; i++) {
        OK(&cluster, i, "seq %d %d | $A pub s", 10 * i + 1, 10 * i + 10);
        wait_for_three(&cluster, "s");
        cluster_down(&cluster, i);
        cluster_copy_disk(&cluster, i, "data/raftd");
        cluster_copy_disk(&cluster, i, "data/logd");
        up(&cluster, i);
    }
    OK(&cluster, 0,
       "$A stream ensure new; $A group ensure new g; seq 9 | $A pub new;"
       "$A consume new -g g -n 4");
    wait_for_three(&cluster, "new");
    cluster_down(&cluster, 2);
    cluster_copy_disk(&cluster, 2, "data/logd");
    OK(&cluster, 0, "seq 31 40 | $A pub s");
    cluster_down(&cluster, 1);
    cluster_down(&cluster, 0);
    for (int i = 0; i < 3; i++) {
        cluster_restore_disk(&cluster, i, "data/raftd");
        cluster_restore_disk(&cluster, i, "data/logd");
        OK(&cluster, i, "$A node restored $D");
        cluster_begin(&cluster, i, NULL);
    }
    ck_assert_msg(
        WAIT_FOR(cluster_shell(&cluster, 0, "$A cluster recover --accept-loss") == 0, LONG), "%s",
        buf_text(&cluster.said.err));
    OK(&cluster, 0, "$A stream repair --all --accept-loss; $A cluster resume");
    expect_records(&cluster, "s", 30);
    expect_records(&cluster, "one", 5);
    OK(&cluster, 0, "$A consume new -g g -n 5 | cmp - <(seq 5 9)");
    wait_for_three(&cluster, "s");
    wait_for_three(&cluster, "new");
    OK(&cluster, 0, "seq 31 35 | $A pub s");
    expect_records(&cluster, "s", 35);
    cluster_close(&cluster);
}

/* --- only the catalogue goes back --- */

static void copy_catalogue(struct cluster *cluster)
{
    for (int i = 0; i < 3; i++) {
        cluster_hang(cluster, i, "raftd-0");
        cluster_copy_disk(cluster, i, "data/raftd");
        cluster_resume(cluster, i, "raftd-0");
    }
}

static void restore_catalogue(struct cluster *cluster)
{
    for (int i = 0; i < 3; i++) {
        cluster_down(cluster, i);
    }
    for (int i = 0; i < 3; i++) {
        cluster_restore_disk(cluster, i, "data/raftd");
        OK(cluster, i, "$A node restored $D/data/raftd");
        cluster_begin(cluster, i, NULL);
    }
    ck_assert_msg(
        WAIT_FOR(cluster_shell(cluster, 0, "$A cluster recover --accept-loss") == 0, LONG), "%s",
        buf_text(&cluster->said.err));
}

TEST_WITHIN(the_hold_ends_after_lost_groups_and_deletions_are_made_up_for, 240)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0,
       "$A stream ensure s; seq 9 | $A pub s; $A stream ensure gone --replicas 1; $A pub gone x");
    copy_catalogue(&cluster);
    OK(&cluster, 0,
       "for g in g h; do $A group ensure s $g; $A consume s -g $g -n 4; done;"
       "$A stream set s --description later; $A stream delete gone --yes gone --now");
    wait_for_three(&cluster, "s");
    restore_catalogue(&cluster);
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0, "$A stream repair s 2>&1 | grep 'lost 2 of'") == 0, LONG));
    RUN(&cluster, 0, PLANNED, "$A cluster resume");
    SAID(&cluster, err, "stream 's' in namespace 'default' needs a repair");
    OK(&cluster, 0,
       "$A group ensure s h; $A stream repair s --accept-loss; $A stream repair s;"
       "$A consume s -g g -n 5 | cmp - <(seq 5 9); $A group ls s");
    SAID(&cluster, out, "h-");
    OK(&cluster, 0, "$A stream ls | grep later");

    RUN(&cluster, 0, 3, "$A stream repair --all --accept-loss");
    SAID(&cluster, err, "has deleted it for good");
    RUN(&cluster, 0, PLANNED, "$A cluster resume");
    OK(&cluster, 0, "$A stream delete gone --yes gone; $A stream repair --all; $A cluster resume");
    cluster_close(&cluster);
}

TEST_WITHIN(voters_that_a_recovered_catalogue_does_not_know_are_replaced_one_at_a_time, 240)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    OK(&cluster, 0, "for s in a b c; do $A stream ensure $s; seq 100 | $A pub $s; done");
    copy_catalogue(&cluster);
    static const char *const streams[] = {"a", "b", "c"}; /* their leaders differ */
    for (int i = 1; i < 3; i++) {
        unmount(&cluster, i);
        for (int s = 0; s < 3; s++) {
            wait_for_three(&cluster, streams[s]);
        }
    }
    restore_catalogue(&cluster);
    RUN(&cluster, 0, PLANNED, "$A cluster resume");
    OK(&cluster, 0, "$A cluster resume --force");
    for (int i = 1; i < 3; i++) {
        ck_assert(WAIT_FOR(cluster_shell(&cluster, i,
                                         "[ $(grep -c 'replica of a stream is removed' "
                                         "$D/log/logd.log) -ge 3 ]") == 0,
                           LONG));
    }
    for (int s = 0; s < 3; s++) {
        wait_for_three(&cluster, streams[s]);
        OK(&cluster, 0, "$A pub %s 101", streams[s]);
        expect_records(&cluster, streams[s], 101);
    }
    cluster_close(&cluster);
}

TEST_WITHIN(a_repair_enters_more_lost_groups_than_one_message_holds, 300)
{
    enum { GROUPS = 1100 };
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    copy_catalogue(&cluster);
    OK(&cluster, 0, "$A stream ensure s; seq 9 | $A pub s");
    struct node *node CLOSED_BY(node_destroy) = cluster_node(&cluster, 0);
    for (unsigned first = 0; first < GROUPS; first += 100) {
        struct raw *client CLOSED_BY(raw_close) = raw_open(node);
        struct raw_frame answer;
        for (unsigned i = first; i < first + 100; i++) {
            (void) raw_post_consume(client, i + 1, "s", STR_FORMAT(16, "g-%u", i), 0);
        }
        for (unsigned i = 0; i < 100; i++) {
            raw_expect(client, RAW_CONSUME_OK, &answer);
        }
    }
    wait_for_three(&cluster, "s");
    restore_catalogue(&cluster);
    OK(&cluster, 0, "$A stream repair --all --accept-loss; [ $($A group ls s | grep -c g-) = %d ]",
       GROUPS);
    expect_records(&cluster, "s", 9);
    cluster_close(&cluster);
}
