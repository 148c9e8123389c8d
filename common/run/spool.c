/* spool: see the header. Owns the thread and the jobs. Must never hold its lock while a job runs,
 * and must erase the data afterwards: it may be a secret. */
#include "common/run/spool.h"

#include <poll.h>
#include <sched.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/thread.h"

enum { FLUSH_US = 2000000, POLL_US = 200, UNSHARE = 2 /* CLOSE_RANGE_UNSHARE */ };

struct waiter {
    struct job *job; /* NULL: it has ended */
    int result;
};

struct job {
    struct list link;
    struct waiter *waiter; /* NULL: nobody waits any more */
    spool_fn *run;
    size_t bytes;
    struct span data;
    char key[]; /* the data follows */
};

static void job_end(struct spool *self, struct job *job, int result)
{
    size_t bytes = job->bytes;
    if (job->waiter != NULL) {
        *job->waiter = (struct waiter){.result = result};
    }
    explicit_bzero(job, bytes);
    mem_free(job);
    self->bytes -= bytes;
}

static _Noreturn void *spool_work(void *ud)
{
    struct spool *self = ud;
    /* Not even SIGKILL ends a thread that waits for a disk. If it shared the descriptors, the
     * clients of a dead process would stay connected. Old kernels lack the call. */
    (void) syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, UNSHARE);
    for (;;) {
        (void) pthread_mutex_lock(&self->lock);
        while (list_is_empty(&self->jobs)) {
            (void) pthread_cond_wait(&self->changed, &self->lock);
        }
        struct job *job = LIST_POP(&self->jobs, struct job, link);
        (void) pthread_mutex_unlock(&self->lock);
        int result = job->run(job->key, job->data);
        (void) pthread_mutex_lock(&self->lock);
        self->moved_us = clock_now_us();
        job_end(self, job, result);
        (void) pthread_mutex_unlock(&self->lock);
        (void) pthread_cond_broadcast(&self->changed);
    }
}

static int do_nothing(const char *key, struct span data)
{
    (void) key;
    (void) data;
    return 0;
}

bool spool_start(struct spool *self)
{
    pthread_t thread;
    pthread_condattr_t monotonic;
    if (self->pid == getpid()) {
        return false;
    }
    /* none of these can fail */
    (void) pthread_condattr_init(&monotonic);
    (void) pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    (void) pthread_cond_init(&self->changed, &monotonic);
    (void) pthread_condattr_destroy(&monotonic);
    (void) pthread_mutex_init(&self->lock, NULL);
    list_init(&self->jobs);
    self->bytes = 0;
    if (thread_start_masked(&thread, spool_work, self) != 0) {
        return false;
    }
    (void) pthread_detach(thread);
    self->pid = getpid();
    /* The caller may fork next, and a starting thread can hold a lock of the allocator. */
    (void) spool_run(self, &(struct spool_order){do_nothing, .key = "", .wait_us = FLUSH_US});
    return true;
}

/* Returns NULL if there is no room. */
static struct job *job_add(struct spool *self, const struct spool_order *order)
{
    size_t key_bytes = strlen(order->key) + 1;
    size_t bytes = sizeof(struct job) + key_bytes + order->data.size;
    struct job *job = order->replaces || self->bytes < SPOOL_BYTES_MAX ? mem_try_new(bytes) : NULL;
    if (job == NULL) {
        return NULL;
    }
    *job = (struct job){.run = order->run,
                        .bytes = bytes,
                        .data = span_make(job->key + key_bytes, order->data.size)};
    memcpy(job->key, order->key, key_bytes);
    span_copy((uint8_t *) job->key + key_bytes, order->data);
    if (self->bytes == 0) {
        self->moved_us = clock_now_us();
    }
    self->bytes += bytes;
    if (order->replaces) {
        LIST_EACH (struct job, older, &self->jobs, link) {
            if (strcmp(older->key, order->key) == 0) {
                list_remove(&older->link);
                job_end(self, older, ERR_OVERLOADED);
            }
        }
    }
    list_push_back(&self->jobs, &job->link);
    return job;
}

int spool_run(struct spool *self, const struct spool_order *order)
{
    if (self->pid != getpid()) {
        return order->run(order->key, order->data);
    }
    (void) pthread_mutex_lock(&self->lock);
    struct waiter waiter = {job_add(self, order), ERR_OVERLOADED};
    uint64_t end_us = self->moved_us + order->wait_us;
    if (waiter.job != NULL) {
        waiter.job->waiter = &waiter;
    }
    /* Wake the thread without the lock. Otherwise the thread would only wake to wait for it. */
    (void) pthread_mutex_unlock(&self->lock);
    (void) pthread_cond_broadcast(&self->changed);
    /* A healthy write takes less time than waking this thread would, so poll for a moment. */
    uint64_t poll_until_us = min_u64(end_us, clock_now_us() + POLL_US);
    while (self->bytes != 0 && clock_now_us() < poll_until_us) {
        (void) sched_yield(); /* cannot fail */
    }
    (void) pthread_mutex_lock(&self->lock);
    const struct timespec end = {(time_t) (end_us / 1000000), (long) (end_us % 1000000 * 1000)};
    for (int error = 0; waiter.job != NULL && error == 0 && clock_now_us() < end_us;) {
        error = pthread_cond_timedwait(&self->changed, &self->lock, &end);
    }
    if (waiter.job != NULL) {
        waiter.job->waiter = NULL;
        waiter.result = ERR_TIMEOUT;
    }
    (void) pthread_mutex_unlock(&self->lock);
    return waiter.result;
}

bool spool_flush(const struct spool *self)
{
    uint64_t began_us = clock_now_us();
    while (self->pid == getpid() && self->bytes != 0) {
        if (clock_now_us() >= began_us + FLUSH_US) {
            return false;
        }
        (void) poll(NULL, 0, 1);
    }
    return true;
}
