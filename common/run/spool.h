/* spool: a thread that writes for a loop, in order, so that a disk that hangs stops only this
 * thread. The caller may wait a moment for its job: on a healthy disk, all is then written when the
 * call returns, and survives if the process is killed. Nobody waits for a thread that is stuck.
 *
 * Before spool_start, without a thread, and in a forked process, the caller runs its jobs itself.
 * A spool is static, and lives as long as its process. @thread any */
#ifndef COMMON_RUN_SPOOL_H
#define COMMON_RUN_SPOOL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/span.h"

enum { SPOOL_BYTES_MAX = 1 << 20 };

/* Private, and zero at first. */
struct spool {
    atomic_int pid; /* of the process that has the thread */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct list jobs;              /* that have not begun */
    atomic_size_t bytes;           /* of all jobs that have not ended */
    atomic_uint_fast64_t moved_us; /* when a job last ended, or came to an idle thread */
};

typedef int spool_fn(const char *key, struct span data);

struct spool_order {
    spool_fn *run;
    const char *key; /* copied, like the data */
    struct span data;
    /* It takes the place of a waiting job with its key, and always finds room. For a few keys. */
    bool replaces;
    uint64_t wait_us;
};

/* Call it before other threads use the spool. Returns whether this call has started the thread. */
bool spool_start(struct spool *self);
/* Returns what `run` has returned; ERR_TIMEOUT: it will run later; or ERR_OVERLOADED: never. */
int spool_run(struct spool *self, const struct spool_order *order);
/* Wait until all jobs have ended, for two seconds at most. Returns false if they have not. A signal
 * handler may call it. */
bool spool_flush(const struct spool *self);

#endif
