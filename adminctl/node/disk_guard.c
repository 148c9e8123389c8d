/* disk_guard: see the header. Must never touch another disk itself, because that may hang: a helper
 * process for each disk does. The supervisor reaps the helpers. */
#include "adminctl/node/disk_guard.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/run/log.h"

#include "adminctl/node/bounded.h"
#include "adminctl/node/shared_conf.h"

enum { SHARE_MS = 2000 };

static bool is_same_folder(const struct disk_guard *self)
{
    struct stat now;
    return stat(self->dir, &now) == 0 && now.st_ino == self->folder.st_ino;
}

bool disk_guard_look(struct disk_guard *self)
{
    struct stat now;
    struct disk_mark mark;
    if (stat(STR_FORMAT(NODE_PATH_MAX, "%s/" DISK_MARK_FILE, self->dir), &now) != 0) {
        return !self->has_mark || errno == ENOMEM;
    }
    if (self->has_mark) { /* a program such as rsync may have replaced the file by an equal one */
        return now.st_dev == self->mark.st_dev &&
               (now.st_ino == self->mark.st_ino ||
                (is_same_folder(self) && disk_mark_read(self->dir, &mark) == 0 &&
                 uuid_equal(&mark.id, &self->id)));
    }
    char path[NODE_PATH_MAX];
    if (disk_mark_read(self->dir, &mark) == 0 && realpath(self->dir, path) != NULL &&
        stat(path, &self->folder) == 0) {
        const char *value = STR_FORMAT(NODE_PATH_MAX, "%s:%s", UUID_TEXT(&mark.id), path);
        self->has_mark = setenv(DISK_VARIABLE, value, 1) == 0;
        self->is_first = mark.port == 0;
        self->mark = now;
        self->id = mark.id;
    }
    return true;
}

/* Returns false if the disk is there, but keeps its old configuration. */
static bool help(const struct disk *first, const struct disk *disk, int signal_number)
{
    LOCAL_BUF(problem);
    if (!disk_is_there(disk->path, &disk->id, &problem)) {
        return true;
    }
    bool is_current = signal_number == SIGTERM || shared_conf_copy(first, disk, &problem);
    pid_t owner = signal_number != 0 ? node_owner(disk->path) : 0;
    if (owner != 0) {
        (void) node_signal(disk->path, owner, signal_number); /* it may have just ended */
    }
    return is_current;
}

void disk_guard_pass_on(struct disk_guard *self, int signal_number)
{
    struct disks disks;
    if (!disk_guard_look(self) || !self->is_first || !disks_read_now(self->dir, &disks)) {
        return;
    }
    for (size_t i = 1; i < disks.count; i++) {
        pid_t *helper = &self->helpers[i];
        if (signal_number == 0 && *helper > 0) {
            continue; /* the last one has not ended */
        }
        self->is_behind[i] = self->is_behind[i] && signal_number == 0; /* a reload warns again */
        *helper = bounded_fork();
        if (*helper == 0) {
            _exit(help(&disks.items[0], &disks.items[i], signal_number) ? CTL_OK : CTL_FAILED);
        }
    }
}

void disk_guard_on_exit(struct disk_guard *self, pid_t pid, int status)
{
    struct disks disks;
    for (size_t i = 0; i < DISKS_MAX; i++) {
        if (self->helpers[i] != pid) {
            continue;
        }
        if (status != 0 && !self->is_behind[i] && disks_read_now(self->dir, &disks)) {
            log_warn("cannot copy the configuration to a disk",
                     "dir=%s action=\"its node keeps the old one\" remedy=\"free some space; "
                     "adminctl doctor\"",
                     disks.items[i].path);
        }
        self->is_behind[i] = status != 0;
        self->helpers[i] = 0;
    }
}

void disk_guard_tend(struct disk_guard *self)
{
    if (self->is_first && ctl_now_ms() >= self->share_at_ms) {
        self->share_at_ms = ctl_now_ms() + SHARE_MS;
        disk_guard_pass_on(self, 0);
    }
}
