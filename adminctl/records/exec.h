/* exec: runs a user's command for one message. */
#ifndef ADMINCTL_RECORDS_EXEC_H
#define ADMINCTL_RECORDS_EXEC_H

#include <stdbool.h>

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
/* While a command runs, call `notice` at first and after each signal. NULL: no longer. */
void exec_on_signal(void (*notice)(void *ud), void *ud);

#endif
