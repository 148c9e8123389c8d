/* Nodes whose addresses change, whose network comes late, or whose links are slow. Each node has a
 * network of its own. */
#include "tests/lib/files.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>

enum { LONG = 90 };

/* Three nodes with the stream `s`. Returns false if this machine has no networks for them. */
static bool begin(struct cluster *self)
{
    cluster_open(self, 3);
    if (!links_open(self)) {
        cluster_close(self);
        return false;
    }
    cluster_start(self);
    ck_assert(WAIT_FOR(cluster_shell(self, 0,
                                     "[ $($A -o json cluster status | "
                                     "grep -c 'is_voter.: true') = 3 ]") == 0,
                       LONG));
    ck_assert(
        WAIT_FOR(CLUSTER_CTL(self, 0, "stream", "ensure", "s", "--replicas", "3") == 0, LONG));
    ck_assert_int_eq(CLUSTER_CTL(self, 0, "pub", "s", "first"), 0);
    return true;
}

/* `address` "": none. */
static void set_address(struct cluster *self, int index, const char *address)
{
    ck_assert_int_eq(cluster_shell(self, index, "ip addr flush dev eth0"), 0);
    if (address[0] != '\0') {
        ck_assert_int_eq(cluster_shell(self, index, "ip addr add %s/24 dev eth0", address), 0);
    }
}

static bool shows(struct cluster *self, int index, const char *address)
{
    return cluster_shell(self, index, "$A cluster status | grep -F ' %s:'", address) == 0;
}

/* `stream verify` needs the node's frontd to reach every logd, and these to reach each other. */
static void check_all_daemons(struct cluster *self)
{
    for (int i = 0; i < self->count; i++) {
        ck_assert(WAIT_FOR(CLUSTER_CTL(self, i, "pub", "s", "next") == 0, LONG));
        ck_assert(WAIT_FOR(CLUSTER_CTL(self, i, "stream", "verify", "s") == 0, LONG));
    }
    cluster_wait_ok(self, 0);
}

/* The others have joined through node 1. */
TEST_WITHIN(a_node_that_starts_before_its_network_tells_its_new_address_when_it_has_one, 300)
{
    struct cluster cluster;
    if (!begin(&cluster)) {
        return;
    }
    cluster_down(&cluster, 0);
    set_address(&cluster, 0, "");
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    set_address(&cluster, 0, "10.9.0.11");
    ck_assert(WAIT_FOR(shows(&cluster, 2, "10.9.0.11"), LONG));
    check_all_daemons(&cluster);
    cluster_close(&cluster);
}

TEST_WITHIN(nodes_that_have_all_moved_find_each_other_through_one_peer, 300)
{
    struct cluster cluster;
    char address[32];
    if (!begin(&cluster)) {
        return;
    }
    for (int i = 0; i < 3; i++) {
        cluster_crash(&cluster, i);
        (void) snprintf(address, sizeof(address), "10.8.0.%d", i + 1);
        set_address(&cluster, i, address);
    }
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), 0);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(
            cluster_shell(&cluster, i, "$A up --detach --peer 10.8.0.3:%s", cluster.ports[2]), 0);
    }
    ck_assert(WAIT_FOR(shows(&cluster, 0, "10.8.0.2") && shows(&cluster, 1, "10.8.0.3") &&
                           shows(&cluster, 2, "10.8.0.1"),
                       LONG));
    check_all_daemons(&cluster);
    cluster_close(&cluster);
}

static void start_named(struct cluster *self, int index, const char *options)
{
    ck_assert_int_eq(cluster_shell(self, index,
                                   "RAILGUN_RAFTD_CLUSTER_ADVERTISE=n%d.test $A up --detach "
                                   "--port 0 --cluster-port %s %s",
                                   index + 1, self->ports[index], options),
                     0);
}

/* As after the restart of a pod: a cache of DNS answers with the old address, where nobody is. Here
 * the cache never expires. */
TEST_WITHIN(all_daemons_reach_a_node_whose_name_still_has_its_old_address, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char text[CLUSTER_TOKEN_SIZE + 16];
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 3);
    if (!links_open(&cluster)) {
        return;
    }
    (void) snprintf(text, sizeof(text), "%s/hosts", cluster.homes[0].dir);
    test_write_text(text, "127.0.0.1 localhost\n10.9.0.1 n1.test\n10.9.0.2 n2.test\n"
                          "10.9.0.3 n3.test\n");
    ck_assert(unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
              mount(text, "/etc/hosts", NULL, MS_BIND, NULL) == 0);
    start_named(&cluster, 0, "");
    cluster_token(&cluster, 0, token);
    (void) snprintf(text, sizeof(text), "--join %s", token);
    start_named(&cluster, 1, text);
    start_named(&cluster, 2, text);
    cluster_wait_ok(&cluster, 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "s"), 0);
    for (int i = 2; i > 0; i--) {
        cluster_down(&cluster, i);
        (void) snprintf(text, sizeof(text), "10.9.0.1%d", i + 1);
        set_address(&cluster, i, text);
        start_named(&cluster, i, "");
        check_all_daemons(&cluster);
    }
}

static uint64_t number_from(struct cluster *self, int index, const char *command)
{
    unsigned long long number = 0;
    ck_assert_int_eq(cluster_shell(self, index, "%s", command), 0);
    ck_assert_int_eq(sscanf(buf_text(&self->said.out), "%llu", &number),
                     1); /* NOLINT(cert-err34-c) */
    return number;
}

static uint64_t sent_bytes(struct cluster *self)
{
    uint64_t bytes = 0;
    for (int i = 0; i < self->count; i++) {
        bytes += number_from(self, i, "sed -n 's/^ *eth0: *//p' /proc/net/dev | awk '{print $9}'");
    }
    return bytes;
}

/* Each copy of the record needs much longer than an election timeout. */
TEST_WITHIN(a_large_record_crosses_a_slow_link_once, 300)
{
    enum { RECORD = 600000 };
    struct cluster cluster;
    if (!begin(&cluster)) {
        return;
    }
    int leader = (int) number_from(&cluster, 0, "$A stream info s | awk '$2 == \"leader\"'") - 1;
    /* The copies take at least five seconds, which is too near to frontd's usual timeout. */
    ck_assert_int_eq(cluster_shell(&cluster, leader,
                                   "echo 'timeouts = {request = \"60s\";};' >> $D/etc/frontd.conf"),
                     0);
    cluster_kill(&cluster, leader, "frontd-0");
    for (int i = 0; i < 3; i++) {
        links_slow(&cluster, i, true);
    }
    uint64_t before = sent_bytes(&cluster);
    ck_assert_msg(cluster_shell(&cluster, leader,
                                "head -c %d /dev/urandom >$D/record; "
                                "$A --timeout 60s pub s --whole --file $D/record",
                                RECORD) == 0,
                  "%s", buf_text(&cluster.said.err));
    ck_assert_uint_lt(sent_bytes(&cluster) - before, 4 * RECORD);
    cluster_close(&cluster);
}

/* The missing entries are few, and cross the link in about fifteen seconds. */
TEST_WITHIN(a_node_may_stop_only_when_a_slow_replica_can_take_its_place, 300)
{
    struct cluster cluster;
    if (!begin(&cluster)) {
        return;
    }
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "drain", "3"), 0);
    for (int i = 0; i < 2; i++) {
        links_cut(&cluster, i, 2, true);
    }
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "head -c 250000 /dev/urandom >$D/record; for i in $(seq 16); "
                                   "do $A pub s --whole --file $D/record || exit 1; done"),
                     0);
    for (int i = 0; i < 2; i++) {
        links_slow(&cluster, i, true);
        links_cut(&cluster, i, 2, false);
    }
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "node", "undrain", "3") == 0, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "status") == 0, 2 * LONG));
    /* Four of these records are the megabyte that a replica may always lack. */
    ck_assert_uint_le(
        number_from(&cluster, 0,
                    "$A -o json stream info s | "
                    "sed -n 's/.*\"entries_behind\": \\([0-9]*\\).*/\\1/p' | sort -rn"),
        5);
    cluster_close(&cluster);
}
