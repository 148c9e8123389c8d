/* scratch: a new folder that is deleted however this process ends, also by SIGKILL.
 *
 * A process in a session of its own, the cleaner, makes the folder. It deletes it when nobody has
 * `users_fd` open any more. All later children inherit that descriptor, also across exec. */
#ifndef ADMINCTL_NODE_SCRATCH_H
#define ADMINCTL_NODE_SCRATCH_H

#include "adminctl/base/node_folder.h"

struct scratch {
    char path[NODE_PATH_MAX];
    int dir_fd; /* tells this folder from another that has taken its name */
    int users_fd;
    pid_t cleaner;
};

/* Make the folder in `parent`, which is absolute. Returns 0 or an errno. */
int scratch_open(struct scratch *self, const char *parent);
/* Delete it now. Returns false if a part of it stays. */
bool scratch_close(struct scratch *self);

#endif
