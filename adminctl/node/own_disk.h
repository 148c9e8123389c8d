/* own_disk: `up` starts a node only on the disk where it belongs (common/daemon/disk_notes.h). */
#ifndef ADMINCTL_NODE_OWN_DISK_H
#define ADMINCTL_NODE_OWN_DISK_H

#include "common/daemon/disk_notes.h"

/* What a start in this folder would do. `token` is that of --join, or NULL. */
enum disk_start own_disk_start(const char *dir, const char *token);
/* These return 0, or an exit code after printing the refusal. `is_only`: it has no siblings. */
int own_disk_check(const char *dir, enum disk_start start, bool is_only);
int own_disk_check_services(void);
/* Call it before the daemons start. Prints a warning if it fails. */
void own_disk_note(const char *dir);

#endif
