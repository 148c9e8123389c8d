/* pipeline: the publisher and the middle stage are threads; the other workers are processes, so
 * that they can be killed. The check needs no history: it compares the streams with each other. */
#include "tests/system/lib/pipeline.h"

#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/railgun.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/links.h"

enum { LONG = 90, WAIT_MS = 100, NODES = 3, KEYS = 40, BATCH = 10, PROCESSES = 4 };
/* A program reaches only the node in whose network it runs. So each stage runs on two nodes. */
enum { PUBLISHERS = 2, THREADS = PUBLISHERS + 2 };

struct thread {
    pthread_t id;
    struct prng prng;
    struct rg_client *client;
    unsigned pause_ms;
    atomic_bool is_ending;
};

struct pipeline {
    struct cluster *cluster;
    struct prng prng;
    struct thread threads[THREADS]; /* the publishers, then the middle stage */
    struct process processes[PROCESSES];
    int nodes[PROCESSES];
};

/* What a stream has for each key. */
struct contents {
    uint64_t counts[KEYS];
    uint64_t hashes[KEYS]; /* of the payloads, in their order */
};

static struct rg_client *connect_to(const struct cluster *cluster, int node)
{
    const struct rg_options options = {.reconnect_max_ms = 200, .request_timeout_ms = 10000};
    struct rg_client *client = NULL;
    int former = network_enter(cluster->networks[node]); /* the library's thread stays in it */
    ck_assert_int_eq(rg_connect(cluster->addresses[node], &options, &client), RG_OK);
    network_leave(former);
    return client;
}

static void *publish(void *ud)
{
    struct thread *self = ud;
    while (!self->is_ending) {
        char keys[BATCH][16];
        uint64_t payloads[BATCH];
        struct rg_message messages[BATCH];
        for (int i = 0; i < BATCH; i++) {
            int size = snprintf(keys[i], sizeof(keys[i]), "%s.%d",
                                prng_below(&self->prng, 5) == 0 ? "open" : "paid",
                                (int) prng_below(&self->prng, KEYS));
            payloads[i] = prng_below(&self->prng, UINT64_MAX);
            messages[i] = (struct rg_message){.key = {keys[i], (size_t) size},
                                              .payload = {&payloads[i], sizeof(payloads[i])}};
        }
        /* any outcome will do: the check begins with what `raw` has */
        (void) rg_publish_batch(self->client, "raw", messages, BATCH, NULL, NULL);
        (void) poll(NULL, 0, (int) self->pause_ms);
    }
    return NULL;
}

static void *split(void *ud)
{
    struct thread *self = ud;
    struct rg_consumer *consumer = NULL;
    const struct rg_consume_options options = {.prefetch_messages = KEYS / 2};
    ck_assert_msg(rg_consume_with(self->client, "paid", "g", &options, NULL,
                                  RG_CONSUME_TRANSACTIONAL, &consumer) == RG_OK,
                  "%s", rg_last_error(self->client));
    while (!self->is_ending) {
        struct rg_record record;
        int result = rg_consumer_next(consumer, WAIT_MS, &record);
        if (result == RG_ERR_AGAIN) {
            continue;
        }
        ck_assert_msg(result == RG_OK, "%s: %s", rg_error_name(result),
                      rg_last_error(self->client));
        const struct rg_message message = {.payload = record.payload, .key = record.key};
        const struct rg_output outputs[] = {{"split", &message, 1}, {"audit", &message, 1}};
        const struct rg_txn txn = {&record.offset, 1, outputs, 2};
        /* if a call fails, the message comes again */
        if (prng_below(&self->prng, 50) == 0) {
            (void) rg_nack(consumer, record.offset, record.offset, prng_below(&self->prng, 100),
                           true);
        } else {
            (void) rg_commit_async(consumer, &txn, NULL, NULL);
        }
    }
    rg_consumer_close(&consumer);
    return NULL;
}

static void start_worker(struct pipeline *self, int index, int node)
{
    char program[4096];
    bool is_first_stage = index % 2 == 0;
    int former = network_enter(self->cluster->networks[node]);
    process_start(&self->processes[index],
                  WORDS(program_path("bin/adminctl", program), "--server",
                        self->cluster->addresses[node], "pipe", is_first_stage ? "raw" : "split",
                        "-g", "g", "--to", is_first_stage ? "paid" : "final"),
                  NULL);
    network_leave(former);
    self->nodes[index] = node;
}

/* A worker may end only because it could not join during a fault. */
static void keep_workers_running(struct pipeline *self, int node)
{
    for (int i = 0; i < PROCESSES; i++) {
        struct process *worker = &self->processes[i];
        if (process_wait(worker, 0)) {
            ck_assert_msg(worker->exit == UNAVAILABLE && process_complained(worker, "cannot"),
                          "a worker ended with %d: %.1500s", worker->exit, buf_text(&worker->err));
            start_worker(self, i, node);
        } else if (self->nodes[i] != node && self->nodes[i] == self->nodes[(i + 2) % PROCESSES]) {
            start_worker(self, i, node);
        }
    }
}

struct pipeline *pipeline_start(struct cluster *cluster, uint64_t seed, unsigned pause_ms)
{
    struct pipeline *self = MEM_NEW(struct pipeline);
    self->cluster = cluster;
    prng_init(&self->prng, seed);
    ck_assert_msg(cluster_shell(cluster, 0,
                                "set -e; for s in " PIPELINE_STREAMS
                                "; do $A stream ensure $s; done;"
                                "$A group ensure raw g --group-mode keyed --filter 'paid.*';"
                                "$A group ensure paid g --group-mode keyed;"
                                "$A group ensure split g --group-mode exclusive") == 0,
                  "%s", buf_text(&cluster->said.err));
    for (int i = 0; i < THREADS; i++) {
        struct thread *thread = &self->threads[i];
        prng_init(&thread->prng, prng_below(&self->prng, UINT64_MAX));
        thread->client = connect_to(cluster, i % NODES);
        thread->pause_ms = PUBLISHERS * pause_ms;
        ck_assert_int_eq(
            pthread_create(&thread->id, NULL, i < PUBLISHERS ? publish : split, thread), 0);
    }
    for (int i = 0; i < PROCESSES; i++) {
        start_worker(self, i, i % NODES);
    }
    pipeline_wait_for_progress(self, 0);
    return self;
}

void pipeline_kill_worker(struct pipeline *self, int node)
{
    keep_workers_running(self, node);
    start_worker(self, (int) prng_below(&self->prng, PROCESSES), node);
}

/* Returns a number from the JSON output of a command, or UINT64_MAX if the command has failed. */
static uint64_t number_of(struct pipeline *self, int node, const char *command, const char *name)
{
    keep_workers_running(self, node);
    return cluster_shell(self->cluster, node, "$A -o json %s", command) == 0
               ? json_number(buf_text(&self->cluster->said.out), NULL, name)
               : UINT64_MAX;
}

/* Fail, and show where the records are. */
static void fail_as_stuck(struct pipeline *self, int node)
{
    (void) cluster_shell(self->cluster, node,
                         "for s in raw paid split; do $A stream info $s; $A group info $s g; done");
    (void) fprintf(stderr, "%s", buf_text(&self->cluster->said.out));
    ck_abort_msg("the pipeline does not go on");
}

void pipeline_wait_for_progress(struct pipeline *self, int node)
{
    uint64_t least = UINT64_MAX;
    uint64_t deadline_ms = deadline_in(LONG);
    do {
        uint64_t end = number_of(self, node, "stream info final", "next_offset");
        least = end < least ? end : least;
        if (end != UINT64_MAX && end >= least + BATCH) {
            return;
        }
        (void) poll(NULL, 0, WAIT_MS);
    } while (deadline_turn(deadline_ms));
    fail_as_stuck(self, node);
}

/* Returns how many records of the stream have a key that begins with "paid". */
static uint64_t read_contents(struct rg_client *client, const char *stream, struct contents *ret)
{
    struct rg_reader *reader = NULL;
    struct rg_record record;
    uint64_t total = 0;
    *ret = (struct contents){0};
    ck_assert_int_eq(rg_reader_open(client, stream, (struct rg_start){0}, &reader), RG_OK);
    while (rg_reader_offset(reader) < rg_reader_end(reader)) {
        char key[16] = "";
        uint64_t payload = 0;
        ck_assert_int_eq(rg_reader_next(reader, LONG * 1000, &record), RG_OK);
        ck_assert(record.key.size < sizeof(key) && record.payload.size == sizeof(payload));
        memcpy(key, record.key.data, record.key.size);
        memcpy(&payload, record.payload.data, sizeof(payload));
        if (strncmp(key, "paid.", 5) != 0) {
            ck_assert_str_eq(stream, "raw");
            continue;
        }
        unsigned long number = strtoul(key + 5, NULL, 10);
        ck_assert_uint_lt(number, KEYS);
        ret->counts[number]++;
        ret->hashes[number] = ret->hashes[number] * 1000003 + payload;
        total++;
    }
    rg_reader_close(&reader);
    return total;
}

static void end_thread(struct thread *thread)
{
    thread->is_ending = true;
    ck_assert_int_eq(pthread_join(thread->id, NULL), 0);
    rg_close(&thread->client);
}

static bool is_done(struct pipeline *self, const char *source)
{
    char command[64];
    (void) snprintf(command, sizeof(command), "group info %s g", source);
    if (number_of(self, 0, command, "lag") != 0) {
        return false;
    }
    return cluster_shell(self->cluster, 0, "$A -o json stream info %s", source) == 0 &&
           !cluster_said(self->cluster, "\"transactions\"");
}

void pipeline_finish(struct pipeline **pointer)
{
    static const char *const sources[] = {"raw", "paid", "split"};
    static const char *const targets[] = {"paid", "split", "audit", "final"};
    struct pipeline *self = *pointer;
    *pointer = NULL;
    for (int i = 0; i < PUBLISHERS; i++) {
        end_thread(&self->threads[i]);
    }
    for (size_t i = 0; i < sizeof(sources) / sizeof(sources[0]); i++) {
        if (!WAIT_FOR(is_done(self, sources[i]), LONG)) {
            fail_as_stuck(self, 0);
        }
    }
    for (int i = PUBLISHERS; i < THREADS; i++) {
        end_thread(&self->threads[i]);
    }
    for (int i = 0; i < PROCESSES; i++) {
        process_release(&self->processes[i]);
    }
    struct rg_client *client = connect_to(self->cluster, 0);
    struct contents wanted;
    struct contents found;
    ck_assert_uint_gt(read_contents(client, "raw", &wanted), 0);
    for (size_t i = 0; i < sizeof(targets) / sizeof(targets[0]); i++) {
        (void) read_contents(client, targets[i], &found);
        for (int key = 0; key < KEYS; key++) {
            ck_assert_msg(found.counts[key] == wanted.counts[key],
                          "%s has %" PRIu64 " records of key %d instead of %" PRIu64, targets[i],
                          found.counts[key], key, wanted.counts[key]);
            ck_assert_msg(found.hashes[key] == wanted.hashes[key],
                          "%s has other records of key %d, or another order", targets[i], key);
        }
    }
    rg_close(&client);
    mem_free(self);
}
