/* Ordinary nodes, which are not in the catalogue's Raft group, in a cluster that counts as large:
 * most of its daemons have no session with each other. bench/many_nodes.py runs 48 nodes. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/bus/nodes.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { LONG = 60 };

#define SHELL(self, index, ...)                                                                    \
    ck_assert_msg(cluster_shell((self), (index), __VA_ARGS__) == 0, "%.2000s%.1000s",              \
                  buf_text(&(self)->said.out), buf_text(&(self)->said.err))
#define SOON(self, index, ...)                                                                     \
    ck_assert_msg(WAIT_FOR(cluster_shell((self), (index), __VA_ARGS__) == 0, LONG),                \
                  "%.2000s%.1000s", buf_text(&(self)->said.out), buf_text(&(self)->said.err))

static void start_large(struct cluster *self)
{
    char token[CLUSTER_TOKEN_SIZE];
    ck_assert_int_eq(cluster_up(self, 0, NULL), 0);
    SHELL(self, 0, "$A cluster set leaves=2");
    cluster_token(self, 0, token);
    for (int i = 1; i < self->count; i++) {
        /* the last one joins through an ordinary node */
        if (i == self->count - 1) {
            cluster_token(self, i - 1, token);
        }
        ck_assert_int_eq(cluster_up(self, i, token), 0);
    }
    cluster_wait_ok(self, 0);
}

/* `nodes`: "1 2 3". */
static void wait_for_voters(struct cluster *self, int index, const char *nodes)
{
    SOON(self, index,
         "v=$($A -o json node ls | grep -o '\"node\": [0-9]*\\|\"is_voter\": true' | "
         "grep -B1 true | grep -o '[0-9]*$' | xargs); echo $v; test \"$v\" = '%s'",
         nodes);
}

/* Has the process a connection to this port? The files have a line for each socket. */
static bool is_connected(pid_t pid, unsigned port)
{
    static const char *const files[] = {"/proc/net/tcp", "/proc/net/tcp6"};
    char line[256];
    char path[64];
    struct stat socket;
    bool is_found = false;
    for (size_t i = 0; i < 2; i++) {
        FILE *file = fopen(files[i], "re");
        unsigned remote = 0;
        unsigned long inode = 0;
        while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
            bool is_meant = sscanf(line, "%*s %*s %*[^:]:%x 01 %*s %*s %*s %*s %*s %lu", &remote,
                                   &inode) == 2 &&
                            remote == port;
            for (int fd = 0; is_meant && fd < 256; fd++) {
                (void) snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int) pid, fd);
                is_found = is_found || (stat(path, &socket) == 0 && S_ISSOCK(socket.st_mode) &&
                                        socket.st_ino == inode);
            }
        }
        if (file != NULL) {
            (void) fclose(file);
        }
    }
    return is_found;
}

/* Wait until a daemon of node 7 is connected to a daemon of another node, or is not. */
static void wait_for_session(struct cluster *self, const char *daemon, int other, const char *peer,
                             bool is_wanted)
{
    uint16_t port = bus_port((uint16_t) strtoul(self->ports[other], NULL, 10), peer);
    pid_t pid = cluster_pid(self, 6, daemon);
    ck_assert_msg(WAIT_FOR(is_connected(pid, port) == is_wanted, LONG), "%s to %s", daemon, peer);
}

/* Nodes 4 and 7 are not near, and neither votes. */
TEST_WITHIN(daemons_of_a_large_cluster_connect_only_while_they_need_each_other, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *self = &cluster;
    cluster_open(self, 7);
    start_large(self);
    SHELL(self, 6, "$A stream ensure far --replicas 1 2>&1 | (! grep confirmed)");
    SHELL(self, 0, "$A stream move far --to 4 && $A cluster set repair_after=2s");
    SOON(self, 0, "$A stream info far | grep '^ *4  *leader' && $A cluster status");
    wait_for_session(self, "raftd-0", 0, "raftd-0", true);
    wait_for_session(self, "raftd-0", 3, "raftd-0", false);
    wait_for_session(self, "logd-0", 3, "logd-0", false);
    wait_for_session(self, "frontd-0", 3, "logd-0", false);
    SHELL(self, 6, "seq 3 | $A pub far && test $($A read far | wc -l) = 3");
    wait_for_session(self, "frontd-0", 3, "logd-0", false);
    SOON(self, 6, "$A stream ensure three && $A -o json node ls | grep '\"leads\": 1'");
    SHELL(self, 6, "$A -o json stream ls | grep '\"records\": 3'");

    /* The near nodes know whether the logd runs. */
    SHELL(self, 0, "$A cluster set repair_after=1h");
    cluster_hang(self, 3, "raftd-0");
    SOON(self, 6, "$A cluster status | grep 'raftd-0 of node 4 is down'");
    cluster_crash(self, 3);
    SOON(self, 6,
         "$A cluster status >$D/said; grep '^ *node 4 is down\\|[^f] node 4 is down' $D/said");
    SHELL(self, 6, "! grep 'cannot reach' $D/said");
}

/* Node 4 asks node 2, if it has the choice. */
TEST_WITHIN(an_ordinary_node_leaves_a_bad_supernode_and_takes_a_voters_place, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *self = &cluster;
    cluster_open(self, 5);
    bool has_links = links_open(self);
    start_large(self);
    wait_for_voters(self, 0, "1 2 3");
    SHELL(self, 3,
          "umask 077; for u in ann bob; do $A user add $u --role consume | "
          "grep -o 'railgun://[^ ]*' >$D/$u && $A -s file:$D/$u auth whoami; done");
    cluster_hang(self, 1, "raftd-0");
    SHELL(self, 0, "$A user delete ann --yes ann");
    SHELL(self, 3, "! $A -s file:$D/ann auth whoami");
    SOON(self, 3, "$A -s file:$D/bob auth whoami");
    cluster_resume(self, 1, "raftd-0");
    cluster_kill(self, 3, "raftd-0"); /* it begins with node 2 again */
    cluster_wait_ok(self, 3);
    if (has_links) {
        links_part(self, 1, 0, true);
        links_part(self, 1, 2, true);
    } else {
        cluster_crash(self, 1);
    }
    SOON(self, 0, /* the command fails if node 2 is only cut off */
         "$A user delete bob --yes bob || true; $A user ls >$D/users && ! grep bob $D/users");
    SHELL(self, 3, "! $A -s file:$D/bob auth whoami");
    SOON(self, 3, "$A es ensure topics 2>&1 | (! grep 'node.* 4') && $A es ls | grep topics");

    SHELL(self, 0, "$A cluster set repair_after=1s");
    wait_for_voters(self, 0, "1 3 4");
    SHELL(self, 0, "$A cluster set repair_after=1h");
    if (has_links) {
        links_part(self, 1, 0, false);
        links_part(self, 1, 2, false);
    } else {
        ck_assert_int_eq(cluster_up(self, 1, NULL), 0);
    }
    cluster_crash(self, 0);
    /* node 2 has missed its removal from the group, and the new voter is needed now */
    SOON(self, 1, "$A es ensure later && $A es ls | grep later");
}

TEST_WITHIN(changes_go_through_a_supernode_while_the_link_to_the_leader_is_cut, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *self = &cluster;
    cluster_open(self, 4);
    if (!links_open(self)) {
        return;
    }
    start_large(self);
    wait_for_voters(self, 0, "1 2 3");
    SHELL(self, 0,
          "$A -o json node ls | grep -o '\"leads_catalogue\": [a-z]*' | grep -n true | cut -c1");
    int leader = buf_text(&self->said.out)[0] - '1';
    ck_assert(leader >= 0 && leader < 3);
    links_part(self, 3, leader, true);
    SOON(self, 3, "$A es ensure topics && $A es ls | grep topics");
    SHELL(self, 3, "$A stream ensure orders && $A group ensure orders work");
    SHELL(self, 3, "$A user add ann --role consume && $A user delete ann --yes ann");
}

/* Not all nodes that it may ask name a leader: node 1 has become an ordinary node meanwhile. */
TEST_WITHIN(an_old_copy_of_an_ordinary_node_is_replaced, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *self = &cluster;
    cluster_open(self, 5);
    start_large(self);
    wait_for_voters(self, 0, "1 2 3");
    SHELL(self, 0, "$A stream ensure s --replicas 5 && seq 10 | $A pub s");
    cluster_wait_ok(self, 0);
    cluster_down(self, 4);
    SHELL(self, 4, "${A%%%% *} node restored $D");
    SOON(self, 0, "$A node drain 1");
    wait_for_voters(self, 0, "2 3 4");
    SHELL(self, 0, "$A node undrain 1");
    cluster_begin(self, 4, NULL);
    cluster_wait_ok(self, 0);
    SOON(self, 4, "test $($A stream verify s | grep -c ' ok ') = 5");
}

TEST_WITHIN(the_catalogue_is_recovered_from_ordinary_nodes, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct cluster *self = &cluster;
    cluster_open(self, 5);
    start_large(self);
    wait_for_voters(self, 0, "1 2 3");
    cluster_down(self, 3);
    SHELL(self, 4, "$A es ensure last");
    /* only the log has the change, and each start gives it another incarnation */
    for (int i = 0; i < 3; i++) {
        cluster_crash(self, i);
    }
    cluster_crash(self, 4);
    SHELL(self, 4, "rm -r $D/data/raftd/db");
    cluster_begin(self, 3, NULL);
    cluster_begin(self, 4, NULL);
    SOON(self, 3, "$A cluster recover --lost 1,2,3 --dry-run");
    SHELL(self, 3, "$A cluster recover --lost 1,2,3 --accept-loss");
    SOON(self, 3, "$A es ls | grep last");
    SHELL(self, 3, "$A cluster resume && $A es ensure after");
}
