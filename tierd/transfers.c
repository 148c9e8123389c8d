/* transfers: see the header. The loop and the threads share the lists of jobs and the address of
 * the store, which a mutex protects. A job belongs to the thread that has taken it. */
#include "tierd/transfers.h"

#include <pthread.h>
#include <sys/eventfd.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/fields.h"
#include "common/wire/tier.view.h"
#include "tierd/store/check.h"

enum {
    LOOK_MS = 1000,  /* time between checks for late jobs */
    LATE_MS = 10000, /* a thread that runs so long after its deadline counts as hanging */
    STOP_S_MAX = 5,  /* how long transfers_destroy waits for the threads */
};

struct worker {
    struct transfers *transfers;
    pthread_t thread;
    struct job *job; /* protected; NULL: none, or it was given up */
    struct store *store;
    struct cache *cache; /* NULL: none */
    uint64_t version;    /* of the settings with which they were opened */
};

struct transfers {
    struct loop *loop;
    job_done_fn *done;
    void *ud;
    int event_fd; /* there are finished jobs */
    struct loop_fd *watch;
    struct wheel_timer look_timer;
    size_t count;
    atomic_bool is_stopping;
    struct worker workers[TRANSFERS_THREADS];
    size_t worker_count;

    pthread_mutex_t mutex; /* protects the rest */
    pthread_cond_t wake;
    pthread_cond_t ended; /* a thread has ended */
    size_t running;       /* threads that have not ended */
    bool is_uncaching;    /* a thread runs a JOB_UNCACHE */
    struct list waiting;
    struct list finished;
    char *address;
    struct credentials credentials;
    struct cache_settings cache;
    uint64_t version; /* rises with each new address */
};

static void lock(struct transfers *self)
{
    (void) pthread_mutex_lock(&self->mutex); /* fails only for an invalid mutex */
}

static void unlock(struct transfers *self)
{
    (void) pthread_mutex_unlock(&self->mutex); /* fails only for an invalid mutex */
}

struct job *job_new(enum job_kind kind)
{
    struct job *self = MEM_NEW(struct job);
    list_init(&self->node);
    self->kind = kind;
    return self;
}

void job_free(struct job **self)
{
    if (*self != NULL) {
        slice_release(&(*self)->content);
        buf_release(&(*self)->out);
        mem_free((*self)->address);
        credentials_clear(&(*self)->credentials);
        explicit_bzero(&(*self)->cache, sizeof((*self)->cache));
        MEM_FREE(*self);
    }
}

static void fail(struct job *job, const char *problem)
{
    job->error = ERR_TIER_UNAVAILABLE;
    (void) snprintf(job->problem, sizeof(job->problem), "%s", problem);
}

/* --- the threads --- */

/* Test a cache, with a connection of its own. @thread worker */
static int check_cache(const struct cache_settings *settings, struct buf *problem)
{
    struct cache *cache = NULL;
    int error = cache_open(settings, problem, &cache);
    if (error == 0 && cache_check(cache) != 0) {
        buf_append_text(problem, cache_problem(cache));
        error = ERR_TIER_UNAVAILABLE;
    }
    cache_close(&cache);
    return error;
}

/* Test a store, a cache, or those in use, with connections of their own. @thread worker */
static void run_check(struct transfers *transfers, struct job *job)
{
    LOCAL_BUF(problem);
    struct credentials credentials = job->credentials;
    struct cache_settings cache = job->cache;
    char *address = job->address != NULL ? mem_strdup(job->address) : NULL;
    bool is_in_use = address == NULL && cache.address[0] == '\0';
    if (is_in_use) {
        lock(transfers);
        address = mem_strdup(transfers->address);
        credentials = transfers->credentials;
        cache = transfers->cache;
        unlock(transfers);
    }
    const struct store_options options = {
        .address = address, .credentials = &credentials, .is_stopping = &transfers->is_stopping};
    job->error = address != NULL
                     ? store_check(&options, job->only_reads, job->due_ms, &job->out, &problem)
                     : 0;
    const char *subject = "";
    if (job->error == 0 && cache.address[0] != '\0') {
        job->error = check_cache(&cache, &problem);
        subject = job->error == ERR_TIER_UNAVAILABLE ? "the cache does not work: " : "";
        job->cache_use = is_in_use ? CACHE_TESTED : CACHE_UNUSED;
        (void) snprintf(job->cache_problem, sizeof(job->cache_problem), "%s",
                        is_in_use ? buf_text(&problem) : "");
    }
    (void) snprintf(job->problem, sizeof(job->problem), "%s%s", subject, buf_text(&problem));
    credentials_clear(&credentials);
    explicit_bzero(&cache, sizeof(cache));
    mem_free(address);
}

/* Open the store and the cache again if an address has changed. @thread worker */
static void worker_update(struct worker *self, struct job *job)
{
    struct transfers *transfers = self->transfers;
    struct credentials credentials;
    struct cache_settings cache;
    LOCAL_BUF(problem);
    char *address = NULL;
    lock(transfers);
    if (self->version != transfers->version || self->store == NULL) {
        self->version = transfers->version;
        address = mem_strdup(transfers->address);
        credentials = transfers->credentials;
        cache = transfers->cache;
    }
    unlock(transfers);
    if (address == NULL) {
        return;
    }
    store_close(&self->store);
    cache_close(&self->cache);
    const struct store_options options = {
        .address = address, .credentials = &credentials, .is_stopping = &transfers->is_stopping};
    if (cache.address[0] != '\0') {
        /* cannot fail: a wrong address was refused when it was set */
        (void) cache_open(&cache, &problem, &self->cache);
        buf_reset(&problem);
    }
    if (address[0] == '\0') {
        fail(job, "no store is set");
    } else if (store_open(&options, &problem, &self->store) != 0) {
        fail(job, buf_text(&problem));
    }
    credentials_clear(&credentials);
    explicit_bzero(&cache, sizeof(cache));
    mem_free(address);
}

static void put_object(void *ud, const char *name, uint64_t size)
{
    struct buf *out = ud;
    VIEW_WRITE(out, tier_list_ok,
               WITH_MESSAGE(objects, tier_object, WITH(name, span_of(name)), WITH(size, size)));
}

static int run_list(struct store *store, struct job *job)
{
    const struct store_query query = {.prefix = job->name,
                                      .after = job->after,
                                      .limit = job->limit,
                                      .cleans = job->cleans,
                                      .visit = put_object,
                                      .ud = &job->out};
    bool has_more = false;
    int error = store_list(store, &query, &has_more);
    if (error == 0 && has_more) {
        pb_append_varint(&job->out, TIER_LIST_OK__MORE, 1);
    }
    return error;
}

static void note_cache(struct worker *self, struct job *job, int error)
{
    if (error != 0 && error != ERR_NOT_FOUND) {
        (void) snprintf(job->cache_problem, sizeof(job->cache_problem), "%s",
                        cache_problem(self->cache));
    }
}

/* Parts of objects may come from the cache. logd asks for a whole object to see whether it was
 * stored well. @thread worker */
static int run_get(struct worker *self, struct job *job)
{
    const struct cache_part part = {job->name, job->position, job->size};
    /* These are replaced, or are read in parts only to restore or to check them. */
    bool is_uncached = strcmp(job->name, "owner") == 0 ||
                       strncmp(job->name, "catalogue/", 10) == 0 ||
                       strncmp(job->name, "h/", 2) == 0 || strncmp(job->name, "r/", 2) == 0;
    bool uses_cache = self->cache != NULL && job->size != 0 && !job->avoids_cache && !is_uncached;
    int found = ERR_NOT_FOUND;
    if (uses_cache) {
        found = cache_get(self->cache, &part, &job->out, &job->object_size);
        job->cache_use = found == 0 ? CACHE_HIT : CACHE_MISS;
        note_cache(self, job, found);
    }
    if (found == 0) {
        return 0;
    }
    int error =
        store_get(self->store, job->name, job->position, job->size, &job->out, &job->object_size);
    if (error == 0 && uses_cache && found != ERR_TIER_UNAVAILABLE) {
        note_cache(self, job, cache_put(self->cache, &part, buf_span(&job->out), job->object_size));
    }
    return error;
}

/* A cache that cannot list its keys may still serve reads. So a failure is no cache_problem.
 * @thread worker */
static void run_uncache(struct worker *self, struct job *job)
{
    if (!store_prefix_is_valid(job->name)) {
        job->error = ERR_BAD_REQUEST;
    } else if (self->cache != NULL && cache_drop(self->cache, job->name, job->due_ms) != 0) {
        fail(job, STR_FORMAT(sizeof(job->problem), "the cache cannot drop objects: %s",
                             cache_problem(self->cache)));
    }
}

/* @thread worker */
static void run_job(struct worker *self, struct job *job)
{
    struct store *store = self->store;
    store_set_deadline(store, job->due_ms);
    switch (job->kind) {
    case JOB_PUT:
        job->error = store_put(store, job->name, job->content.bytes);
        break;
    case JOB_GET:
        job->error = run_get(self, job);
        break;
    case JOB_LIST:
        job->error = run_list(store, job);
        if (job->tries_cache && self->cache != NULL) {
            job->cache_use = CACHE_TESTED;
            note_cache(self, job, cache_check(self->cache));
        }
        break;
    case JOB_DELETE:
        job->error = store_delete(store, job->name);
        break;
    case JOB_UNCACHE:
        run_uncache(self, job);
        return;
    case JOB_CHECK:
        break; /* run_check does it */
    }
    if (job->error != 0) {
        (void) snprintf(job->problem, sizeof(job->problem), "%s", store_problem(store));
    }
}

/* Take the oldest job that may begin, or return NULL. A JOB_UNCACHE may take long, so only one
 * thread runs such jobs. Call it with the mutex. @thread worker */
static struct job *take_job(struct transfers *self)
{
    LIST_EACH (struct job, job, &self->waiting, node) {
        if (job->kind != JOB_UNCACHE || !self->is_uncaching) {
            self->is_uncaching = self->is_uncaching || job->kind == JOB_UNCACHE;
            list_remove(&job->node);
            return job;
        }
    }
    return NULL;
}

static void *worker_run(void *ud)
{
    struct worker *self = ud;
    struct transfers *transfers = self->transfers;
    lock(transfers);
    while (!atomic_load(&transfers->is_stopping)) {
        struct job *job = take_job(transfers);
        if (job == NULL) {
            (void) pthread_cond_wait(&transfers->wake, &transfers->mutex);
            continue;
        }
        self->job = job;
        unlock(transfers);
        if (job->kind == JOB_CHECK) {
            run_check(transfers, job);
        } else {
            worker_update(self, job);
        }
        if (job->kind != JOB_CHECK && self->store != NULL) {
            run_job(self, job);
        }
        lock(transfers);
        transfers->is_uncaching = transfers->is_uncaching && job->kind != JOB_UNCACHE;
        if (self->job == NULL) { /* the loop did not wait for it */
            job_free(&job);
            continue;
        }
        self->job = NULL;
        list_push_back(&transfers->finished, &job->node);
        (void) eventfd_write(transfers->event_fd, 1); /* fails only when the counter is full */
    }
    unlock(transfers);
    store_close(&self->store);
    cache_close(&self->cache);
    lock(transfers);
    transfers->running--;
    (void) pthread_cond_signal(&transfers->ended); /* cannot fail */
    unlock(transfers);
    return NULL;
}

/* --- the loop --- */

static void finish(struct transfers *self, struct job *job)
{
    self->count--;
    job->is_outdated = job->version != self->version;
    self->done(self->ud, job);
    job_free(&job);
}

static void finish_all(struct transfers *self, struct list *jobs)
{
    LIST_POP_EACH (struct job, job, jobs, node) {
        finish(self, job);
    }
}

static void on_finished(void *ud, unsigned events)
{
    struct transfers *self = ud;
    struct list jobs;
    eventfd_t count;
    (void) events;
    (void) eventfd_read(self->event_fd, &count); /* may be 0 already */
    lock(self);
    list_take_all(&jobs, &self->finished);
    unlock(self);
    finish_all(self, &jobs);
}

/* A thread may hang in the system with its job. Then the result is a new job, and the thread frees
 * the old one. */
static void take_late(struct worker *worker, uint64_t now_ms, struct list *late)
{
    if (worker->job == NULL || now_ms < worker->job->due_ms + LATE_MS) {
        return;
    }
    struct job *job = job_new(worker->job->kind);
    (void) snprintf(job->name, sizeof(job->name), "%s", worker->job->name);
    job->ticket = worker->job->ticket;
    fail(job, "the store does not answer at all: is a network file system gone?");
    worker->job = NULL;
    list_push_back(late, &job->node);
}

static void on_look(struct wheel_timer *timer, void *ud)
{
    struct transfers *self = ud;
    struct list late;
    uint64_t now_ms = timesource_monotonic_ms(timesource_system());
    list_init(&late);
    lock(self);
    for (size_t i = 0; i < self->worker_count; i++) {
        take_late(&self->workers[i], now_ms, &late);
    }
    LIST_EACH (struct job, job, &self->waiting, node) {
        if (now_ms >= job->due_ms) {
            fail(job, "the store is too slow: other transfers took all the time");
            list_move_back(&late, &job->node);
        }
    }
    unlock(self);
    finish_all(self, &late);
    loop_timer_start(self->loop, timer, LOOK_MS);
}

void transfers_add(struct transfers *self, struct job *job)
{
    job->added_ms = timesource_monotonic_ms(timesource_system());
    job->due_ms =
        job->added_ms + (job->kind == JOB_CHECK ? TRANSFERS_CHECK_MS_MAX : TRANSFERS_MS_MAX);
    job->version = self->version;
    self->count++;
    lock(self);
    list_push_back(&self->waiting, &job->node);
    (void) pthread_cond_signal(&self->wake); /* cannot fail */
    unlock(self);
}

size_t transfers_count(const struct transfers *self)
{
    return self->count;
}

void transfers_set_store(struct transfers *self, const char *address,
                         const struct credentials *credentials, const struct cache_settings *cache)
{
    lock(self);
    mem_free(self->address);
    self->address = mem_strdup(address);
    self->credentials = credentials != NULL ? *credentials : (struct credentials){0};
    self->cache = cache != NULL ? *cache : (struct cache_settings){0};
    self->version++;
    unlock(self);
}

/* --- life --- */

/* Returns false if a thread hangs. */
static bool join_all(struct transfers *self)
{
    struct timespec until;
    int error = 0;
    (void) clock_gettime(CLOCK_MONOTONIC, &until); /* cannot fail */
    until.tv_sec += STOP_S_MAX;
    atomic_store(&self->is_stopping, true);
    lock(self);
    (void) pthread_cond_broadcast(&self->wake); /* cannot fail */
    while (self->running != 0 && error == 0) {
        error = pthread_cond_timedwait(&self->ended, &self->mutex, &until);
    }
    unlock(self);
    for (size_t i = 0; i < self->worker_count && error == 0; i++) {
        (void) pthread_join(self->workers[i].thread, NULL); /* cannot fail: the thread exists */
    }
    return error == 0;
}

static void drop_all(struct list *jobs)
{
    LIST_POP_EACH (struct job, job, jobs, node) {
        job_free(&job);
    }
}

/* The memory is not the owner's, because a thread that hangs may need it. */
static void transfers_end(void *ud)
{
    struct transfers *transfers = ud;
    loop_fd_remove(&transfers->watch);
    wheel_cancel(loop_wheel(transfers->loop), &transfers->look_timer);
    if (!join_all(transfers)) {
        return; /* the thread still uses the memory; the process is about to end */
    }
    fs_close(transfers->event_fd); /* nothing was written to a file */
    drop_all(&transfers->waiting);
    drop_all(&transfers->finished);
    (void) pthread_cond_destroy(&transfers->wake);
    (void) pthread_cond_destroy(&transfers->ended);
    (void) pthread_mutex_destroy(&transfers->mutex);
    credentials_clear(&transfers->credentials);
    explicit_bzero(&transfers->cache, sizeof(transfers->cache));
    mem_free(transfers->address);
    mem_free(transfers);
}

struct transfers *transfers_new(struct owner *owner, struct loop *loop, job_done_fn *done, void *ud)
{
    struct transfers *self = MEM_NEW(struct transfers);
    self->loop = loop;
    self->done = done;
    self->ud = ud;
    self->address = mem_strdup("");
    owner_on_end(owner, transfers_end, self);
    list_init(&self->waiting);
    list_init(&self->finished);
    wheel_timer_init(&self->look_timer, on_look, self);
    (void) pthread_mutex_init(&self->mutex, NULL); /* cannot fail in glibc */
    (void) pthread_cond_init(&self->wake, NULL);   /* cannot fail in glibc */
    pthread_condattr_t monotonic;
    (void) pthread_condattr_init(&monotonic);                      /* cannot fail in glibc */
    (void) pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC); /* a known clock */
    (void) pthread_cond_init(&self->ended, &monotonic);            /* cannot fail in glibc */
    (void) pthread_condattr_destroy(&monotonic);                   /* cannot fail in glibc */
    self->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    self->watch = self->event_fd >= 0
                      ? loop_fd_add(loop, self->event_fd, LOOP_READ, on_finished, self)
                      : NULL;
    int error = self->watch != NULL ? 0 : ERR_IO;
    while (error == 0 && self->worker_count < TRANSFERS_THREADS) {
        struct worker *worker = &self->workers[self->worker_count];
        worker->transfers = self;
        lock(self);
        error = pthread_create(&worker->thread, NULL, worker_run, worker);
        self->worker_count += error == 0;
        self->running += error == 0;
        unlock(self);
    }
    if (error != 0) {
        return NULL;
    }
    loop_timer_start(loop, &self->look_timer, LOOK_MS);
    return self;
}
