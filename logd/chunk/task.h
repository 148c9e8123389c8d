/* task: runs one function in a thread of its own, because it takes too long for the loop. The
 * thread has a low priority, so that publishers go first. A zeroed struct was not started. */
#ifndef LOGD_CHUNK_TASK_H
#define LOGD_CHUNK_TASK_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct task {
    int (*work)(void *ud);
    void *work_ud;
    void (*done)(void *ud);
    void *done_ud;
    pthread_t thread;
    bool is_started;
    atomic_bool is_done;
    int result;
};

/* Run self->work, and then self->done, in a new thread. Returns 0; or ERR_NO_MEMORY: no thread can
 * be started now. */
int task_start(struct task *self);
/* Run both functions now, in this thread: for so little work that a thread would only delay it. */
void task_run(struct task *self);
bool task_is_done(const struct task *self);
/* Wait for the thread, if there is one. Returns the result of `work`. */
int task_end(struct task *self);

#endif
