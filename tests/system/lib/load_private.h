/* load_private: what the files of the load share: load (all), load_publish (producers) and
 * load_consume (consumers). Each thread owns its connection and its open requests; only the history
 * is shared. */
#ifndef TESTS_SYSTEM_LIB_LOAD_PRIVATE_H
#define TESTS_SYSTEM_LIB_LOAD_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/rand.h"
#include "tests/system/lib/load.h"
#include "tests/system/lib/raw.h"

enum {
    WINDOW_MAX = 256,
    CHANNEL = 1,
    CREDIT = 256,
    RECONNECT_MS = 20,
    WAIT_SECONDS_MS = 50,
    GROUP_ID = 1,
};

struct producer {
    struct load *load;
    const struct node *node;
    pthread_t thread;
    uint32_t id;
    uint64_t counter;
    struct prng prng;
    struct raw *raw;
    uint64_t corr;
    struct {           /* open requests: the index is `corr` modulo WINDOW_MAX */
        uint64_t corr; /* 0: free */
        uint32_t batch;
        uint32_t count;
        struct buf frame; /* with message IDs: the sent frame, to send it again */
    } open[WINDOW_MAX];
    unsigned open_count;
};

struct consumer {
    struct load *load;
    const struct node *node;
    pthread_t thread;
    uint32_t id;
    uint32_t session;
    struct prng prng;
    struct raw *raw;
    uint64_t corr;
    struct { /* unanswered acks */
        uint64_t corr;
        uint64_t epoch;
        bool is_sync;
        struct buf offsets; /* acknowledged ranges, an array of struct asked */
        struct buf nacked;  /* nacked offsets, an array of uint64_t */
    } open[WINDOW_MAX];
    uint64_t epoch; /* the epoch of the last delivery */
    /* In strict order: the offset of a nack that waits for its answer; 0: none. Deliveries are
     * ignored meanwhile. */
    uint64_t rewound;
    uint64_t last_acked; /* on this connection; 0: none */
};

struct asked {
    uint64_t offset;
    uint64_t began_ns;
};

struct load {
    const struct node *node;
    struct history *history;
    struct load_options options;
    struct producer *producers;
    struct consumer *consumers;
    atomic_bool producers_stop;
    atomic_bool consumers_stop;
    _Atomic uint64_t epoch; /* of the latest delivery to any consumer */
    atomic_uint producers_running;
    bool producers_joined;
    uint64_t check_errors; /* counted by logd for this group */
};

void load_pause_us(uint64_t us);
/* Should this record always be nacked? */
bool load_is_poison(const struct load_options *options, uint64_t value);

void *producer_run(void *producer);
void *consumer_run(void *consumer);

#endif
