/* An object store: streams are larger than their space on the local disks, and nobody notices, also
 * while daemons are killed during uploads and downloads. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/lib/files.h"

#include <stdio.h>
#include <sys/stat.h>

enum { LONG = 60 };

/* Run a shell command. $A is adminctl on this node, $S the folder of the store, $C that of the
 * node's chunks. */
static int shell(struct cluster *cluster, int index, const char *line)
{
    char program[4096];
    char all[10000];
    const char *dir = cluster->homes[index].dir;
    (void) snprintf(all, sizeof(all),
                    "set -o pipefail; A='%s --dir %s'; S='%s/store'; C='%s/data/logd/chunks'; %s",
                    program_path("bin/adminctl", program), dir, cluster->homes[0].dir, dir, line);
    const char *const words[] = {"/bin/bash", "-c", all, NULL};
    return process_run(&cluster->said, 2 * LONG, words, NULL);
}

/* Nodes with little space for old records. */
static void start(struct cluster *cluster, int count)
{
    char path[300];
    cluster_open(cluster, count);
    for (int i = 0; i < count; i++) {
        (void) snprintf(path, sizeof(path), "%s/etc", cluster->homes[i].dir);
        ck_assert_int_eq(mkdir(path, 0700), 0);
        (void) snprintf(path, sizeof(path), "%s/etc/logd.conf", cluster->homes[i].dir);
        test_write_text(path,
                        "run_dir = \"$NODE_DIR/run\"; data_dir = \"$NODE_DIR/data/logd\";"
                        "journal = { file_size = \"2M\"; }; limits = { batch_size = \"256k\"; };"
                        "history = { journal = \"1M\"; local = \"1M\"; };"
                        "memory = { tail = \"256k\"; };");
    }
    cluster_start(cluster);
}

/* They share a store. */
static void begin(struct cluster *cluster, int count)
{
    start(cluster, count);
    ck_assert_int_eq(shell(cluster, 0, "mkdir $S && $A store set dir:$S"), 0);
}

/* Publish 4 MB that cannot be compressed, and a copy of them goes to $S.data. */
static void publish(struct cluster *cluster, int index)
{
    ck_assert_int_eq(shell(cluster, index,
                           "head -c 3000000 /dev/urandom | base64 > $S.new && "
                           "$A pub logs -f $S.new && cat $S.new >> $S.data"),
                     0);
}

/* Upload everything. The newest record stays on the disks, in a file of its own. */
static void ship(struct cluster *cluster)
{
    ck_assert_int_eq(shell(cluster, 0,
                           "$A store ship --wait && $A pub logs last && echo last >> $S.data && "
                           "$A store ship --wait"),
                     0);
}

static void check(struct cluster *cluster, int index)
{
    ck_assert_msg(shell(cluster, index, "$A read logs | cmp - $S.data") == 0, "%s %s",
                  buf_text(&cluster->said.out), buf_text(&cluster->said.err));
}

/* Is the space for old records kept, except for the newest file? */
static bool is_small(struct cluster *cluster, int index)
{
    return shell(cluster, index, "[ $(du -sk $C | cut -f1) -lt 6000 ]") == 0;
}

TEST_WITHIN(a_stream_may_be_larger_than_the_local_disk, 240)
{
    struct cluster cluster;
    begin(&cluster, 1);
    ck_assert_int_eq(shell(&cluster, 0, "$A stream ensure logs"), 0);
    for (unsigned i = 0; i < 4; i++) {
        publish(&cluster, 0);
    }
    ship(&cluster);
    ck_assert(WAIT_FOR(is_small(&cluster, 0), LONG));
    check(&cluster, 0);
    cluster_kill(&cluster, 0, "logd-0");
    cluster_kill(&cluster, 0, "tierd-0");
    ck_assert_int_eq(
        shell(&cluster, 0, "$A consume logs -g new -n $(wc -l < $S.data) | cmp - $S.data"), 0);
    ck_assert_int_eq(shell(&cluster, 0, "$A stream delete logs --yes logs --shred"), 0);
    ck_assert_int_eq(shell(&cluster, 0, "[ -z \"$(find $S/s $S/h -type f)\" ]"), 0);
    cluster_close(&cluster);
}

TEST_WITHIN(leaders_may_die_while_they_upload, 360)
{
    static const char *const daemons[] = {"logd-0", "tierd-0", "logd-0"};
    struct cluster cluster;
    begin(&cluster, 3);
    ck_assert_int_eq(shell(&cluster, 0, "$A stream ensure logs --replicas 3"), 0);
    for (int i = 0; i < 3; i++) {
        publish(&cluster, 0);
        ck_assert_int_eq(shell(&cluster, 0, "$A store ship --no-wait"), 0);
        for (int node = 0; node < 3; node++) {
            cluster_kill(&cluster, node, daemons[i]);
        }
    }
    ship(&cluster);
    for (int node = 0; node < 3; node++) {
        ck_assert(WAIT_FOR(is_small(&cluster, node), LONG));
    }
    for (int node = 0; node < 3; node++) {
        cluster_kill(&cluster, node, "logd-0"); /* another one leads */
        check(&cluster, node);
    }
    cluster_close(&cluster);
}

/* Run a command in the new cluster. $O is the store of the old one. */
static int shell_with(struct cluster *cluster, const struct cluster *old, const char *line)
{
    char all[1000];
    (void) snprintf(all, sizeof(all), "O=%s/store; %s", old->homes[0].dir, line);
    return shell(cluster, 0, all);
}

/* Change the master key. Returns when the old one is not needed any more. */
static void rotate_key(struct cluster *cluster)
{
    ck_assert_int_eq(shell(cluster, 0, "$A store key --rotate >> $S.key"), 0);
    ck_assert_int_eq(shell(cluster, 0,
                           "while ! $A store status -o json | grep -q '\"old_master_keys\": 0'; "
                           "do sleep 0.1; done; $A store key | cmp - <(tail -n 1 $S.key)"),
                     0);
}

/* The old cluster still runs. */
static void restore(int count)
{
    struct cluster old;
    struct cluster cluster;
    begin(&old, 1);
    ck_assert_int_eq(shell(&old, 0,
                           "$A stream ensure logs && $A stream ensure empty && "
                           "$A user add shop --role read"),
                     0);
    publish(&old, 0);
    ck_assert_int_eq(shell(&old, 0, "$A consume logs -g all -n 100 && $A store key > $S.key"), 0);
    ship(&old);
    rotate_key(&old);
    start(&cluster, count);
    ck_assert_int_ne(shell_with(&cluster, &old,
                                "tr 0-9 1-90 < $O.key > $S.key; "
                                "$A restore --from dir:$O --key $S.key"),
                     0);
    ck_assert(process_complained(&cluster.said, "this master key does not open"));
    ck_assert_int_ne(
        shell_with(&cluster, &old, "mkdir $S && $A restore --from dir:$S --key $O.key"), 0);
    ck_assert(process_complained(&cluster.said, "there is nothing to restore"));
    ck_assert_int_eq(shell(&cluster, 0, "[ -z \"$(find $S -type f)\" ]"), 0);

    ck_assert_int_eq(shell_with(&cluster, &old,
                                "tail -n 1 $O.key > $S.key; "
                                "$A restore --from dir:$O --key $S.key && cp $O.data $S.data"),
                     0);
    ck_assert_int_ne(shell(&cluster, 0, "$A store ship"), 0); /* it only reads */
    check(&cluster, count - 1);
    ck_assert_int_eq(shell(&cluster, 0, "$A user ls | grep shop"), 0);
    ck_assert_int_eq(
        shell(&cluster, 0, "$A consume logs -g all -n 1 | cmp - <(sed -n 101p $S.data)"), 0);
    for (int node = 0; node < count; node++) {
        cluster_kill(&cluster, node, "logd-0");
    }
    publish(&cluster, 0);
    check(&cluster, 0);
    ship(&old);
    check(&old, 0);
    ck_assert_int_eq(shell(&cluster, 0, "$A store take-over --yes"), 4); /* both have published */
    ck_assert_int_eq(shell(&cluster, 0, "$A store take-over --yes --accept-loss"), 0);
    ship(&cluster);
    check(&cluster, 0);
    cluster_close(&cluster);
    cluster_close(&old);
}

TEST_WITHIN(a_lost_cluster_is_restored_from_the_store, 240)
{
    restore(1);
}

TEST_WITHIN(a_restored_stream_is_shredded_when_the_objects_of_the_lost_one_are_deleted, 120)
{
    struct cluster old;
    struct cluster cluster;
    begin(&old, 1);
    ck_assert_int_eq(shell(&old, 0,
                           "$A stream ensure logs && $A store key > $S.key && $A pub logs hello && "
                           "$A store ship --wait"),
                     0);
    cluster_down(&old, 0);
    start(&cluster, 1);
    ck_assert_int_eq(shell_with(&cluster, &old,
                                "$A restore --from dir:$O --key $O.key && "
                                "$A store take-over --yes && "
                                "$A stream delete logs --yes logs --shred && "
                                "[ -z \"$(find $O/s $O/h -type f)\" ]"),
                     0);
    cluster_close(&cluster);
    cluster_close(&old);
}

/* Three objects of each stream have one record each. One is lost in the middle, and one at the
 * end. */
TEST_WITHIN(records_that_the_store_has_lost_do_not_prevent_a_restore, 120)
{
    struct cluster old;
    struct cluster cluster;
    begin(&old, 1);
    ck_assert_int_eq(shell(&old, 0,
                           "$A stream ensure a && $A stream ensure b && $A store key > $S.key && "
                           "for i in 1 2 3; do $A pub a $i && $A pub b $i && $A store ship --wait "
                           "|| exit; done"),
                     0);
    ck_assert_int_eq(shell(&old, 0,
                           "object() { ls $S/s/$($A stream info $1 -o json | grep -o "
                           "'\"stream_id\": \"[^\"]*' | cut -d '\"' -f 4 | tr -d -)/*000$2-*; }; "
                           "rm $(object a 2-0000000000000002) $(object b 3-0000000000000003)"),
                     0);
    start(&cluster, 1);
    ck_assert_int_eq(shell_with(&cluster, &old, "$A restore --from dir:$O --key $O.key"), 1);
    ck_assert(process_complained(&cluster.said, "stream 'a': the store has lost the records 2 to"));
    ck_assert_int_eq(shell_with(&cluster, &old, "$A restore --from dir:$O --key $O.key"), 1);
    ck_assert(process_complained(&cluster.said, "stream 'a': the store has lost the records 2 to"));
    ck_assert(process_complained(&cluster.said, "stream 'b': the store has lost the records 3 to"));
    ck_assert_int_eq(
        shell(&cluster, 0,
              "$A pub b 4 && cmp <($A read b | tr -d '\\n') <(printf 124) && "
              "cmp <($A read a -n 1) <(echo 1) && cmp <($A read a --from 3) <(echo 3) && "
              "$A stream delete a --yes a"),
        0);
    ck_assert_int_eq(shell_with(&cluster, &old, "$A restore --from dir:$O --key $O.key"), 1);
    ck_assert_int_eq(shell(&cluster, 0, "cmp <($A read a --from 3) <(echo 3)"), 0);
    cluster_close(&cluster);
    cluster_close(&old);
}

/* The stream keeps records until all groups have acknowledged them. */
TEST_WITHIN(a_group_that_nobody_has_used_yet_is_restored_with_its_records, 120)
{
    struct cluster old;
    struct cluster cluster;
    begin(&old, 1);
    ck_assert_int_eq(
        shell(&old, 0,
              "$A stream ensure jobs --retention acked && $A group ensure jobs used && "
              "$A group ensure jobs unused --dlq bad && seq 100 | $A pub jobs && "
              "$A consume jobs -g used -n 100 && $A store key > $S.key && "
              "$A store ship --wait && $A group ensure jobs new && "
              "$A store ship --wait"),
        0);
    start(&cluster, 1);
    ck_assert_int_eq(shell_with(&cluster, &old, "$A restore --from dir:$O --key $O.key"), 0);
    ck_assert_int_eq(shell(&cluster, 0,
                           "$A group info jobs unused | grep -qw bad && $A group info jobs new && "
                           "cmp <($A consume jobs -g unused -n 100) <(seq 100)"),
                     0);
    cluster_close(&cluster);
    cluster_close(&old);
}

/* In the end, nothing in the store needs the old key. */
TEST_WITHIN(the_master_key_changes_while_a_node_is_down_and_another_one_joins, 300)
{
    struct cluster old;
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&old, 4);
    old.count = 3;
    cluster_start(&old);
    old.count = 4;
    ck_assert_int_eq(shell(&old, 0,
                           "mkdir $S && $A store set dir:$S && $A stream ensure logs && "
                           "for i in 1 2 3 4 5 6; do $A stream ensure s$i --replicas 1 && "
                           "$A pub s$i 1 && $A pub logs $i || exit; done; $A store ship --wait"),
                     0);
    cluster_down(&old, 2);
    ck_assert_int_eq(shell(&old, 0, "$A store key --rotate > $S.key"), 0);
    cluster_token(&old, 0, token);
    ck_assert_int_eq(cluster_up(&old, 3, token), 0);
    ck_assert_int_eq(shell(&old, 0, "$A stream move logs --to 1,2,4 && $A pub logs 7"), 0);
    ck_assert_int_eq(shell(&old, 0, "$A store status | grep 'needed_by  node 3 (down)'"), 0);
    ck_assert_int_eq(cluster_up(&old, 2, NULL), 0);
    ck_assert_int_eq(shell(&old, 3,
                           "while ! $A store status -o json | grep -q '\"old_master_keys\": 0'; "
                           "do sleep 0.1; done; $A store ship --wait"),
                     0);
    start(&cluster, 1);
    ck_assert_int_eq(shell_with(&cluster, &old,
                                "$A restore --from dir:$O --key $O.key && "
                                "for i in 1 2 3 4 5 6; do $A read s$i | grep -x 1 || exit; done; "
                                "$A read logs | cmp - <(seq 7)"),
                     0);
    cluster_close(&cluster);
    cluster_close(&old);
}
