/* disk_notes: keeps a node from starting without its disk. A *note* says on which mount point and
 * file system a folder was. The notes are in a folder `notes` on another disk; "": nowhere.
 *
 * A folder that is empty on the file system where it was has been deleted, and may get a new node.
 * So may one that was on a tmpfs which no longer exists. */
#ifndef COMMON_DAEMON_DISK_NOTES_H
#define COMMON_DAEMON_DISK_NOTES_H

#include <stdbool.h>

#include "common/base/buf.h"

#define DISK_NOTES_VARIABLE "RAILGUN_DISK_NOTES" /* `notes`, in the environment of a service */

/* Each one is also refused for the reasons before it. */
enum disk_start {
    DISK_START_AGAIN,    /* refused if the noted disk is not mounted, whatever the folder has */
    DISK_START_EMPTY,    /* or if a disk of /etc/fstab is not */
    DISK_START_FOUNDING, /* a new cluster: or if another disk is mounted */
};

static inline enum disk_start disk_start_of(bool is_empty, bool joins)
{
    return !is_empty ? DISK_START_AGAIN : joins ? DISK_START_EMPTY : DISK_START_FOUNDING;
}

/* May a node start in this folder? Returns 0, ERR_IO if no disk is mounted, or ERR_DIFFERS if
 * another is. Appends the reason to `why`. Writes nothing. */
int disk_notes_check(const char *notes, const char *folder, enum disk_start start, struct buf *why);
/* A folder on the system's disk, or on that of the notes, needs no note. */
bool disk_notes_is_needed(const char *notes, const char *folder);
/* Note where the folder is now, durably. Returns false if it needs a note and has none. */
bool disk_notes_write(const char *notes, const char *folder);

/* The same for a daemon: these log what is wrong. */
int disk_notes_admit(const char *notes, const char *folder, enum disk_start start);
void disk_notes_keep(const char *notes, const char *folder);
/* Both, for a daemon that has DISK_NOTES_VARIABLE. */
int disk_notes_guard(const char *data_dir);

#endif
