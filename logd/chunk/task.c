/* task: see the header. Must never return from task_end while the thread uses the caller's data. */
#include "logd/chunk/task.h"

#include <signal.h>
#include <sys/resource.h>

#include "common/base/err.h"

enum { NICE = 10 };

void task_run(struct task *self)
{
    self->result = self->work(self->work_ud);
    atomic_store(&self->is_done, true);
    self->done(self->done_ud);
}

static void *run(void *ud)
{
    (void) setpriority(PRIO_PROCESS, 0, NICE); /* of this thread only */
    task_run(ud);
    return NULL;
}

int task_start(struct task *self)
{
    sigset_t all;
    sigset_t before;
    (void) sigfillset(&all);
    (void) pthread_sigmask(SIG_SETMASK, &all, &before);
    self->is_started = pthread_create(&self->thread, NULL, run, self) == 0;
    (void) pthread_sigmask(SIG_SETMASK, &before, NULL);
    return self->is_started ? 0 : ERR_NO_MEMORY;
}

bool task_is_done(const struct task *self)
{
    return atomic_load(&self->is_done);
}

int task_end(struct task *self)
{
    if (self->is_started) {
        (void) pthread_join(self->thread, NULL); /* cannot fail: it is joined once */
        self->is_started = false;
    }
    return self->result;
}
