/* task: see the header. Must never return from task_end while the thread uses the caller's data. */
#include "logd/chunk/task.h"

#include <sys/resource.h>

#include "common/base/err.h"
#include "common/base/thread.h"
#include "common/run/time_slice.h"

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
    time_slice_set(TIME_SLICE_LONG);
    task_run(ud);
    return NULL;
}

int task_start(struct task *self)
{
    self->is_started = thread_start_masked(&self->thread, run, self) == 0;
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
