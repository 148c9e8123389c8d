/* monitor: the HTTP pages that every daemon has: metrics and health. */
#ifndef COMMON_DAEMON_MONITOR_H
#define COMMON_DAEMON_MONITOR_H

#include "common/daemon/daemon.h"
#include "common/daemon/status.h"
#include "common/http/http.h"

struct monitor;
struct monitor_options {
    const struct daemon_conf *conf;
    const char *name; /* "logd-0" */
    struct loop *loop;
    /* Read the current state. The result is valid until the loop's next turn. */
    void (*read_status)(void *ud, struct daemon_status *ret_status);
    void (*put_metrics)(void *ud, struct buf *out); /* appends further ones */
    void *ud;
};

/* Returns NULL if HTTP is off, or if it cannot be started, which is logged. The daemon works
 * without it. */
struct monitor *monitor_open(const struct monitor_options *options);
void monitor_close(struct monitor **self);             /* accepts NULL */
struct http *monitor_http(const struct monitor *self); /* returns NULL if `self` is NULL */

/* Take a Readiness (report.proto) from raftd. While the node is removed or apart from its cluster,
 * or until it has caught up for the first time, /readyz answers 503 although the daemon is ready. Accepts NULL. */
void monitor_set_readiness(struct monitor *self, struct span readiness);
/* The state that /readyz shows for such a reason; NULL: there is none. Accepts NULL. */
const char *monitor_obstacle(const struct monitor *self);

#endif
