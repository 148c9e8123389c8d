/* tasks: see the header. One mutex protects all lists. */
#include "pushd/tasks.h"

#include <pthread.h>
#include <sys/eventfd.h>

#include "common/base/mem.h"
#include "common/store/fs.h"

enum { THREADS_MAX = 64, THREADS_OF_KEY_MAX = 4, AGAIN_MS = 1000 };

struct tasks {
    struct loop *loop;
    int event_fd; /* tasks were woken */
    struct loop_fd *watch;
    struct wheel_timer again_timer; /* runs after the system has refused a thread */

    pthread_mutex_t mutex;
    pthread_cond_t ended;
    struct list woken;
    struct list waiting;
    struct list working;
    unsigned thread_count;
};

static void lock(struct tasks *self)
{
    (void) pthread_mutex_lock(&self->mutex); /* cannot fail: the mutex is valid */
}

static void unlock(struct tasks *self)
{
    (void) pthread_mutex_unlock(&self->mutex);
}

static void wake_locked(struct task *task)
{
    struct tasks *self = task->tasks;
    if (list_is_empty(&self->woken)) {
        (void) eventfd_write(self->event_fd, 1); /* cannot fail: the counter is small */
    }
    list_push_once(&self->woken, &task->of_woken);
}

static void on_woken(void *ud, unsigned events)
{
    struct tasks *self = ud;
    struct list due;
    eventfd_t count = 0;
    (void) events;
    (void) eventfd_read(self->event_fd, &count); /* the list says what there is to do */
    lock(self);
    list_take_all(&due, &self->woken);
    LIST_POP_EACH (const struct task, task, &due, of_woken) {
        unlock(self);
        task->step(task->ud);
        lock(self);
    }
    unlock(self);
}

/* --- threads; lock held --- */

static bool may_begin(const struct tasks *self, const struct task *task)
{
    unsigned count = 0;
    LIST_EACH (struct task, each, &self->working, of_work) {
        count += each->key == task->key;
    }
    return count < THREADS_OF_KEY_MAX;
}

/* Move the oldest task that may begin to the working ones. */
static struct task *take_next(struct tasks *self)
{
    LIST_EACH (struct task, task, &self->waiting, of_work) {
        if (may_begin(self, task)) {
            list_move_back(&self->working, &task->of_work);
            return task;
        }
    }
    return NULL;
}

static void *thread_main(void *ud)
{
    struct task *task = ud;
    struct tasks *self = task->tasks;
    while (task != NULL) {
        task->work(task->ud);
        lock(self);
        list_remove(&task->of_work);
        wake_locked(task);
        task = take_next(self);
        self->thread_count -= task == NULL;
        (void) pthread_cond_signal(&self->ended);
        unlock(self);
    }
    return NULL;
}

static void start_threads(struct tasks *self)
{
    struct task *task = NULL;
    while (self->thread_count < THREADS_MAX && (task = take_next(self)) != NULL) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, thread_main, task) != 0) {
            list_remove(&task->of_work);
            list_push_front(&self->waiting, &task->of_work);
            loop_timer_start(self->loop, &self->again_timer, AGAIN_MS);
            return;
        }
        (void) pthread_detach(thread); /* cannot fail: the thread is new */
        self->thread_count++;
    }
}

/* --- the interface --- */

static void on_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    lock(ud);
    start_threads(ud);
    unlock(ud);
}

struct tasks *tasks_new(struct loop *loop)
{
    struct tasks *self = MEM_NEW(struct tasks);
    *self = (struct tasks){.loop = loop,
                           .event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                           .mutex = PTHREAD_MUTEX_INITIALIZER,
                           .ended = PTHREAD_COND_INITIALIZER};
    list_init(&self->woken);
    list_init(&self->waiting);
    list_init(&self->working);
    wheel_timer_init(&self->again_timer, on_again, self);
    if (self->event_fd >= 0) {
        self->watch = loop_fd_add(loop, self->event_fd, LOOP_READ, on_woken, self);
    }
    if (self->watch == NULL) {
        tasks_destroy(&self);
    }
    return self;
}

void tasks_finish(struct tasks *self)
{
    lock(self);
    LIST_FOREACH (&self->waiting, node) {
        list_remove(node);
    }
    while (self->thread_count != 0) {
        (void) pthread_cond_wait(&self->ended, &self->mutex);
    }
    unlock(self);
}

void tasks_destroy(struct tasks **self)
{
    wheel_cancel(loop_wheel((*self)->loop), &(*self)->again_timer);
    loop_fd_remove(&(*self)->watch);
    fs_close((*self)->event_fd); /* it holds no data */
    MEM_FREE(*self);
}

void task_init(struct task *self, struct tasks *tasks, loop_call_fn *step, void *ud)
{
    *self = (struct task){.tasks = tasks, .step = step, .ud = ud};
    list_init(&self->of_woken);
    list_init(&self->of_work);
}

void task_release(struct task *self)
{
    lock(self->tasks);
    list_remove(&self->of_woken);
    unlock(self->tasks);
}

void task_wake(struct task *self)
{
    lock(self->tasks);
    wake_locked(self);
    unlock(self->tasks);
}

void task_work(struct task *self, loop_call_fn *work)
{
    self->work = work;
    lock(self->tasks);
    list_push_back(&self->tasks->waiting, &self->of_work);
    start_threads(self->tasks);
    unlock(self->tasks);
}

bool task_is_working(const struct task *self)
{
    lock(self->tasks);
    bool is_working = list_is_linked(&self->of_work);
    unlock(self->tasks);
    return is_working;
}
