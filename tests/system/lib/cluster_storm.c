/* cluster_storm: starts the nodes and the programs, and checks in the end what the programs saw. */
#include "tests/system/lib/cluster_storm.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "tests/lib/test.h"
#include "tests/system/lib/history.h"
#include "tests/system/lib/links.h"
#include "tests/system/lib/load.h"
#include "tests/system/lib/machine.h"
#include "tests/system/lib/packer.h"
#include "tests/system/lib/pipeline.h"
#include "tests/system/lib/sync_consumer.h"

enum { LONG = 60, PROGRESS = 100, PIPELINE_PAUSE_MS = 500 };

/* Each node has a producer and a consumer of each stream. */
static const struct load_options usual[STORM_LOADS] = {
    {
        .stream = "orders",
        .group = "workers",
        .producers = STORM_NODES,
        .consumers = STORM_NODES,
        .batch_records = 20,
        .window = 8,
        .payload_bytes = 100,
        .nack_per_mille = 10,
        .sync_percent = 30,
    },
    {
        .stream = "payments",
        .group = "clerks",
        .producers = STORM_NODES,
        .consumers = STORM_NODES,
        .batch_records = 20,
        .window = 8,
        .payload_bytes = 100,
        .nack_per_mille = 5,
        .sync_percent = 50,
        .with_ids = true,
        .poison_per_mille = 2,
        .max_failed = 3,
        .dlq = "payments.dead",
    },
};

void storm_tell(const char *format, ...)
{
    char line[200];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    (void) fprintf(stderr, "%" PRIu64 " ms: %s\n", now_ms(), line);
}

void storm_expect_success(struct storm *self, int code, const char *file, int line)
{
    ck_assert_msg(code == 0, "%s:%d: exit code %d: %.1000s%.1000s", file, line, code,
                  buf_text(&self->cluster.said.out), buf_text(&self->cluster.said.err));
}

void storm_wait_for_progress(struct storm *self)
{
    for (int i = 0; i < STORM_LOADS; i++) {
        wait_for_progress(self->histories[i], PROGRESS);
    }
}

void storm_wait_ok(struct storm *self)
{
    for (int i = 0; i < STORM_NODES; i++) {
        cluster_wait_ok(&self->cluster, i);
    }
}

void storm_learn_number(struct storm *self, int node)
{
    STORM_MUST(self, node, "cat $D/data/raftd/node-id");
    ck_assert_int_eq(sscanf(buf_text(&self->cluster.said.out), "%u", &self->numbers[node]), 1);
}

static void start_load(struct storm *self, int index, uint64_t seed, unsigned pause_us)
{
    struct load_options options = usual[index];
    options.seed = seed;
    options.pause_us = pause_us;
    if (index == 0) { /* some seeds have an exclusive group, others a stream with retention */
        options.is_strict = seed % 3 == 0;
        options.max_records = seed % 3 == 2 ? 2000 : 0;
    }
    load_prepare(self->nodes[0], &options);
    self->histories[index] = history_new(NULL);
    /* On a busy machine, nodes may lose each other at any time. So the history counts the whole
     * test as one fault. */
    history_fault_began(self->histories[index]);
    self->loads[index] = load_start_on((const struct node *const *) self->nodes, STORM_NODES,
                                       self->histories[index], &options);
}

bool storm_begin(struct storm *self, uint64_t seed, unsigned pause_us)
{
    *self = (struct storm){0};
    prng_init(&self->prng, seed);
    cluster_open(&self->cluster, STORM_NODES);
    if (!links_open(&self->cluster) || !machines_open(&self->cluster)) {
        cluster_close(&self->cluster);
        return false;
    }
    cluster_add_kafka(&self->cluster);
    cluster_start(&self->cluster);
    for (int i = 0; i < STORM_NODES; i++) {
        self->nodes[i] = cluster_node(&self->cluster, i);
        storm_learn_number(self, i);
    }
    for (int i = 0; i < STORM_LOADS; i++) {
        start_load(self, i, seed, pause_us);
    }
    for (int i = 0; i < STORM_NODES; i++) {
        self->consumers[i] = sync_consumer_start(&self->cluster, i, usual[1].stream);
    }
    self->packer = packer_start(&self->cluster, usual[0].stream, self->histories[0]);
    self->pipeline = pipeline_start(&self->cluster, seed, PIPELINE_PAUSE_MS);
    storm_wait_for_progress(self);
    return true;
}

void storm_end(struct storm *self)
{
    for (int i = 0; i < STORM_NODES; i++) {
        machine_set_clock(&self->cluster, i, 0);
    }
    storm_wait_ok(self);
    packer_stop(&self->packer);
    for (int i = 0; i < STORM_NODES; i++) {
        sync_consumer_finish(&self->consumers[i]);
    }
    for (int i = 0; i < STORM_LOADS; i++) {
        ck_assert_uint_gt(load_finish(&self->loads[i], LONG), 0);
        history_destroy(&self->histories[i]);
    }
    pipeline_finish(&self->pipeline);
    STORM_MUST(self, 0, "$A stream verify --all");
    for (int i = 0; i < STORM_NODES; i++) {
        node_destroy(&self->nodes[i]);
    }
    cluster_close(&self->cluster);
}
