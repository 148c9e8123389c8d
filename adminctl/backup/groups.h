/* groups: reads a stream's groups for its backup: settings, positions and dead letters. */
#ifndef ADMINCTL_BACKUP_GROUPS_H
#define ADMINCTL_BACKUP_GROUPS_H

#include "adminctl/backup/manifest.h"

/* Add all groups of the stream backup->name. Each position is below the messages whose dead letters
 * or outputs are not stored yet. Fails if a group is hidden from the user. Returns 0, or an exit
 * code after printing the error. */
int groups_save(struct ctl *ctl, struct backup *backup);

#endif
