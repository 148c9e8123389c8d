/* join: makes a new node a member of a cluster, before its daemons start for the first time. */
#ifndef ADMINCTL_NODE_JOIN_H
#define ADMINCTL_NODE_JOIN_H

#include <stdint.h>

#include "adminctl/base/ctl.h"

struct join_options {
    const char *dir;
    const char *etc;      /* the folder of raftd.conf */
    const char *data_dir; /* of raftd; NULL: as the node in `dir` has it */
    const char *token;
    const char *port;    /* "": as configured */
    const char *machine; /* "": as configured */
};

/* Show the token to the cluster, and store the identity that the cluster gives to the node.
 * Changes nothing if the node is already a member. Returns 0, or an exit code after printing the
 * error. */
int join_cluster(const struct ctl *ctl, const struct join_options *options);
/* Is the node in `dir` in the cluster of this token? NULL: in any cluster. */
bool join_is_member(const char *dir, const char *token);

/* A machine keeps its name. `known` may be "", and `given` NULL. Returns 0 or an exit code. */
int join_check_machine(const char *known, const char *given);

bool join_port_is_free(uint16_t port);
/* Keep others from using the port until this process ends. Returns false if it is in use. */
bool join_hold_port(uint16_t port);

#endif
