/* Nodes with the same configuration form a cluster by themselves. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/lib/files.h"

#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

enum { OK = 0, UNAVAILABLE = 5, LONG = 60 };

/* The daemons that start from now on have this secret. */
static void write_secret(const struct cluster *cluster, const char *secret)
{
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/secret", cluster->homes[0].dir);
    test_write_text(path, secret);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_SECRET_FILE", path, 1), 0);
}

/* All daemons that this test starts from now on get these settings. */
static void configure(const struct cluster *cluster, const char *seeds)
{
    write_secret(cluster, "0123456789abcdef0123456789abcdef\n");
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_SEEDS", seeds, 1), 0);
}

/* The seeds are the addresses of the nodes. */
static void configure_hosts(const struct cluster *cluster)
{
    char seeds[200] = "";
    for (int i = 0; i < cluster->count; i++) {
        size_t size = strlen(seeds);
        (void) snprintf(seeds + size, sizeof(seeds) - size, "127.0.0.1:%s, ", cluster->ports[i]);
    }
    configure(cluster, seeds);
}

/* Start a node, and do not wait until it is ready. */
static void begin(struct cluster *cluster, int index, struct process *up)
{
    char program[4096];
    process_start(up,
                  (const char *const[]){program_path("bin/adminctl", program), "--dir",
                                        cluster->homes[index].dir, "up", "--port", "0",
                                        "--cluster-port", cluster->ports[index], "--detach", NULL},
                  NULL);
}

static bool log_has(const struct cluster *cluster, int index, const char *text)
{
    char path[300];
    char line[2000];
    bool has = false;
    (void) snprintf(path, sizeof(path), "%s/log/raftd.log", cluster->homes[index].dir);
    FILE *file = fopen(path, "re");
    while (file != NULL && !has && fgets(line, sizeof(line), file) != NULL) {
        has = strstr(line, text) != NULL;
    }
    if (file != NULL) {
        (void) fclose(file);
    }
    return has;
}

static bool all_are_up(struct cluster *cluster, int index, unsigned count)
{
    unsigned up = 0;
    if (CLUSTER_CTL(cluster, index, "cluster", "status") != OK) {
        return false;
    }
    for (const char *at = buf_text(&cluster->said.out); (at = strstr(at, "\"up\"")) != NULL; at++) {
        up++;
    }
    return up == count;
}

static void wait_up(struct process *up)
{
    ck_assert(process_wait(up, LONG));
    ck_assert_msg(up->exit == OK, "%s", buf_text(&up->err));
    process_release(up);
}

/* Remove all data and logs of a node that is stopped. */
static void wipe(const struct cluster *cluster, int index)
{
    char data[300];
    char logs[300];
    struct process removed = {0};
    (void) snprintf(data, sizeof(data), "%s/data", cluster->homes[index].dir);
    (void) snprintf(logs, sizeof(logs), "%s/log", cluster->homes[index].dir);
    ck_assert_int_eq(
        process_run(&removed, LONG, (const char *const[]){"/bin/rm", "-r", data, logs, NULL}, NULL),
        0);
    process_release(&removed);
}

static bool has_complained(struct process *process, const char *text)
{
    process_look(process);
    return process_complained(process, text);
}

/* The first two nodes wait until the third one has started. */
TEST_WITHIN(three_empty_nodes_form_one_cluster, 180)
{
    struct cluster cluster;
    struct process up[3] = {0};
    char port[16];
    cluster_open(&cluster, 3);
    configure_hosts(&cluster);
    (void) snprintf(port, sizeof(port), ":%s (", cluster.ports[2]);
    begin(&cluster, 0, &up[0]);
    begin(&cluster, 1, &up[1]);
    ck_assert(WAIT_FOR(log_has(&cluster, 0, "2 of 3 nodes") && log_has(&cluster, 0, port), LONG));
    ck_assert(WAIT_FOR(has_complained(&up[0], port), LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "status"), UNAVAILABLE);
    ck_assert(process_said(&cluster.said, port));
    ck_assert(WAIT_FOR(log_has(&cluster, 1, "2 of 3 nodes"), LONG));
    begin(&cluster, 2, &up[2]);
    for (int i = 0; i < 3; i++) {
        wait_up(&up[i]);
    }
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(all_are_up(&cluster, i, 3), LONG));
    }
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 2, "pub", "orders", "hello"), OK);
    cluster_close(&cluster);
}

/* A wiped node founds no new cluster. It waits until a node that still has its data answers. */
TEST_WITHIN(nodes_with_wiped_disks_join_their_old_cluster, 240)
{
    struct cluster cluster;
    struct process up[3] = {0};
    cluster_open(&cluster, 3);
    configure_hosts(&cluster);
    for (int i = 0; i < 3; i++) {
        begin(&cluster, i, &up[i]);
    }
    for (int i = 0; i < 3; i++) {
        wait_up(&up[i]);
    }
    ck_assert(WAIT_FOR(all_are_up(&cluster, 0, 3), LONG)); /* else it would have one replica */
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders", "--replicas", "3"), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "pub", "orders", "hello"), OK);
    for (int i = 0; i < 3; i++) {
        cluster_down(&cluster, i);
    }
    wipe(&cluster, 0);
    begin(&cluster, 0, &up[0]);
    ck_assert(WAIT_FOR(log_has(&cluster, 0, "founds no second cluster"), LONG));
    begin(&cluster, 1, &up[1]);
    begin(&cluster, 2, &up[2]);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "read", "orders") == OK, LONG));
    ck_assert(strstr(buf_text(&cluster.said.out), "hello") != NULL);
    for (int i = 0; i < 3; i++) {
        wait_up(&up[i]);
    }
    cluster_close(&cluster);
}

static bool readiness_has(struct cluster *cluster, int index, const char *text)
{
    return cluster_page_has(cluster, index, "frontd-0", "/readyz", text);
}

/* Set cluster.id to the cluster of this node. */
static void configure_id(struct cluster *cluster, int index)
{
    ck_assert_int_eq(cluster_shell(cluster, index, "head -c 36 $D/data/raftd/cluster-id"), 0);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_ID", buf_text(&cluster->said.out), 1), 0);
}

/* Each node founds a cluster while it is its own only seed. */
TEST_WITHIN(a_node_in_a_second_cluster_is_not_ready_and_with_the_id_none_is_founded, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *c = &cluster;
    struct process up = {0};
    char own[32];
    cluster_open(c, 2);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_EXPECT", "1", 1), 0);
    for (int i = 0; i < 2; i++) {
        (void) snprintf(own, sizeof(own), "127.0.0.1:%s", c->ports[i]);
        configure(c, own);
        ck_assert_int_eq(cluster_up(c, i, NULL), OK);
        cluster_down(c, i);
    }
    configure_hosts(c);
    ck_assert_int_eq(cluster_up(c, 0, NULL), OK);
    ck_assert_int_eq(cluster_up(c, 1, NULL), OK);
    ck_assert(WAIT_FOR(readiness_has(c, 1, "is in another cluster"), LONG));
    ck_assert(cluster_said(c, " 503 "));
    ck_assert(CLUSTER_CTL(c, 1, "cluster", "status") != OK && cluster_said(c, "other_cluster"));

    configure_id(c, 0);
    cluster_down(c, 0);
    cluster_down(c, 1);
    ck_assert_int_eq(cluster_up(c, 1, NULL), OK);
    ck_assert(WAIT_FOR(readiness_has(c, 1, "but cluster.id is"), LONG));
    cluster_down(c, 1);
    wipe(c, 1);
    cluster_wipe_disk(c, 1, "run");
    configure(c, own);
    begin(c, 1, &up);
    ck_assert(WAIT_FOR(log_has(c, 1, "founds no second cluster"), LONG));
    cluster_down(c, 1);
    process_release(&up);

    configure_hosts(c);
    ck_assert_int_eq(cluster_up(c, 0, NULL), OK);
    ck_assert_int_eq(cluster_up(c, 1, NULL), OK);
    ck_assert(WAIT_FOR(all_are_up(c, 0, 2) && readiness_has(c, 1, " 200 "), LONG));
}

TEST_WITHIN(a_node_with_data_admits_others_that_have_its_secret, 240)
{
    struct cluster cluster;
    cluster_open(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), OK);
    cluster_down(&cluster, 0);
    configure_hosts(&cluster);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    ck_assert(WAIT_FOR(all_are_up(&cluster, 1, 2), LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "pub", "orders", "hello"), OK);
    cluster_close(&cluster);
}

TEST_WITHIN(a_node_says_which_others_have_another_secret, 120)
{
    struct cluster cluster;
    struct process up[2] = {0};
    char text[100];
    cluster_open(&cluster, 2);
    configure_hosts(&cluster);
    begin(&cluster, 0, &up[0]);
    ck_assert(WAIT_FOR(log_has(&cluster, 0, "1 of 3 nodes"), LONG));
    write_secret(&cluster, "another secret, which is long enough\n");
    begin(&cluster, 1, &up[1]);
    (void) snprintf(text, sizeof(text), ":%s (no answer: is its cluster.secret_file the same?)",
                    cluster.ports[0]);
    ck_assert(WAIT_FOR(log_has(&cluster, 1, text), LONG));
    cluster_close(&cluster);
    process_release(&up[0]);
    process_release(&up[1]);
}

TEST_WITHIN(up_waits_as_long_as_it_is_told_to, 60)
{
    struct cluster cluster;
    cluster_open(&cluster, 2);
    configure_hosts(&cluster); /* the second seed is missing */
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "up", "--port", "0", "--cluster-port",
                                 cluster.ports[0], "--detach", "--timeout", "100ms"),
                     UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "not ready after 0.1 s"));
    cluster_close(&cluster);
}

TEST_WITHIN(a_secret_that_is_too_short_is_refused, 60)
{
    struct cluster cluster;
    cluster_open(&cluster, 1);
    configure_hosts(&cluster);
    write_secret(&cluster, "0123456789abcdef0123456789abcde\n");
    ck_assert_int_ne(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_msg(process_complained(&cluster.said, "cluster.secret_file is too short"), "%s",
                  buf_text(&cluster.said.err));
    cluster_close(&cluster);
}

/* --- a name server --- */

static const char NAME[] = "_railgun._tcp.demo.test.";

/* This process and its children get a network of their own, where 127.0.0.1 is the name server. */
static bool isolate(const char *dir)
{
    char path[300];
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_RUNNING};
    (void) snprintf(path, sizeof(path), "%s/resolv.conf", dir);
    test_write_text(path, "nameserver 127.0.0.1\n");
    if (access("/usr/sbin/unbound", X_OK) != 0 || unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount(path, "/etc/resolv.conf", NULL, MS_BIND, NULL) != 0) {
        return false;
    }
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(ioctl(fd, SIOCSIFFLAGS, &loopback), 0);
    ck_assert_int_eq(close(fd), 0);
    return true;
}

static void serve_names(const char *dir, struct process *unbound)
{
    char path[300];
    char text[1000];
    (void) snprintf(path, sizeof(path), "%s/unbound.conf", dir);
    (void) snprintf(text, sizeof(text),
                    "server:\n interface: 127.0.0.1\n username: \"\"\n chroot: \"\"\n"
                    " directory: \"%s\"\n pidfile: \"\"\n use-syslog: no\n"
                    " local-zone: \"test.\" static\n local-data: \"n.test. A 127.0.0.1\"\n"
                    "remote-control:\n control-enable: yes\n control-use-cert: no\n"
                    " control-interface: \"%s/control\"\n",
                    dir, dir);
    test_write_text(path, text);
    process_start(unbound, (const char *const[]){"/usr/sbin/unbound", "-d", "-c", path, NULL},
                  NULL);
}

/* Change the records: `verb` is local_data or local_data_remove. */
static bool change_names(const char *dir, const char *verb, const char *record)
{
    char path[300];
    struct process said = {0};
    (void) snprintf(path, sizeof(path), "%s/unbound.conf", dir);
    int code = process_run(
        &said, LONG,
        (const char *const[]){"/usr/sbin/unbound-control", "-c", path, verb, record, NULL}, NULL);
    process_release(&said);
    return code == 0;
}

static void add_host(const struct cluster *cluster, const char *host, int index)
{
    char record[200];
    (void) snprintf(record, sizeof(record), "%s 0 SRV 0 0 %s %s", NAME, cluster->ports[index],
                    host);
    ck_assert(change_names(cluster->homes[0].dir, "local_data", record));
}

/* Add a record for each node, all under one name. */
static void add_all(const struct cluster *cluster)
{
    for (int i = 0; i < cluster->count; i++) {
        add_host(cluster, "n.test.", i);
    }
}

/* Three empty nodes are there, but a record names a fourth one, which may have data. */
static void form(struct cluster *cluster, struct process *unbound)
{
    const char *dir = cluster->homes[0].dir;
    struct process up[3] = {0};
    begin(cluster, 0, &up[0]);
    ck_assert(WAIT_FOR(log_has(cluster, 0, "Could not contact DNS servers"), LONG));
    serve_names(dir, unbound);
    ck_assert(WAIT_FOR(log_has(cluster, 0, "Domain name not found"), LONG));
    begin(cluster, 1, &up[1]);
    begin(cluster, 2, &up[2]);
    add_host(cluster, "dead.test.", 0);
    add_all(cluster);
    ck_assert(WAIT_FOR(log_has(cluster, 0, "waiting for dead.test:"), LONG));
    ck_assert(!log_has(cluster, 0, "founding"));
    ck_assert(change_names(dir, "local_data_remove", NAME));
    add_all(cluster);
    for (int i = 0; i < 3; i++) {
        wait_up(&up[i]);
    }
    ck_assert(WAIT_FOR(all_are_up(cluster, 0, 3), LONG));
}

TEST_WITHIN(nodes_find_each_other_by_records_that_change, 240)
{
    struct cluster cluster;
    struct process unbound = {0};
    cluster_open(&cluster, 3);
    const char *dir = cluster.homes[0].dir;
    if (!isolate(dir)) {
        test_skip("needs root and unbound");
        cluster_close(&cluster);
        return;
    }
    configure(&cluster, "srv:_railgun._tcp.demo.test");
    form(&cluster, &unbound);

    /* a node that is in the cluster needs no records */
    ck_assert(change_names(dir, "local_data_remove", NAME));
    cluster_down(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    ck_assert(WAIT_FOR(all_are_up(&cluster, 1, 3), LONG));
    cluster_close(&cluster);
    process_release(&unbound);
}
