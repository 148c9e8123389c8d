/* mounts: on which mount point a path lies, and on which it should lie. A mount point is returned
 * as the length of the path's beginning that names it: 6 for /mnt/a in /mnt/a/node. */
#ifndef COMMON_DAEMON_MOUNTS_H
#define COMMON_DAEMON_MOUNTS_H

#include <limits.h>
#include <stdbool.h>

#include "common/base/span.h"

/* Make a path free of links, as the other functions need it. Neither the path nor the target of a
 * link need exist. Waits for a disk that hangs. */
void mounts_resolve(char path[PATH_MAX]);
/* Is the path this folder, or below it? */
bool mounts_is_within(const char *path, struct span folder);

/* The present mount point; 0: unknown. A folder that is mounted onto itself does not count: systemd
 * does that for each folder that a service may write. Touches no disk. */
size_t mounts_present(const char *path);
/* A mount point that /etc/fstab has for the path, and at which nothing is mounted; or 0. */
size_t mounts_missing(const char *path);

#endif
