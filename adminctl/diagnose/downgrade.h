/* downgrade: finds the streams that would lose records, and the settings that fail, under
 * an earlier release. */
#ifndef ADMINCTL_DIAGNOSE_DOWNGRADE_H
#define ADMINCTL_DIAGNOSE_DOWNGRADE_H

#include "adminctl/base/ctl.h"

/* Print a warning for each such stream. For a cluster whose level admits version 0.3.0. */
void downgrade_warn(struct ctl *ctl);
/* For one that admits 0.4.0, which cannot have queues yet. `etc` has the node's configuration. */
void downgrade_warn_of_settings(const char *etc);

#endif
