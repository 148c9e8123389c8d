/* manual: the parts of the help that are about all commands. */
#ifndef ADMINCTL_MANUAL_H
#define ADMINCTL_MANUAL_H

#include <stddef.h>

#include "adminctl/base/verbs.h"

/* Report an unknown command and suggest a similar one. Returns CTL_USAGE. */
int manual_refuse(const char *typed);

extern const char manual_exit_codes[];

#endif
