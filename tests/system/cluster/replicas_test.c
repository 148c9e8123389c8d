/* Streams with a replica on each of three nodes, under load, while logds and whole nodes die.
 * Nothing acknowledged is lost, repeated or reordered, and the remaining nodes continue. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/history.h"
#include "tests/system/lib/load.h"
#include "tests/system/lib/packer.h"
#include "tests/system/lib/program.h"
#include "tests/system/lib/raw.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/rand.h"
#include "common/wire/scan.h"

enum { LONG = 60, PROGRESS = 300, NODES = 3 };

static const char *const completed = "all replicas of a stream are complete";

/* Three nodes, with producers and consumers at the first one. */
struct three {
    struct cluster cluster;
    struct node *first;
    struct history *history;
    struct load *load;
};

static void load_begin(struct three *self)
{
    self->first = cluster_node(&self->cluster, 0);
    raw_prepare(self->first, load_usual.stream, load_usual.group, 0, 0);
    self->history = history_new(NULL);
    self->load = load_start(self->first, self->history, &load_usual);
    wait_for_progress(self->history, PROGRESS);
}

static void three_begin(struct three *self)
{
    cluster_open_started(&self->cluster, NODES);
    load_begin(self);
}

static void three_end(struct three *self)
{
    ck_assert_uint_gt(load_finish(&self->load, LONG), 0);
    history_destroy(&self->history);
    node_destroy(&self->first);
    cluster_close(&self->cluster);
}

/* Has each node a complete copy? */
static bool has_copies(struct cluster *cluster)
{
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "stream", "info", load_usual.stream), 0);
    const char *info = buf_text(&cluster->said.out);
    return strstr(info, "\"copying\": false") != NULL && strstr(info, "\"node\": 3") != NULL;
}

TEST_WITHIN(a_stream_of_a_single_node_grows_when_others_join, 240)
{
    struct three three;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&three.cluster, NODES);
    ck_assert_int_eq(cluster_up(&three.cluster, 0, NULL), 0);
    load_begin(&three);
    cluster_token(&three.cluster, 0, token);
    for (int i = 1; i < NODES; i++) {
        ck_assert_int_eq(cluster_up(&three.cluster, i, token), 0);
    }
    ck_assert(WAIT_FOR(has_copies(&three.cluster), LONG));
    wait_for_progress(three.history, PROGRESS);
    for (int i = 0; i < NODES; i++) {
        history_fault_began(three.history);
        cluster_kill(&three.cluster, i, "logd-0");
        history_fault_ended(three.history);
        wait_for_progress(three.history, PROGRESS);
    }
    three_end(&three);
}

TEST_WITHIN(set_raises_the_number_of_replicas_but_does_not_lower_it_to_one, 120)
{
    struct cluster cluster;
    cluster_open(&cluster, NODES);
    cluster_start(&cluster);
    ck_assert(
        WAIT_FOR(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "s", "--replicas", "3") == 0, LONG));
    ck_assert_int_eq(
        CLUSTER_CTL(&cluster, 0, "stream", "set", "s", "--replicas", "1", "description=new"), 4);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "it has 3 replicas"));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "set", "s", "--replicas", "3"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "s", "--replicas", "1"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "s", "--description", "new"), 4);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "one", "--replicas", "1"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "set", "one", "--replicas", "1"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "set", "one", "--replicas", "3"), 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "stream", "info", "one") == 0 &&
                           cluster_said(&cluster, "\"node\": 3"),
                       LONG));
    cluster_close(&cluster);
}

/* Run a shell command in the data folder of a node that does not run. Then start the node. */
static void change_disk(struct cluster *cluster, int index, const char *change)
{
    char command[400];
    cluster_crash(cluster, index);
    (void) snprintf(command, sizeof(command), "cd '%s/data' && %s", cluster->homes[index].dir,
                    change);
    ck_assert_int_eq(system(command), 0); // NOLINT: a path of our own
    ck_assert_int_eq(cluster_up(cluster, index, NULL), 0);
}

/* A node loses its disk and gets a new copy. Later, the lost disk is found and put back. */
TEST_WITHIN(the_copy_on_a_lost_disk_is_made_again, 240)
{
    struct three three;
    three_begin(&three);
    history_fault_began(three.history);
    change_disk(&three.cluster, 1, "mv logd lost");
    ck_assert(WAIT_FOR(cluster_count_logged(&three.cluster, 1, "logd", completed) != 0, LONG));
    cluster_crash(&three.cluster, 2); /* now the new copy is needed */
    wait_for_progress(three.history, PROGRESS);
    ck_assert_int_eq(cluster_up(&three.cluster, 2, NULL), 0);
    unsigned before = cluster_count_logged(&three.cluster, 1, "logd", completed);
    change_disk(&three.cluster, 1, "rm -r logd && mv lost logd");
    ck_assert(WAIT_FOR(cluster_count_logged(&three.cluster, 1, "logd", completed) > before, LONG));
    cluster_crash(&three.cluster, 2);
    wait_for_progress(three.history, PROGRESS);
    ck_assert_int_eq(cluster_up(&three.cluster, 2, NULL), 0);
    history_fault_ended(three.history);
    wait_for_progress(three.history, PROGRESS);
    three_end(&three);
}

/* Has the stream complete copies on these nodes, and on no other one? */
static bool has_moved(struct cluster *cluster, const char *nodes)
{
    char node[20];
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "stream", "info", load_usual.stream), 0);
    const char *info = buf_text(&cluster->said.out);
    bool all = strstr(info, "\"copying\": false") != NULL;
    for (int i = 1; i <= NODES + 1; i++) {
        (void) snprintf(node, sizeof(node), "\"node\": %d", i);
        all = all && (strstr(info, node) != NULL) == (strchr(nodes, '0' + i) != NULL);
    }
    return all;
}

/* Returns the only node without a copy of the stream. */
static int spare_of(struct cluster *cluster, const char *stream)
{
    char node[20];
    int spare = 0;
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "stream", "info", stream), 0);
    for (int i = 0; i <= NODES; i++) {
        (void) snprintf(node, sizeof(node), "\"node\": %d", i + 1);
        spare = strstr(buf_text(&cluster->said.out), node) == NULL ? i : spare;
    }
    return spare;
}

/* Deleted streams that can be undeleted get new copies, too. */
TEST_WITHIN(another_node_gets_the_copies_of_a_removed_one, 240)
{
    struct three three;
    char number[12];
    cluster_open_started(&three.cluster, NODES + 1);
    load_begin(&three);
    ck_assert_int_eq(CLUSTER_CTL(&three.cluster, 0, "stream", "ensure", "old"), 0);
    int spare = spare_of(&three.cluster, load_usual.stream);
    int spare_of_old = spare_of(&three.cluster, "old");
    int gone = NODES;
    while (gone == spare || gone == spare_of_old) {
        gone--;
    }
    ck_assert_int_eq(CLUSTER_CTL(&three.cluster, 0, "stream", "delete", "old", "--yes", "old"), 0);
    history_fault_began(three.history);
    cluster_crash(&three.cluster, gone);
    (void) snprintf(number, sizeof(number), "%d", gone + 1);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&three.cluster, 0, "node", "remove", number) == 0, LONG));
    ck_assert(WAIT_FOR(cluster_count_logged(&three.cluster, spare, "logd", completed) >= 2, LONG));
    history_fault_ended(three.history);
    wait_for_progress(three.history, PROGRESS);
    three_end(&three);
}

static bool move_says(struct cluster *cluster, const char *to, const char *result)
{
    return CLUSTER_CTL(cluster, 0, "stream", "move", load_usual.stream, "--to", to) == 0 &&
           cluster_said(cluster, result);
}

/* The leader moves, and then returns to where it was. */
TEST_WITHIN(a_stream_moves_to_other_nodes_and_back, 240)
{
    struct three three;
    cluster_open_started(&three.cluster, NODES + 1);
    load_begin(&three);
    const char *const moves[] = {"2,3,4", "1, 3, 4"};
    for (unsigned i = 0; i < sizeof(moves) / sizeof(moves[0]); i++) {
        ck_assert_int_eq(
            CLUSTER_CTL(&three.cluster, 0, "stream", "move", load_usual.stream, "--to", moves[i]),
            0);
        ck_assert(WAIT_FOR(has_moved(&three.cluster, moves[i]), LONG));
        wait_for_progress(three.history, PROGRESS);
    }
    ck_assert(WAIT_FOR(move_says(&three.cluster, "1,4,3", "\"unchanged\""), LONG));
    ck_assert(move_says(&three.cluster, "4,1,3", "\"moving\""));
    ck_assert(WAIT_FOR(move_says(&three.cluster, "4,1,3", "\"unchanged\""), LONG));
    three_end(&three);
}

/* The index of the node that leads the stream. */
static int leader(const struct three *self)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(self->first);
    uint32_t node = 0;
    while (node == 0) { /* until a leader is known */
        Railgun__DescribeOk *ok = raw_describe(raw, load_usual.stream, NULL);
        node = ok->stream->leader;
        SCAN_FREE(&ok);
    }
    return (int) node - 1;
}

/* `make kills` repeats this test with 1,000 kills, and shows how long each made a program wait. */
TEST_WITHIN(a_replicated_stream_survives_killed_leaders, 240)
{
    const char *kills = getenv("KILLS");
    long count = kills != NULL ? strtol(kills, NULL, 10) : 2L * NODES;
    struct three three;
    struct prng prng;
    prng_init(&prng, 1);
    cluster_open(&three.cluster, NODES);
    cluster_add_kafka(&three.cluster);
    cluster_start(&three.cluster);
    load_begin(&three);
    struct packer *packer = packer_start(&three.cluster, load_usual.stream, three.history);
    struct program *program =
        program_start(three.cluster.addresses[0], load_usual.stream, three.history);
    /* on a busy machine, nodes may lose each other between the kills, too */
    history_fault_began(three.history);
    for (long i = 0; i < count; i++) {
        /* sleep for a random time, so that the leader is killed at any moment */
        (void) poll(NULL, 0, (int) prng_below(&prng, 100));
        (void) program_pause_ms(program);
        cluster_kill(&three.cluster, leader(&three), "logd-0");
        wait_for_progress(three.history, PROGRESS);
        (void) fprintf(stderr, "pause: %lu ms\n", program_pause_ms(program));
    }
    history_fault_ended(three.history);
    packer_stop(&packer);
    program_stop(&program);
    three_end(&three);
}

TEST_WITHIN(a_replicated_stream_goes_on_while_a_node_is_dead, 240)
{
    struct three three;
    three_begin(&three);
    for (int i = 1; i < NODES; i++) { /* crash each of the other two nodes once */
        history_fault_began(three.history);
        cluster_crash(&three.cluster, i);
        wait_for_progress(three.history, PROGRESS);
        ck_assert_int_eq(cluster_up(&three.cluster, i, NULL), 0);
        history_fault_ended(three.history);
        wait_for_progress(three.history, PROGRESS);
    }
    three_end(&three);
}
