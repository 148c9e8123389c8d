/* isolation: keeps the daemons of a node, which run as one user, out of each other's memory and
 * files. The units and the chart turn it on, with RAILGUN_ISOLATED=true. See SECURITY.md. */
#ifndef COMMON_DAEMON_ISOLATION_H
#define COMMON_DAEMON_ISOLATION_H

#include <stdbool.h>

#include "common/base/span.h"

bool isolation_is_on(void);

/* If it is on, only root can trace this process, or reach its memory and files through /proc. */
void isolation_hide_memory(void);

struct isolation_needs {
    const char *run_dir; /* these two may be written, and are created if they are missing */
    const char *data_dir;
    const char *config_path; /* may be NULL */
    struct span files;       /* paths to read, each with a NUL; empty ones are ignored */
};

/* From now on, this thread and its later ones can open only what they need, and what belongs to the
 * system. Logs a warning if the kernel cannot do that. */
void isolation_confine(const struct isolation_needs *needs);

#endif
