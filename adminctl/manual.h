/* manual: the parts of the help that are about all commands. */
#ifndef ADMINCTL_MANUAL_H
#define ADMINCTL_MANUAL_H

#include <stddef.h>

#include "adminctl/base/verbs.h"

/* Run the command that argv[0] names or means, and return its exit code. For an unknown command,
 * suggest a similar one. */
int manual_run(struct ctl *ctl, int argc, char **argv);

extern const char manual_exit_codes[];

#endif
