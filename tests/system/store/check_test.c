/* The object store of a node, with a folder as the store: `adminctl store`, and what the status
 * says. */
/* @rooms adminctl/store */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { USAGE = 2, NOT_FOUND = 3, UNAVAILABLE = 5, SECONDS = 30 };

TEST_WITHIN(a_store_is_tested_before_it_is_used, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "check"), NOT_FOUND);
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "set", "/mnt"), USAGE);
    ck_assert_int_eq(node_shell(node, &said, "$A store set dir:$D/store"), UNAVAILABLE);
    ck_assert(process_complained(&said, "is the file system mounted?"));
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "status"), 0);
    ck_assert(json_has_text(buf_text(&said.out), "state", "not set"));

    ck_assert_int_eq(node_shell(node, &said, "mkdir $D/store && $A store set dir:$D/store"), 0);
    ck_assert(process_said(&said, "works"));
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "check"), 0);
    node_restart(node, NODE_RAFTD); /* the address is kept */
    node_restart(node, NODE_TIERD);
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "store", "check") == 0, SECONDS));
}

TEST_WITHIN(a_cache_is_set_and_removed_without_changing_the_store, 120)
{
    static const char set_cache[] =
        "REDISCLI_AUTH=secret $A store cache redis://127.0.0.1:$(cat $D/port)";
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "cache", "redis://127.0.0.1:1"), NOT_FOUND);
    ck_assert_int_eq(
        node_shell(node, &said,
                   "mkdir $D/store && $A store set dir:$D/store && { timeout 60 python3 "
                   "tests/unit/tierd/cache/server.py > $D/port 2>&1 & "
                   "until [ -s $D/port ]; do sleep 0.1; done; }"),
        0);
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "cache", "redis://127.0.0.1:1"), UNAVAILABLE);
    /* on a busy machine, the cache may answer too late */
    ck_assert(WAIT_FOR(node_shell(node, &said, set_cache) == 0, SECONDS));
    ck_assert_int_eq(node_shell(node, &said, "$A store set dir:$D/store"), 0);
    ck_assert(process_said(&said, "redis://127.0.0.1:"));
    ck_assert(!process_said(&said, "secret"));
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "cache", "off"), 0);
    ck_assert(!process_said(&said, "redis://"));
    ck_assert(process_said(&said, "dir:"));
}

TEST_WITHIN(the_status_says_that_the_store_is_gone_and_back, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    ck_assert_int_eq(node_shell(node, &said, "mkdir $D/store && $A store set dir:$D/store"), 0);
    ck_assert_int_eq(node_shell(node, &said, "mv $D/store $D/away && $A store check"), UNAVAILABLE);
    /* a daemon of a busy machine may answer too late */
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "status") == 0 &&
                           process_said(&said, "is the file system mounted?"),
                       SECONDS));
    ck_assert_int_eq(node_shell(node, &said, "mv $D/away $D/store && $A store check"), 0);
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "status") == 0 &&
                           !process_said(&said, "is the file system mounted?"),
                       SECONDS));
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "unset"), 0);
    ck_assert(json_has_text(buf_text(&said.out), "state", "not set"));
    ck_assert(process_complained(&said, "To get them back: adminctl store set 'dir:"));
}

TEST_WITHIN(all_nodes_learn_the_address_of_the_store, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char address[600];
    char key[100] = "";
    const char *folder = test_folder();
    cluster_open_started(&cluster, 2);
    (void) snprintf(address, sizeof(address), "dir:%s", folder);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "store", "set", address), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "store", "key"), 0);
    (void) snprintf(key, sizeof(key), "%s", buf_text(&cluster.said.out));

    /* the second node has the same file, also after it was away */
    char command[3000];
    (void) snprintf(command, sizeof(command),
                    "until cmp %s/data/raftd/object-store %s/data/raftd/object-store; do "
                    "sleep 0.1; done",
                    cluster.homes[0].dir, cluster.homes[1].dir);
    const char *const words[] = {"/bin/sh", "-c", command, NULL};
    ck_assert_int_eq(process_run(&cluster.said, SECONDS, words, NULL), 0);
    cluster_down(&cluster, 1);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "store", "unset"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "store", "set", address), 0);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), 0);
    ck_assert_int_eq(process_run(&cluster.said, SECONDS, words, NULL), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "store", "key"), 0);
    ck_assert_str_eq(buf_text(&cluster.said.out), key);
}

static bool has_state(const struct node *node, struct process *said, const char *state)
{
    return NODE_CTL(node, said, "store", "status") == 0 &&
           json_has_text(buf_text(&said->out), "state", state);
}

/* A backup that is tried on another machine must not touch the store of the original. */
TEST_WITHIN(a_copy_of_the_data_stores_and_deletes_nothing, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("raftd store.look_every=100ms");
    struct node *copy CLOSED_BY(node_destroy) = node_new();
    struct process said CLOSED_BY(process_release) = {0};
    char line[9000];
    char path[4096];
    node_run(node, NODE_TIERD);
    node_ensure(node, "logs");
    ck_assert_int_eq(node_shell(node, &said,
                                "mkdir $D/store && $A store set dir:$D/store && $A pub logs hello "
                                "&& $A store ship --wait"),
                     0);
    /* A thread may still rename a temporary file after the signal was sent. */
    (void) snprintf(
        line, sizeof(line),
        "rm -rf %s; tar -C $D/data --exclude='*.tmp' -c raftd | tar -C $(dirname %s) -x",
        node_path(copy, "data/raftd", path), path);
    node_signal(node, NODE_RAFTD, SIGSTOP);
    ck_assert_int_eq(node_shell(node, &said, line), 0);
    node_signal(node, NODE_RAFTD, SIGCONT);
    node_set(copy, NODE_RAFTD, "store.look_every=100ms");
    node_start_all(copy);
    node_run(copy, NODE_TIERD);
    ck_assert(WAIT_FOR(has_state(copy, &said, "fails"), SECONDS));
    ck_assert(process_said(&said, "another cluster uses it, or a copy of this one"));
    ck_assert_int_eq(NODE_CTL(copy, &said, "store", "ship", "--no-wait"), UNAVAILABLE);
    ck_assert_int_eq(NODE_CTL(copy, &said, "store", "check"), UNAVAILABLE);
    ck_assert_int_eq(NODE_CTL(copy, &said, "status"), 0);
    ck_assert(process_said(&said, "another cluster uses it, or a copy of this one"));
    ck_assert(has_state(node, &said, "works"));

    node_restart(node, NODE_RAFTD); /* the cluster goes on, though after some time */
    ck_assert_int_eq(
        node_shell(node, &said, "$A pub logs again && timeout 30 $A store ship --wait"), 0);

    ck_assert_int_eq(NODE_CTL(copy, &said, "store", "take-over"), USAGE);
    ck_assert_int_eq(NODE_CTL(copy, &said, "store", "take-over", "--yes"), 0);
    ck_assert(WAIT_FOR(has_state(node, &said, "fails"), SECONDS));
    ck_assert(has_state(copy, &said, "works"));
}

/* After a restart, uploads begin minutes later. */
TEST_WITHIN(who_waits_for_uploads_is_told_what_is_left_and_why, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    node_ensure(node, "logs");
    ck_assert_int_eq(node_shell(node, &said, "mkdir $D/store && $A store set dir:$D/store"), 0);
    node_restart(node, NODE_RAFTD);
    ck_assert_int_eq(
        node_shell(node, &said,
                   "$A pub logs hello && { $A store ship --wait 2> $D/said & } && "
                   "until grep 'left to upload: 1, streams: 1: uploads begin' $D/said; "
                   "do kill -0 $! && sleep 0.1 || exit; done; kill $!"),
        0);
}

TEST_WITHIN(a_change_of_the_store_forgets_no_records, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    node_ensure(node, "logs");
    ck_assert_int_eq(node_shell(node, &said,
                                "mkdir $D/typo $D/old $D/new && $A store set dir:$D/typo && "
                                "$A store set dir:$D/old && $A pub logs hello && "
                                "$A store ship --wait"),
                     0);
    ck_assert_int_eq(node_shell(node, &said, "$A store set dir:$D/new"), USAGE);
    ck_assert(process_complained(&said, "Copy all objects"));
    ck_assert_int_eq(node_shell(node, &said, "$A store unset && $A store set dir:$D/new"), USAGE);
    ck_assert(process_complained(&said, "Copy all objects"));
    ck_assert_int_eq(node_shell(node, &said, "cp -r $D/old/. $D/new; $A store set dir:$D/new"), 0);
}

TEST_WITHIN(two_clusters_cannot_use_the_same_store, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct node *other CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    char address[4200] = "dir:";
    char path[4096];
    node_run(node, NODE_TIERD);
    node_run(other, NODE_TIERD);
    node_ensure(node, "logs");
    (void) node_path(node, "store", address + strlen(address));
    ck_assert_int_eq(node_shell(node, &said,
                                "mkdir $D/store && $A store set dir:$D/store && $A pub logs hello "
                                "&& $A store ship --wait"),
                     0);
    ck_assert_int_eq(NODE_CTL(other, &said, "store", "set", address), USAGE);
    ck_assert(process_complained(&said, "another cluster uses this store"));
    ck_assert_int_eq(NODE_CTL(other, &said, "store", "take-over", address, "--yes"), USAGE);
    ck_assert(process_complained(&said, "no master key for the streams in this store"));
    ck_assert_int_eq(node_shell(node, &said, "$A store key > $D/key"), 0);
    ck_assert_int_eq(NODE_CTL(other, &said, "store", "take-over", address, "--yes", "--key",
                              node_path(node, "key", path)),
                     0);
    /* raftd writes its mark into the store after it has answered */
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "store", "set", address) == USAGE, SECONDS));
    ck_assert(process_complained(&said, "another cluster uses this store"));
}

/* The key is lost on all nodes, but the operator has saved it. */
TEST_WITHIN(a_master_key_that_was_lost_can_be_given_back, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    node_ensure(node, "logs");
    ck_assert_int_eq(
        node_shell(node, &said,
                   "mkdir $D/store $D/other && $A store set dir:$D/store && "
                   "$A pub logs 1 && $A store ship --wait && $A store key > $D/key && "
                   "tr 0-9 1-90 < $D/key > $D/wrong && rm $D/data/raftd/object-store*"),
        0);
    node_restart(node, NODE_RAFTD);
    /* at first, tierd has not connected to raftd yet */
    ck_assert(WAIT_FOR(node_shell(node, &said, "$A store take-over dir:$D/store --yes") == USAGE,
                       SECONDS));
    ck_assert_int_eq(
        node_shell(node, &said, "$A store take-over dir:$D/store --key $D/wrong --yes"), USAGE);
    ck_assert(process_complained(&said, "this master key does not open"));
    ck_assert_int_eq(NODE_CTL(node, &said, "store", "key"), NOT_FOUND);

    /* now the cluster makes another one */
    ck_assert_int_eq(node_shell(node, &said,
                                "$A store set dir:$D/other && $A stream ensure new && "
                                "$A pub new 1 && $A pub logs 2 && $A store ship --no-wait"),
                     0);
    ck_assert(WAIT_FOR(node_logged(node, NODE_LOGD, "lacks the master key"), SECONDS));
    ck_assert_int_eq(node_shell(node, &said, "$A store take-over dir:$D/store --key $D/key --yes"),
                     0);
    ck_assert_int_eq(node_shell(node, &said,
                                "$A pub logs 3 && $A pub new 2 && $A store ship --wait && "
                                "$A store key | cmp - $D/key"),
                     0);
}

/* Such damage keeps the size and the end of an object. */
TEST_WITHIN(the_check_names_damaged_objects_that_it_cannot_replace, 120)
{
    static const char story[] =
        "set -ex; flip() { for f; do printf 1234 | dd of=$f bs=1 seek=200 conv=notrunc; done; }; "
        "finds() { if $A $2 store check 2> $D/said; then false; else grep \"$1\" $D/said; fi; }; "
        "mkdir $D/store; $A store set dir:$D/store; $A stream ensure s; $A pub s 1; "
        "$A store ship --wait; $A store check; "
        "$A pub s 2; until ls $D/store/r/*/*.rgr; do sleep 0.1; done; "
        /* objects of a node that is gone, which may have had other namespaces */
        "gone=$D/store/r/$(printf %032d 7); mkdir $gone; cp $(ls $D/store/r/*/*.rgr) $gone; "
        "flip $gone/*; finds 'r/.*: it is damaged' '-N default'; "
        "truncate -s 0 $gone/*; finds 'r/.*: it is damaged' '-N default'; "
        "$A store check; [ ! -e $gone ]; "
        /* a stream that can be undeleted */
        "$A stream ensure t; $A store ship --wait; n=$(ls $D/store/r/*/*.rgr | wc -l); "
        "$A pub t 1; until [ $(ls $D/store/r/*/*.rgr | wc -l) != $n ]; do sleep 0.1; done; "
        "$A stream delete t --yes t; truncate -s 0 $D/store/r/*/*; finds 'r/.*: it is damaged'; "
        "$A stream undelete t; $A store check";
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_MAX_LAG", "1s", 1), 0);
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_run(node, NODE_TIERD);
    ck_assert_msg(node_shell(node, &said, story) == 0, "%.3000s", buf_text(&said.err));
}
