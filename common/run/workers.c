/* workers: see the header. Owns the threads. One mutex protects the lists and the state of each
 * work. A thread must never touch a work after it has marked it as finished. */
#include "common/run/workers.h"

#include <limits.h>
#include <sched.h>
#include <semaphore.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/thread.h"
#include "common/run/loop.h"
#include "common/run/threads.h"
#include "common/run/time_slice.h"
#include "common/run/turns.h"
#include "common/store/fs_line.h"

enum { DEFAULT_MAX = 4, BACKGROUND_NICE = 10, GROUP_BYTES = 1024, RETRY_WORKS = 256 };

/* As in ioprio_set(2): one thread, and the lowest level of the class "best effort". */
enum { IO_OF_THREAD = 1, IO_LOW = 2 << 13 | 7 };

struct workers {
    struct workers_options options;
    pthread_t threads[WORKERS_MAX];
    unsigned started;
    unsigned retry_in; /* works until the next try to start a thread */
    int event_fd;      /* readable if `finished` may have work; -1 without a loop */
    struct loop_fd *watch;
    pthread_mutex_t mutex;
    /* Not a condition: signalling one may wait for a thread that has no core. */
    sem_t has_work;
    pthread_cond_t has_finished;
    struct list waiting;
    struct list finished; /* work whose `done` is due */
    bool is_ending;
};

/* --- how many --- */

/* The lowest limit that `read_limit` finds in this file of the process's cgroup and of those above
 * it; UINT64_MAX: none. */
static uint64_t lowest_limit(const char *file, uint64_t (*read_limit)(const char *line))
{
    char own[GROUP_BYTES];
    uint64_t lowest = UINT64_MAX;
    if (fs_line_find("/proc/self/cgroup", "0::", own, sizeof(own)) != 0) {
        return lowest;
    }
    char *group = own + strlen("0::");
    for (char *end = group + strlen(group); end != NULL; end = strrchr(group, '/')) {
        char path[PATH_MAX];
        char line[GROUP_BYTES];
        *end = 0;
        (void) snprintf(path, sizeof(path), "/sys/fs/cgroup%s/%s", group, file);
        uint64_t limit =
            fs_line_find(path, "", line, sizeof(line)) == 0 ? read_limit(line) : 0; /* "max": 0 */
        lowest = limit != 0 ? min_u64(lowest, limit) : lowest;
    }
    return lowest;
}

/* Rounded up. */
static uint64_t read_cores(const char *line)
{
    char *rest = NULL;
    uint64_t quota = strtoull(line, &rest, 10);
    uint64_t period = quota != 0 ? strtoull(rest, NULL, 10) : 0;
    return period != 0 ? (quota - 1) / period + 1 : 0;
}

static uint64_t read_bytes(const char *line)
{
    return strtoull(line, NULL, 10);
}

uint64_t workers_memory_limit(void)
{
    uint64_t machine = (uint64_t) sysconf(_SC_PHYS_PAGES) * (uint64_t) sysconf(_SC_PAGESIZE);
    return min_u64(machine, lowest_limit("memory.max", read_bytes));
}

unsigned workers_cores(void)
{
    cpu_set_t set;
    long cores = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set)
                                                              : sysconf(_SC_NPROCESSORS_ONLN);
    return cores > 1 ? (unsigned) min_u64((uint64_t) cores, lowest_limit("cpu.max", read_cores))
                     : 1;
}

unsigned workers_count(uint64_t configured)
{
    return (unsigned) (configured != 0 ? min_u64(configured, WORKERS_MAX)
                                       : min_u64(workers_cores(), DEFAULT_MAX));
}

/* --- the threads --- */

static void lock(struct workers *self)
{
    (void) pthread_mutex_lock(&self->mutex); /* cannot fail with the default kind */
}

static void unlock(struct workers *self)
{
    (void) pthread_mutex_unlock(&self->mutex);
}

/* Wakes others only after it has unlocked: they may take this thread's core. */
static void run_work(struct workers *self, struct work *work)
{
    work->run(work->ud);
    lock(self);
    INVARIANT(work->state == WORK_RUNNING);
    work->state = WORK_FINISHED;
    bool wakes = work->done != NULL && list_is_empty(&self->finished);
    if (work->done != NULL) {
        list_push_back(&self->finished, &work->link);
    }
    unlock(self);
    (void) pthread_cond_broadcast(&self->has_finished);
    if (wakes) {
        (void) eventfd_write(self->event_fd, 1); /* fails only if it is readable already */
    }
}

/* Wait for work. Returns NULL at the pool's end. */
static struct work *take_work(struct workers *self)
{
    struct work *work = NULL;
    for (bool is_ending = false; work == NULL && !is_ending;) {
        (void) sem_wait(&self->has_work); /* the work may have been taken back */
        lock(self);
        is_ending = self->is_ending;
        work = is_ending ? NULL : LIST_POP(&self->waiting, struct work, link);
        if (work != NULL) {
            work->state = WORK_RUNNING;
        }
        unlock(self);
    }
    return work;
}

/* Only for the calling thread. If the system refuses a priority, the work still gets done. */
static void set_priority(const struct workers_options *options)
{
    time_slice_set(TIME_SLICE_LONG); /* this comes first: it needs the usual policy */
    if (options->is_background || options->is_idle) {
        (void) setpriority(PRIO_PROCESS, 0, BACKGROUND_NICE);
    }
    if (options->is_idle) {
        (void) pthread_setschedparam(pthread_self(), SCHED_IDLE, &(struct sched_param){0});
        /* That policy implies the idle class for the disk, too. A busy disk puts such a read off
         * for seconds, and the loop would wait as well if it read the same page. */
        (void) syscall(SYS_ioprio_set, IO_OF_THREAD, 0, IO_LOW);
    }
}

static void *thread_main(void *ud)
{
    struct workers *self = ud;
    set_priority(&self->options);
    for (struct work *work; (work = take_work(self)) != NULL;) {
        run_work(self, work);
    }
    return NULL;
}

/* A worker never ends, so it must not take the last thread that the system allows: uploads and
 * other tasks need threads, too. The first worker is worth the most, because it frees the loop. */
static void start_thread(struct workers *self)
{
    pthread_t *thread = &self->threads[self->started];
    struct buf problem = {0};
    unsigned spare = self->started == 0 ? 1 : THREADS_DAEMON;
    bool is_allowed = threads_are_allowed(1 + spare, &problem);
    lock(self); /* the thread takes no work before it has its name */
    if (is_allowed && thread_start_masked(thread, thread_main, self) == 0) {
        char name[32];
        (void) snprintf(name, sizeof(name), "%.12s-%u", self->options.name, ++self->started);
        (void) pthread_setname_np(*thread, name); /* it is only for people */
    } else {
        self->retry_in = RETRY_WORKS;
    }
    unlock(self);
    buf_release(&problem);
}

/* --- the loop's side --- */

static void on_finished(void *ud, unsigned events)
{
    TURN_JOB("finishing work of other threads");
    struct workers *self = ud;
    struct list due;
    eventfd_t count;
    (void) events;
    (void) eventfd_read(self->event_fd, &count); /* fails only if it was not readable */
    lock(self);
    list_take_all(&due, &self->finished);
    unlock(self);
    LIST_POP_EACH (struct work, work, &due, link) {
        work->state = WORK_IDLE;
        work->done(work->ud);
    }
}

struct workers *workers_new(const struct workers_options *options)
{
    INVARIANT(options->count <= WORKERS_MAX);
    struct workers *self = MEM_NEW(struct workers);
    self->options = *options;
    (void) pthread_mutex_init(&self->mutex, NULL); /* these cannot fail without attributes */
    (void) sem_init(&self->has_work, 0, 0);
    (void) pthread_cond_init(&self->has_finished, NULL);
    list_init(&self->waiting);
    list_init(&self->finished);
    self->event_fd = options->loop != NULL ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;
    if (self->event_fd >= 0) {
        self->watch = loop_fd_add(options->loop, self->event_fd, LOOP_READ, on_finished, self);
    }
    if (options->loop != NULL && self->watch == NULL) {
        workers_destroy(&self);
    }
    return self;
}

void workers_destroy(struct workers **self)
{
    struct workers *pool = *self;
    if (pool == NULL) {
        return;
    }
    lock(pool);
    pool->is_ending = true;
    unlock(pool);
    for (unsigned i = 0; i < pool->started; i++) {
        (void) sem_post(&pool->has_work);
    }
    for (unsigned i = 0; i < pool->started; i++) {
        (void) pthread_join(pool->threads[i], NULL); /* cannot fail: it is joined once */
    }
    loop_fd_remove(&pool->watch);
    if (pool->event_fd >= 0) {
        (void) close(pool->event_fd); /* it has no data */
    }
    (void) sem_destroy(&pool->has_work);
    (void) pthread_cond_destroy(&pool->has_finished);
    (void) pthread_mutex_destroy(&pool->mutex);
    MEM_FREE(*self);
}

void workers_add(struct workers *self, struct work *work)
{
    INVARIANT(work->state == WORK_IDLE);
    INVARIANT(work->done == NULL || self->watch != NULL);
    if (self->retry_in != 0) {
        self->retry_in--;
    } else if (self->started < self->options.count) {
        start_thread(self);
    }
    if (self->started == 0) {
        list_init(&work->link);
        work->state = WORK_RUNNING;
        run_work(self, work);
        return;
    }
    lock(self);
    work->state = WORK_WAITING;
    list_push_back(&self->waiting, &work->link);
    unlock(self);
    (void) sem_post(&self->has_work);
}

bool workers_has_run(struct workers *self, const struct work *work)
{
    lock(self);
    bool has_run = work->state == WORK_FINISHED;
    unlock(self);
    return has_run;
}

/* Returns true if the work was waiting. */
static bool take_back(struct workers *self, struct work *work)
{
    lock(self);
    while (work->state == WORK_RUNNING) {
        (void) pthread_cond_wait(&self->has_finished, &self->mutex);
    }
    bool was_waiting = work->state == WORK_WAITING;
    if (work->state != WORK_IDLE) {
        list_remove(&work->link);
    }
    work->state = WORK_IDLE;
    unlock(self);
    return was_waiting;
}

void workers_finish(struct workers *self, struct work *work)
{
    if (take_back(self, work)) {
        work->run(work->ud);
    }
}

void workers_cancel(struct workers *self, struct work *work)
{
    (void) take_back(self, work);
}
