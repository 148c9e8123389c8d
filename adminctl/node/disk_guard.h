/* disk_guard: notices when the disk of a supervisor is gone, or cannot be read. A disk that hangs,
 * is full or is read-only is still there. On a machine with several disks, the guard of the first
 * node also passes its configuration and signals on to the others. */
#ifndef ADMINCTL_NODE_DISK_GUARD_H
#define ADMINCTL_NODE_DISK_GUARD_H

#include <sys/stat.h>

#include "adminctl/node/disks.h"

enum { DISK_GUARD_LOOK_MS = 500 };

struct disk_guard { /* zeroed, except for `dir`; a process has at most one */
    const char *dir;
    bool has_reader;
    bool has_mark;
    bool is_first;
    struct uuid id;
    struct stat mark;
    struct stat folder; /* at the first look; before that, st_mode is 0 */
    uint64_t share_at_ms;
    pid_t helpers[DISKS_MAX];
    bool is_behind[DISKS_MAX]; /* the last copy of the configuration has failed */
};

/* Is the disk still there? Call it at least every DISK_GUARD_LOOK_MS, before writing into the
 * folder, and before starting a daemon, which learns of the disk from the environment. */
bool disk_guard_look(struct disk_guard *self);
/* Update the configuration of the further nodes, if that is due. */
void disk_guard_tend(struct disk_guard *self);
/* Call it for each child process that has ended. */
void disk_guard_on_exit(struct disk_guard *self, pid_t pid, int status);
/* Pass SIGHUP or SIGTERM on to the supervisors of the machine's other disks; 0: only copy the
 * configuration to them. Does not wait. */
void disk_guard_pass_on(struct disk_guard *self, int signal_number);

#endif
