/* tasks: see the header. Owns the running commands. Never waits for one command alone. */
#include "adminctl/messages/tasks.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/wait.h>

#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/show/words.h"

#include "adminctl/records/guard.h"
#include "adminctl/records/message.h"

struct tasks {
    struct list running;
    uint64_t limit_ms;
    int wakeup;
    struct pollfd *waits;
};

static int wakeup_of_signal;

static void on_child(int number)
{
    int error = errno;
    (void) number;
    (void) eventfd_write(wakeup_of_signal, 1); /* it fails only far above 0 */
    errno = error;
}

struct tasks *tasks_new(uint64_t most, uint64_t limit_ms, int wakeup)
{
    const struct sigaction action = {.sa_handler = on_child, .sa_flags = SA_RESTART};
    struct tasks *self = MEM_NEW(struct tasks);
    self->limit_ms = limit_ms;
    self->wakeup = wakeup_of_signal = wakeup;
    self->waits = MEM_NEW_ARRAY(1 + most * EXEC_PIPES, struct pollfd);
    list_init(&self->running);
    (void) sigaction(SIGCHLD, &action, NULL); /* cannot fail */
    if (!guard_start()) {
        ctl_note("warning: cannot start " GUARD_NAME ", so commands run on if adminctl is killed");
    }
    return self;
}

void tasks_destroy(struct tasks **self)
{
    if (*self != NULL) {
        (void) signal(SIGCHLD, SIG_DFL); /* cannot fail */
        guard_stop();
        mem_free((*self)->waits);
        MEM_FREE(*self);
    }
}

int task_start(struct tasks *self, struct task *task, const char *command,
               const struct exec_variable *variables, size_t variable_count)
{
    task->exec.output = task->exec.output_max != 0 ? &task->output : NULL;
    task->exec.is_guarded = true;
    task->exec.wants_error = true;
    task->is_started = true;
    list_init(&task->of_tasks);
    list_push_back(&self->running, &task->of_tasks);
    int error = exec_start(&task->exec, command, variables, variable_count);
    task->due_ms = self->limit_ms != 0 ? ctl_now_ms() + self->limit_ms : UINT64_MAX;
    return error;
}

void task_end(struct task *task, enum task_outcome outcome, const char *reason)
{
    if (task->outcome != TASK_RUNNING) {
        return;
    }
    if (task->exec.pid > 0) {
        guard_kill(task->exec.pid);
        task->exec.pid = 0;
    }
    if (task->is_started) {
        exec_close(&task->exec);
        list_remove(&task->of_tasks);
    }
    buf_append_text(&task->reason, reason);
    task->outcome = outcome;
}

void task_release(struct task *task)
{
    task_end(task, TASK_INTERRUPTED, "");
    buf_release(&task->output);
    buf_release(&task->reason);
}

/* End a task whose command has exited, by the command's exit status and output. */
static void judge(struct task *task)
{
    const struct exec *exec = &task->exec;
    int status = task->status;
    /* Ctrl-C ends the command, too */
    enum task_outcome failed = message_is_stopped() ? TASK_INTERRUPTED : TASK_FAILED;
    if (task->output.size > exec->output_max) {
        task_end(task, failed,
                 STR_FORMAT(64, "the command printed more than %zu MiB", exec->output_max >> 20));
    } else if (status == 0) {
        task_end(task, TASK_DONE, "");
    } else {
        task_end(task, failed,
                 WIFEXITED(status)
                     ? STR_FORMAT(64, "the command failed with exit code %d", WEXITSTATUS(status))
                     : STR_FORMAT(96, "the command failed with signal %d (%s)", WTERMSIG(status),
                                  strsignal(WTERMSIG(status))));
        buf_append_text(&task->reason, exec->line_size != 0 ? ": " : "");
        words_escape(&task->reason, span_make(exec->line, exec->line_size), "");
    }
}

void tasks_reap(struct tasks *self)
{
    int status = 0;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        LIST_EACH (struct task, task, &self->running, of_tasks) {
            if (task->exec.pid == pid) {
                guard_forget(pid);
                task->exec.pid = 0;
                task->status = status;
            }
        }
    }
}

bool task_serve(struct task *task)
{
    if (task->outcome != TASK_RUNNING || !task->is_started) {
        return task->outcome != TASK_RUNNING;
    }
    if (!exec_pump(&task->exec) && task->exec.pid == 0) {
        judge(task);
    } else if (ctl_now_ms() >= task->due_ms) {
        task->is_overdue = true;
        task_end(task, TASK_FAILED, "the handler took too long");
    }
    return task->outcome != TASK_RUNNING;
}

void tasks_wait(struct tasks *self, uint64_t wait_ms)
{
    nfds_t count = 1;
    eventfd_t wakeups = 0;
    self->waits[0] = (struct pollfd){.fd = self->wakeup, .events = POLLIN};
    LIST_EACH (struct task, task, &self->running, of_tasks) {
        count += exec_waits(&task->exec, self->waits + count);
    }
    /* whatever the results, the next turn looks at everything */
    (void) poll(self->waits, count, (int) wait_ms);
    (void) eventfd_read(self->wakeup, &wakeups);
}
