/* enter: joins the configured cluster at the first start of a node. */
#ifndef RAFTD_JOIN_ENTER_H
#define RAFTD_JOIN_ENTER_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/uuid.h"

struct enter_options {
    const char *data_dir;
    const char *token; /* "": none */
    const char *advertise;
    const char *machine;
    uint16_t cluster_port;
    struct uuid cluster; /* cluster.id; nil: it is not set */
};

/* Join the cluster, unless this node is in it already. A node with data of its own is refused.
 * Returns 0, or an error after logging the reason. */
int enter_cluster(const struct enter_options *options);

/* Note in this folder that the node is in a cluster; "": nowhere. Logs a failure. */
void enter_remind(const char *reminder_dir);
/* Append what shows that a node with an empty data directory was in a cluster: cluster.id; the run
 * directory, until a reboot; the reminder; and logd's data, if they are beside raftd's. */
void enter_find_signs(const struct enter_options *options, const char *run_dir,
                      const char *reminder_dir, struct buf *signs);
/* Call this before a node without seeds founds a cluster. Returns ERR_WRONG_CLUSTER, after logging
 * the reason, if there are such signs. */
int enter_check_new(const char *data_dir, const char *signs);

#endif
