/* downgrade: finds the streams that would lose records under an earlier release. */
#ifndef ADMINCTL_DIAGNOSE_DOWNGRADE_H
#define ADMINCTL_DIAGNOSE_DOWNGRADE_H

#include "adminctl/base/ctl.h"

/* Print a warning for each of them. For a cluster whose level still admits version 0.3.0. */
void downgrade_warn(struct ctl *ctl);

#endif
