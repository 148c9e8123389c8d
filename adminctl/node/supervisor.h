/* supervisor: starts the daemons of a node, learns from each when it is ready (sd_notify protocol
 * on an abstract socket), restarts those that end, and stops all in order. SIGHUP: read
 * DIR/etc/scale.conf, start or stop frontds and routerds, and pass the signal on to the daemons.
 * DIR/state shows the progress.
 *
 * The first node of a machine passes these signals on to the others, except for a SIGTERM that was
 * sent with sigqueue. */
#ifndef ADMINCTL_NODE_SUPERVISOR_H
#define ADMINCTL_NODE_SUPERVISOR_H

#include <stdbool.h>
#include <stdint.h>

#include "adminctl/base/scale.h"

struct supervisor_options {
    const char *dir;  /* absolute */
    const char *port; /* NULL: use the configuration */
    struct scale scale;
    bool to_files;     /* daemons log to DIR/log/<daemon>.log; else to standard error */
    bool is_temporary; /* it needs all its daemons, and its logs end with it */
    int report_fd;     /* >= 0: gets one line ("ready", or why not), then is closed */
};

/* Run until SIGTERM or SIGINT, then stop the daemons (frontd first, raftd last). Returns an exit
 * code. */
int supervisor_run(const struct supervisor_options *options);

#endif
