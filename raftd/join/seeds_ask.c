/* seeds_ask: the thread that asks the seeds. Name servers and hosts may be silent for seconds, and
 * meanwhile the loop must answer other nodes. The thread only uses its own round. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "common/daemon/admission.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/join/seeds.h"
#include "raftd/join/services.h"

enum { ANSWER_MS_MAX = 2000 };

struct seeds_round {
    struct seeds seeds;
    struct secret secret; /* not set: only find the hosts */
    seeds_fn *done;
    void *ud;
    struct loop_fd *watch;
    int event_fd; /* wakes the loop when all have been asked */
    pthread_t thread;
    atomic_bool is_cancelled;
};

static int read_seed(const Railgun__ClusterSeed *message, struct seed *seed)
{
    size_t size = message->sees.len;
    if (message->has_cluster) {
        return uuid_from_bytes(span_make(message->cluster.data, message->cluster.len),
                               &seed->cluster);
    }
    if (message->public_key.len != CLUSTER_KEY_SIZE || size > sizeof(seed->sees.keys) ||
        size % CLUSTER_KEY_SIZE != 0) {
        return ERR_BAD_FORMAT;
    }
    memcpy(seed->public_key, message->public_key.data, CLUSTER_KEY_SIZE);
    memcpy(seed->sees.keys, message->sees.data, size);
    seed->sees.count = size / CLUSTER_KEY_SIZE;
    return 0;
}

static const char *read_answer(struct span text, struct seed *seed)
{
    LOCAL_MESSAGE(Railgun__ClusterJoinOk, answer);
    const char *problem = "";
    if (SCAN_UNPACK_FOREIGN(text, railgun__cluster_join_ok, &answer) != 0 ||
        (answer->error == 0 && (answer->seed == NULL || read_seed(answer->seed, seed) != 0))) {
        problem = "runs another version";
    } else if (answer->error == (uint32_t) -ERR_WRONG_CLUSTER) {
        problem = "has no data, and waits for a cluster that exists already";
    } else if (answer->error != 0) {
        problem = "refuses this node";
    }
    return problem;
}

/* @thread its own */
static void ask(const struct secret *secret, struct seed *seed)
{
    char ours[CLUSTER_HOST_SIZE];
    uint8_t port_public[CLUSTER_KEY_SIZE];
    uint16_t port = (uint16_t) (seed->port + CLUSTER_JOINING_PORT);
    LOCAL_BUF(question);
    LOCAL_BUF(text);
    const char *problem = "";
    int way = admission_reach(seed->host, port, ours);
    if (way != 0) {
        problem = strerror(way);
    } else {
        keys_derive(secret->port_key, port_public);
        pb_append_bytes(&question, CLUSTER_JOIN__SECRET,
                        span_make(secret->token, CLUSTER_KEY_SIZE));
        problem =
            join_ask(seed->host, port, port_public, buf_span(&question), ANSWER_MS_MAX, &text) != 0
                ? "no answer: is its cluster.secret_file the same?"
                : read_answer(buf_span(&text), seed);
    }
    (void) snprintf(seed->problem, sizeof(seed->problem), "%s", problem);
}

/* Replace SRV records by the hosts that they name now. @thread its own */
static void find_hosts(struct seeds *seeds)
{
    struct seeds found = {0};
    for (size_t i = 0; i < seeds->count; i++) {
        if (seeds->items[i].port == 0) {
            services_find(seeds->items[i].host, &found);
        } else if (found.count < SEEDS_MAX) {
            found.items[found.count++] = seeds->items[i];
        } else {
            (void) snprintf(found.items[SEEDS_MAX - 1].problem, SEEDS_PROBLEM_SIZE, "%s",
                            "there are more than 15 seeds");
        }
    }
    *seeds = found;
}

/* @thread its own */
static void *run(void *ud)
{
    struct seeds_round *self = ud;
    find_hosts(&self->seeds);
    for (size_t i = 0; i < self->seeds.count && !atomic_load(&self->is_cancelled); i++) {
        if (self->secret.is_set && self->seeds.items[i].problem[0] == '\0') {
            ask(&self->secret, &self->seeds.items[i]);
        }
    }
    (void) eventfd_write(self->event_fd, 1); /* fails only when the counter is full */
    return NULL;
}

static void round_free(struct seeds_round *self)
{
    loop_fd_remove(&self->watch);
    (void) close(self->event_fd);
    mem_free(self);
}

static void on_done(void *ud, unsigned events)
{
    struct seeds_round *self = ud;
    struct seeds seeds;
    seeds_fn *done = self->done;
    void *done_ud = self->ud;
    (void) events;
    (void) pthread_join(self->thread, NULL); /* does not block: the thread has nothing more to do */
    seeds = self->seeds;
    round_free(self);
    done(done_ud, &seeds);
}

struct seeds_round *seeds_ask(struct loop *loop, const struct seeds *seeds,
                              const struct secret *secret, seeds_fn *done, void *ud)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0) {
        return NULL;
    }
    struct seeds_round *self = MEM_NEW(struct seeds_round);
    self->seeds = *seeds;
    self->secret = secret != NULL ? *secret : (struct secret){0};
    self->done = done;
    self->ud = ud;
    self->event_fd = fd;
    self->watch = loop_fd_add(loop, fd, LOOP_READ, on_done, self);
    if (self->watch == NULL || pthread_create(&self->thread, NULL, run, self) != 0) {
        round_free(self);
        return NULL;
    }
    return self;
}

void seeds_cancel(struct seeds_round **self)
{
    if (*self != NULL) {
        atomic_store(&(*self)->is_cancelled, true);
        (void) pthread_join((*self)->thread, NULL); /* cannot fail: the thread exists */
        round_free(*self);
        *self = NULL;
    }
}
