/* tasks: runs a user's commands side by side, kills them at a time limit, and says why they have
 * failed. A loop calls tasks_reap, then task_serve for each task, then tasks_wait. */
#ifndef ADMINCTL_MESSAGES_TASKS_H
#define ADMINCTL_MESSAGES_TASKS_H

#include "common/base/list.h"

#include "adminctl/records/exec.h"

enum { TASKS_MAX = 1000 };

enum task_outcome {
    TASK_RUNNING, /* or not started yet */
    TASK_DONE,
    TASK_FAILED,
    TASK_INTERRUPTED, /* it is not done, but its input is not to blame */
    TASK_SKIPPED,
};

/* One run of a command. A zeroed task is ready for task_start. */
struct task {
    /* Before task_start, the caller sets `input`, `output_max` and `needs_error`. With an
     * output_max of 0, the command prints to our standard output. */
    struct exec exec;
    enum task_outcome outcome;
    bool is_overdue; /* it was killed at the time limit */
    struct buf output;
    struct buf reason; /* why it has failed */

    /* only for tasks.c */
    bool is_started;
    struct list of_tasks;
    int status; /* from waitpid */
    uint64_t due_ms;
};

struct tasks;

/* At most `most` tasks may run at once, each for `limit_ms` (0: no limit). `wakeup` is an eventfd
 * that ends tasks_wait; it is also written when a command exits. The rest of the program must now
 * start no child processes, because tasks_reap reaps them all. */
struct tasks *tasks_new(uint64_t most, uint64_t limit_ms, int wakeup);
/* Release all tasks first. */
void tasks_destroy(struct tasks **self);

/* Start the command in the shell. Returns 0, or an errno; then end the task. */
int task_start(struct tasks *self, struct task *task, const char *command,
               const struct exec_variable *variables, size_t variable_count);
/* Collect the exit status of the commands that have ended. */
void tasks_reap(struct tasks *self);
/* Move the task's input and output, and set its outcome if it has ended. Returns true if it has. */
bool task_serve(struct task *task);
/* Wait until a task needs service or `wakeup` is written, for at most `wait_ms`. */
void tasks_wait(struct tasks *self, uint64_t wait_ms);

/* Give a task its outcome, unless it has one, and kill its command. Does not wait for the command,
 * which may hang in the kernel. */
void task_end(struct task *task, enum task_outcome outcome, const char *reason);
/* End the task, and free its buffers. */
void task_release(struct task *task);

#endif
