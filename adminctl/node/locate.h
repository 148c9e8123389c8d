/* locate: where the node of this machine has its folders, and which of its daemons run. Works
 * without a running node. */
#ifndef ADMINCTL_NODE_LOCATE_H
#define ADMINCTL_NODE_LOCATE_H

#include <stdbool.h>
#include <sys/types.h>
#include <time.h>

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/node/disks.h"

struct place {
    /* folder of the node that `adminctl up` runs; "": the services of the package */
    char dir[NODE_PATH_MAX];
    char etc[NODE_PATH_MAX];
    char run[NODE_PATH_MAX];
    char data[2][NODE_PATH_MAX];    /* data folders of logd and raftd */
    bool is_running[NODE_DAEMONS];  /* whether each daemon runs, in the order of node_daemons */
    time_t started_s[NODE_DAEMONS]; /* 0: unknown */
    unsigned running;
    pid_t pid; /* pid of one of the node's daemons; 0: none runs, or it is unknown */
};

/* Find the folders and daemons of this machine's node. Looks in the folder --dir. Without --dir,
 * looks in the folder "run", where `up` creates a node by default; if there is none, uses the
 * services of the package, if they have ever run, or the node that `up` has made in their folder,
 * as in a container. Zeroes `ret_place` first. Returns 0, ERR_TOO_LARGE or ERR_IO. */
int place_find(const struct ctl *ctl, struct place *ret_place);

/* Find the disks of that node's machine, and look at them. If the disk of --dir has failed, another
 * node that runs takes its place: ctl->dir then points into *ret_disks. */
void place_find_disks(struct ctl *ctl, bool tries_writing, struct disks *ret_disks);
void place_of_disk(const struct disks *disks, const struct disk *disk, struct place *ret_place);

/* Append which daemon `adminctl up` cannot start, and why. Returns false if there is none. */
bool place_put_failing(const struct place *self, struct buf *out);

/* Append " (pid 12)" for a daemon such as "logd-0", or " (pid 12, 13)" for all of a kind such as
 * "frontd". Appends nothing if none runs. */
void place_put_pids(const struct place *self, const char *name, struct buf *out);

#endif
