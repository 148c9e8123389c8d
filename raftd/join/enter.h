/* enter: joins the configured cluster at the first start of a node. */
#ifndef RAFTD_JOIN_ENTER_H
#define RAFTD_JOIN_ENTER_H

#include <stdint.h>

struct enter_options {
    const char *data_dir;
    const char *token; /* "": none */
    const char *advertise;
    const char *machine;
    uint16_t cluster_port;
};

/* Join the cluster, unless this node is in it already. A node with data of its own is refused.
 * Returns 0, or an error after logging the reason. */
int enter_cluster(const struct enter_options *options);

/* Note in this folder that the node is in a cluster; "": nowhere. Logs a failure. */
void enter_remind(const char *reminder_dir);
/* Call this before a node with an empty data directory founds a cluster. Returns ERR_WRONG_CLUSTER,
 * after logging the reason, if the node was in one. The run directory shows that until a reboot; so
 * do the reminder, and logd's data if they are beside raftd's. */
int enter_check_new(const char *data_dir, const char *run_dir, const char *reminder_dir);

#endif
