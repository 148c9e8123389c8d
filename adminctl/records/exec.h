/* exec: runs a user's command for one message. */
#ifndef ADMINCTL_RECORDS_EXEC_H
#define ADMINCTL_RECORDS_EXEC_H

#include <poll.h>
#include <stdbool.h>
#include <sys/types.h>

#include "client/railgun.h"
#include "common/base/buf.h"

struct exec_variable { /* a variable for the command's environment */
    const char *name;
    const char *value;
};

/* Run `command` in the shell, with `input` on its standard input. Its output goes to `output` (at
 * most output_max bytes), or to our standard output if `output` is NULL. Returns true if the
 * command exits with 0 and prints no more than allowed. */
bool exec_run(const char *command, struct rg_bytes input, const struct exec_variable *variables,
              size_t variable_count, struct buf *output, size_t output_max);

/* --- the same in steps that do not wait, for several commands at once --- */

enum { EXEC_PIPES = 3, EXEC_LINE_MAX = 200 };

struct exec {
    /* set by the caller, as for exec_run */
    struct rg_bytes input; /* what is not written yet */
    struct buf *output;
    size_t output_max;
    struct span message; /* the Record or EsMessage whose headers the command gets */
    bool is_guarded;     /* guard.h */
    bool wants_error;    /* keep `line`, if nobody can tell the difference */
    bool needs_error;    /* keep `line` in any case, so the command's errors never see a terminal */

    pid_t pid;             /* the caller reaps it */
    int pipes[EXEC_PIPES]; /* our ends of its standard input, output and error; -1: none */
    /* the beginning of the last line of its standard error that is not blank */
    char line[EXEC_LINE_MAX];
    size_t line_size;
    bool is_in_line;
};

/* Returns 0, or an errno. Call exec_close in any case. */
int exec_start(struct exec *self, const char *command, const struct exec_variable *variables,
               size_t variable_count);
/* What to poll before exec_pump: at most EXEC_PIPES. Returns how many. */
nfds_t exec_waits(const struct exec *self, struct pollfd *ret_waits);
/* Move the bytes that are ready. Returns whether input or output are still open. */
bool exec_pump(struct exec *self);
void exec_close(struct exec *self);

#endif
