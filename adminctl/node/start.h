/* start: starts the node in one folder, or changes the number of its daemons while it runs. Its
 * functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_NODE_START_H
#define ADMINCTL_NODE_START_H

#include "adminctl/base/ctl.h"
#include "adminctl/base/scale.h"

/* NULL or 0: not given. Then most are as they were last time. */
struct up_options {
    bool detach;
    unsigned frontd;
    unsigned routerd;
    const char *port;
    const char *join; /* a token */
    const char *cluster_port;
    const char *listen;
    const char *zone;
    const char *machine;
    const char *peer;
    const char *nats_domain;
    uint64_t timeout_ms; /* how long --detach waits */
    bool gateway[SCALE_PROTOCOLS];
    const char *gateway_port[SCALE_PROTOCOLS]; /* or "off" */
    bool is_further;                           /* the ports above are those of the first node */
    bool has_joined;                           /* a moment ago, without `join` */
    bool is_temporary;
    int report_fd; /* of a temporary node: see supervisor.h */
};

static inline bool start_scales(const struct up_options *up)
{
    return up->frontd != 0 || up->routerd != 0;
}

/* Is this option a port other than 0? It may be NULL. */
bool start_names_port(const char *option);
/* Is there an option that a running node cannot take, apart from `machine`? */
bool start_is_needed(const struct up_options *up);
/* Does such an option differ from what the node remembers? */
bool start_differs(const char *dir, const struct up_options *up);

/* All of `up` for a node without other disks. */
int start_single(struct ctl *ctl, const char *dir, const struct up_options *up);

/* Its parts. */
int start_lock(const char *dir, int *ret_lock_fd);
int start_locked(struct ctl *ctl, const char *dir, const struct up_options *up, int lock_fd);
int start_scale_running(struct ctl *ctl, const char *dir, const struct up_options *up);
int start_refuse_running(const char *dir, pid_t owner);
/* A folder cannot be made or written. `option` would choose another. */
int start_refuse_folder(const char *dir, int error, const char *option);
/* Add the addresses and daemons of a running node to an open object. */
void start_put(const char *dir, const struct scale *scale, struct output *out);

#endif
