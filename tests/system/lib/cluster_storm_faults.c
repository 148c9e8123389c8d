/* cluster_storm_faults: begins and ends the faults of a storm, and checks what an operator is told
 * during them. */
#include "tests/system/lib/cluster_storm.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "tests/lib/test.h"
#include "tests/system/lib/damage.h"
#include "tests/system/lib/links.h"
#include "tests/system/lib/machine.h"
#include "tests/system/lib/pipeline.h"

enum { LONG = 60, SLOW_SYNC_MS = 700 };

/* Packets that are lost. "Next" is the node after the one with the fault, "last" is the third. */
enum {
    TO_NEXT = 1 << 0,
    TO_LAST = 1 << 1,
    FROM_NEXT = 1 << 2,
    FROM_LAST = 1 << 3,
    ALL_PACKETS = TO_NEXT | TO_LAST | FROM_NEXT | FROM_LAST,
};

static const struct {
    const char *name;
    const char *hanging; /* this daemon */
    unsigned lost;
    bool is_mild;       /* the cluster may still be `ok` */
    bool stops_replica; /* the replicas of the node are of no use */
} kinds[FAULTS] = {
    [CUT_OFF] = {"cut off", .lost = ALL_PACKETS, .stops_replica = true},
    [STILL] = {"still", .stops_replica = true},
    [FULL_DISK] = {.name = "disk full"},
    [CRASHED] = {"crashed", .stops_replica = true},
    [PARTED] = {"parted", .lost = TO_NEXT | FROM_NEXT},
    [SLOW_DISK] = {"disk slow", .is_mild = true},
    [MUTE] = {"mute", .lost = TO_NEXT | TO_LAST, .stops_replica = true},
    [SLOW] = {"slow", .is_mild = true},
    [DEAF] = {"deaf", .lost = FROM_NEXT | FROM_LAST, .stops_replica = true},
    [ONE_WAY] = {"one way", .lost = TO_NEXT},
    [RAFTD_HANGS] = {"raftd hangs", .hanging = "raftd-0"},
    [LOGD_HANGS] = {"logd hangs", .hanging = "logd-0", .stops_replica = true},
    [FRONTD_HANGS] = {"frontd hangs", .hanging = "frontd-0"},
    [ROUTERD_HANGS] = {"routerd hangs", .hanging = "routerd-0"},
    [DRAINED] = {"drained", .stops_replica = true},
    [LOGD_WIPED] = {"logd wiped", .stops_replica = true},
    [REPLACED] = {"replaced", .stops_replica = true},
    [OLD_COPY] = {"old copy", .stops_replica = true},
    [OLD_WITNESS] = {"old copy and old witness", .stops_replica = true},
    [DAMAGED] = {"file damaged", .stops_replica = true},
};

static int next_node(int node)
{
    return (node + 1) % STORM_NODES;
}

int fault_spared_node(int node)
{
    return next_node(next_node(node));
}

void fault_set_some_clock(struct storm *self)
{
    static const int64_t seconds[] = {0, 1, -1, 3600, -3600, 1000000, -1000000};
    int node = (int) prng_below(&self->prng, STORM_NODES);
    int64_t ahead = seconds[prng_below(&self->prng, sizeof(seconds) / sizeof(seconds[0]))];
    storm_tell("the clock of node %u is %" PRId64 " s ahead", self->numbers[node], ahead);
    machine_set_clock(&self->cluster, node, ahead);
}

/* --- links, disks and daemons --- */

static void change_links(struct storm *self, enum fault fault, int node, bool is_cut)
{
    const int next = next_node(node);
    const int last = next_node(next);
    const int links[][3] = {{TO_NEXT, node, next},
                            {TO_LAST, node, last},
                            {FROM_NEXT, next, node},
                            {FROM_LAST, last, node}};
    for (size_t i = 0; i < sizeof(links) / sizeof(links[0]); i++) {
        if (kinds[fault].lost & (unsigned) links[i][0]) {
            links_cut(&self->cluster, links[i][1], links[i][2], is_cut);
        }
    }
}

static void change_machine(struct storm *self, enum fault fault, int node, bool is_bad)
{
    change_links(self, fault, node, is_bad);
    if (fault == SLOW) {
        links_slow(&self->cluster, node, is_bad);
    } else if (fault == FULL_DISK) {
        machine_fill_disk(&self->cluster, node, is_bad);
    } else if (fault == SLOW_DISK) {
        machine_slow_disk(&self->cluster, node, is_bad ? SLOW_SYNC_MS : 0);
    } else if (fault == STILL) {
        cluster_signal(&self->cluster, node, is_bad ? SIGSTOP : SIGCONT);
    } else if (kinds[fault].hanging != NULL) {
        (is_bad ? cluster_hang : cluster_resume)(&self->cluster, node, kinds[fault].hanging);
    }
}

/* --- nodes that stop --- */

static void start(struct storm *self, int node, const char *token)
{
    ck_assert_msg(cluster_up(&self->cluster, node, token) == 0, "node %u does not start: %.1500s",
                  self->numbers[node], buf_text(&self->cluster.said.err));
}

/* Its files do not change afterwards. */
static void crash(struct storm *self, int node)
{
    cluster_crash(&self->cluster, node);
    STORM_MUST(self, node, "for lock in $D/lock $D/data/*/lock; do flock $lock true; done");
}

/* The copy is older than a start that the other nodes have seen. */
static void make_old_copy(struct storm *self, int node)
{
    cluster_down(&self->cluster, node);
    cluster_copy_disk(&self->cluster, node, "data");
    start(self, node, NULL);
    storm_wait_ok(self);
    storm_wait_for_progress(self);
}

static void replace(struct storm *self, int node)
{
    char token[CLUSTER_TOKEN_SIZE];
    int spared = fault_spared_node(node);
    STORM_MUST(self, spared, "$A node remove %u", self->numbers[node]);
    storm_wait_for_progress(self);
    cluster_wipe_disk(&self->cluster, node, "data");
    cluster_token(&self->cluster, spared, token);
    start(self, node, token);
    storm_learn_number(self, node);
}

/* Every second time, it is a journal file. */
static void damage_some_file(struct storm *self, int node)
{
    char path[512];
    enum damage_kind kind = (enum damage_kind) prng_below(&self->prng, DAMAGE_KINDS);
    STORM_MUST(self, node,
               "files=($(find $D/data -type f -name '%s' | sort)); printf %%s ${files[%" PRIu64
               " %% ${#files[@]}]}",
               prng_below(&self->prng, 2) == 0 ? "*.jnl" : "*", prng_below(&self->prng, 1 << 20));
    (void) snprintf(path, sizeof(path), "%s", buf_text(&self->cluster.said.out));
    off_t at = damage_file(path, kind, prng_below(&self->prng, UINT32_MAX));
    storm_tell("%s: %s (byte %jd)", path, damage_names[kind], (intmax_t) at);
}

/* Only the next node has the newest records. The two that lack them meet first. */
static void return_with_old_witness(struct storm *self, int node)
{
    int next = next_node(node);
    int witness = next_node(next);
    start(self, node, NULL);
    storm_wait_ok(self);
    crash(self, witness);
    storm_wait_for_progress(self);
    crash(self, next);
    crash(self, node);
    cluster_restore_disk(&self->cluster, node, "data");
    /* They may or may not become ready, but must not acknowledge records in place of others. */
    (void) CLUSTER_CTL(&self->cluster, witness, "up", "--detach", "--timeout", "1s");
    (void) CLUSTER_CTL(&self->cluster, node, "up", "--detach", "--timeout", "5s");
    ck_assert_int_ne(CLUSTER_CTL(&self->cluster, witness, "cluster", "status"), 0);
    start(self, next, NULL);
}

void fault_begin(struct storm *self, enum fault fault, int node)
{
    if (fault == NO_FAULT) {
        return;
    }
    if (fault >= DRAINED) {
        storm_wait_ok(self);
    }
    if (fault == OLD_COPY || fault == OLD_WITNESS) {
        make_old_copy(self, node);
    }
    storm_tell("node %u %s: begins", self->numbers[node], kinds[fault].name);
    pipeline_kill_worker(self->pipeline, fault_spared_node(node));
    change_machine(self, fault, node, true);
    if (fault == DRAINED) {
        STORM_MUST(self, node, "$A node drain %u && $A down", self->numbers[node]);
    } else if (fault == CRASHED || fault > DRAINED) {
        crash(self, node);
    }
}

void fault_end(struct storm *self, enum fault fault, int node)
{
    if (fault == NO_FAULT) {
        return;
    }
    storm_tell("node %u %s: ends", self->numbers[node], kinds[fault].name);
    change_machine(self, fault, node, false);
    if (fault == LOGD_WIPED) {
        cluster_wipe_disk(&self->cluster, node, "data/logd");
    } else if (fault == OLD_COPY) {
        cluster_restore_disk(&self->cluster, node, "data");
    } else if (fault == DAMAGED) {
        damage_some_file(self, node);
    }
    if (fault == REPLACED) {
        replace(self, node);
    } else if (fault == OLD_WITNESS) {
        return_with_old_witness(self, node);
    } else if (fault == CRASHED || fault >= DRAINED) {
        start(self, node, NULL);
    }
    if (fault == DRAINED) {
        STORM_MUST(self, node, "$A node undrain %u", self->numbers[node]);
    }
}

/* --- what an operator is told --- */

static bool says_ok(struct storm *self, int node)
{
    return CLUSTER_CTL(&self->cluster, node, "--timeout", "1s", "cluster", "status") == 0;
}

/* An answer that is missing tells nothing. */
static bool has_noticed(struct storm *self, int node)
{
    const char *said = says_ok(self, node) ? "" : buf_text(&self->cluster.said.out);
    return json_has_text(said, "state", "degraded") || json_has_text(said, "state", "no quorum");
}

void fault_wait_noticed(struct storm *self, enum fault fault, int node)
{
    for (int i = 0; i < STORM_NODES && !kinds[fault].is_mild; i++) {
        ck_assert_msg(WAIT_FOR(i == node ? !says_ok(self, i) : has_noticed(self, i), LONG),
                      "node %u does not notice that node %u is %s: %.1500s%.500s", self->numbers[i],
                      self->numbers[node], kinds[fault].name, buf_text(&self->cluster.said.out),
                      buf_text(&self->cluster.said.err));
    }
}

void fault_check_health(struct storm *self, enum fault fault, int node)
{
    for (int i = 0; i < STORM_NODES && !kinds[fault].is_mild; i++) {
        ck_assert_msg(!says_ok(self, i), "node %u says ok again while node %u is %s: %.1500s",
                      self->numbers[i], self->numbers[node], kinds[fault].name,
                      buf_text(&self->cluster.said.out));
    }
}

void fault_check_operator(struct storm *self, enum fault fault, int node)
{
    struct cluster *cluster = &self->cluster;
    int spared = fault_spared_node(node);
    unsigned needed = self->numbers[next_node(node)];
    if (!kinds[fault].stops_replica) {
        return;
    }
    storm_tell("an operator tries to drain and to remove node %u", needed);
    int code = cluster_shell(cluster, spared, "$A -o json node drain %u --timeout 2s", needed);
    ck_assert_msg(
        code != 0 || json_number(buf_text(&cluster->said.out), NULL, "unavailable_streams") > 0,
        "node %u may be stopped, says node drain: %s", needed, buf_text(&cluster->said.out));
    STORM_MUST(self, spared, "$A node undrain %u", needed);
    ck_assert_msg(cluster_shell(cluster, spared, "$A node remove %u --timeout 2s", needed) != 0,
                  "node %u was removed: %s", needed, buf_text(&cluster->said.out));
}
