/* temporary_node: one node of `up --temporary`. Its processes are one process group, and are killed
 * when the caller ends. It has the same ports after each start. Functions that return an int return
 * 0, or an exit code after printing the error. */
#ifndef ADMINCTL_NODE_TEMPORARY_NODE_H
#define ADMINCTL_NODE_TEMPORARY_NODE_H

#include "adminctl/base/node_folder.h"
#include "adminctl/base/options.h"
#include "adminctl/node/start.h"

struct temporary_node {
    char dir[NODE_PATH_MAX];
    struct up_options up; /* may point to the following ports */
    char port[SCALE_PORT_SIZE];
    char cluster_port[SCALE_PORT_SIZE];
    char gateway_port[SCALE_PROTOCOLS][SCALE_PORT_SIZE];
    pid_t pid;     /* of its supervisor; 0: it does not run */
    int report_fd; /* readable when its start is over; -1: it is not starting */
};

/* Replace the RAILGUN_ variables of this process by the settings of a small node on loopback, and
 * by `given`, each DAEMON.KEY=VALUE. The node will be below the folder `parent`. */
int temporary_node_configure(const char *parent, const struct option_texts *given);

/* Choose the ports that `up` leaves open. */
int temporary_node_init(struct temporary_node *self, const char *dir, const struct up_options *up);
/* Begin to start it. `token` may be NULL. The caller must have only one thread. */
int temporary_node_start(struct temporary_node *self, const char *token);
/* Call it when report_fd is readable. */
int temporary_node_hear(struct temporary_node *self);
/* Has its supervisor ended? Then call temporary_node_kill. */
bool temporary_node_has_ended(const struct temporary_node *self);
/* Kill all its processes at once, and wait for them. Returns the supervisor's exit code. */
int temporary_node_kill(struct temporary_node *self);

/* Does it serve clients, and know that `running` of `count` nodes do? */
bool temporary_node_serves(const struct temporary_node *self, size_t running, size_t count);
/* Append a token with which others can join. Returns false if it cannot make one yet. */
bool temporary_node_invite(const struct temporary_node *self, uint32_t uses, struct buf *token);

/* Append members of a JSON object: the addresses of these nodes, and the first one's folder. */
void temporary_node_put(const struct temporary_node *nodes, size_t count, struct buf *out);

#endif
