/* combinations: refuses options that would have no effect together, by the members `needs` and
 * `excludes` of a command's row. */
#ifndef ADMINCTL_BASE_COMBINATIONS_H
#define ADMINCTL_BASE_COMBINATIONS_H

#include "adminctl/base/command.h"

/* Returns 0, or CTL_USAGE after printing the error. */
int combinations_check(const struct command *row, const struct ctl *ctl,
                       const struct options_result *args);

#endif
