/* tasks: threads for the calls of librailgun that block, and the way back to the loop. A thread
 * exists only while it has work. Calls about a stream that hangs do not hold up those of others. */
#ifndef PUSHD_TASKS_H
#define PUSHD_TASKS_H

#include "common/base/list.h"
#include "common/run/loop.h"

struct tasks;

/* Something on the loop's thread that others can wake. It is part of its owner. */
struct task {
    struct tasks *tasks;
    loop_call_fn *step;
    void *ud;
    uint64_t key; /* only a few tasks with the same key work at the same time */
    /* the rest is private */
    loop_call_fn *work;
    struct list of_woken;
    struct list of_work;
};

/* Returns NULL if the system refuses. */
struct tasks *tasks_new(struct loop *loop);
/* Drop the work that has not begun, and wait for the rest. */
void tasks_finish(struct tasks *self);
void tasks_destroy(struct tasks **self);

void task_init(struct task *self, struct tasks *tasks, loop_call_fn *step, void *ud);
/* Call it when the task is not working, and nobody can wake it any more. */
void task_release(struct task *self);
/* Call `step` soon, on the loop's thread. @thread any */
void task_wake(struct task *self);
/* Call `work` on another thread, then wake the task. It must not be working yet. */
void task_work(struct task *self, loop_call_fn *work);
/* When this returns false, the results of the work may be read. */
bool task_is_working(const struct task *self);

#endif
