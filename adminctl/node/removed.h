/* removed: finds out whether the node was removed from its cluster. */
#ifndef ADMINCTL_NODE_REMOVED_H
#define ADMINCTL_NODE_REMOVED_H

#include <stdbool.h>
#include <stdint.h>

struct ctl;
struct Railgun__ClusterOk;

#define REMOVED_REMEDY                                                                             \
    "to use this machine in the cluster again, join with a new folder: adminctl up --dir NEW "     \
    "--join TOKEN"

#define REMOVED_DISK_REMEDY                                                                        \
    "to give up its disk: adminctl up --forget-disk FOLDER (not for the first). To use it again, " \
    "stop the node, empty the folder, and run: adminctl up --replace-disk FOLDER"

/* The one of these remedies that fits the node in `dir`, which may be NULL. */
const char *removed_remedy(const char *dir);

/* Was the connected node removed from its cluster? If so, returns the number of a node that refuses
 * it for this reason. Otherwise returns 0. */
uint32_t removed_by(const struct Railgun__ClusterOk *status); /* accepts NULL */
/* The same for a node that has just started. It waits up to 3 s until another node accepts this
 * one, if `joins` or if a node refuses this one. */
uint32_t removed_wait(struct ctl *ctl, bool joins);

#endif
