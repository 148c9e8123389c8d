/* A master key that was damaged while its file had no checksum, as in release 0.2.0. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

enum { LONG = 60, UNAVAILABLE = 5 };

#define MUST(node, ...)                                                                            \
    ck_assert_msg(cluster_shell(&cluster, node, __VA_ARGS__) == 0, "%s%s",                         \
                  buf_text(&cluster.said.out), buf_text(&cluster.said.err))

/* Remove the header and the copy, and flip a bit of the key. */
#define DAMAGE_KEY                                                                                 \
    "python3 -c 'import sys; data = bytearray(open(sys.argv[1], \"rb\").read()[10:]);"             \
    "data[data.index(bytes.fromhex(sys.argv[2]))] ^= 1; open(sys.argv[1], \"wb\").write(data)' "   \
    "$D/data/raftd/object-store $(cat $D/key) && rm $D/data/raftd/object-store.copy"

TEST_WITHIN(a_node_with_a_wrong_master_key_uploads_nothing_and_gets_the_right_one, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    MUST(0, "mkdir $D/store && $A store set dir:$D/store");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 2, "$A store key > $D/key") == 0, LONG));
    cluster_down(&cluster, 2);
    cluster_down(&cluster, 1);
    MUST(2, DAMAGE_KEY);
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    /* One against one. `store status` would ask the leader, which may be the other node. */
    ck_assert(
        WAIT_FOR(cluster_shell(&cluster, 2, "$A status | grep 'another master key'") == 0, LONG));
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), 0);
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(
            cluster_shell(&cluster, i, "$A store key | cmp - %s/key && ! $A status | grep another",
                          cluster.homes[2].dir) == 0,
            LONG));
    }
}

TEST_WITHIN(store_check_reads_with_the_key_that_a_restore_would_get, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&cluster, 1);
    MUST(0, "mkdir $D/store && $A store set dir:$D/store && $A stream ensure s && $A pub s x && "
            "$A store ship --wait && $A store key > $D/key && $A store check && "
            "$A store check --key $D/key && tr 0-9 1-90 < $D/key > $D/wrong");
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A store check --key $D/wrong"), UNAVAILABLE);
    ck_assert(cluster_said(&cluster, "a restore could not read"));

    /* a state that another cluster has uploaded stands for one of a node with a wrong key */
    struct cluster other CLOSED_BY(cluster_close);
    cluster_open_started(&other, 1);
    ck_assert_int_eq(
        cluster_shell(&other, 0,
                      "mkdir $D/store && $A store set dir:$D/store && $A stream ensure t && "
                      "$A pub t x && $A store ship --wait && cp -r $D/store/h %s/store",
                      cluster.homes[0].dir),
        0);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A store check"), UNAVAILABLE);
    ck_assert(cluster_said(&cluster, "a restore could not read the stream"));
}
