/* disk_guard: see the header. Must never touch another disk itself, because that may hang: a helper
 * process for each disk does. The supervisor reaps the helpers. */
#include "adminctl/node/disk_guard.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/str.h"

#include "adminctl/node/bounded.h"
#include "adminctl/node/shared_conf.h"

enum { SHARE_MS = 2000 };

bool disk_guard_look(struct disk_guard *self)
{
    struct stat now;
    struct disk_mark mark;
    if (stat(STR_FORMAT(NODE_PATH_MAX, "%s/" DISK_MARK_FILE, self->dir), &now) != 0) {
        return !self->has_mark || errno == ENOMEM;
    }
    if (self->has_mark) {
        return now.st_dev == self->mark.st_dev && now.st_ino == self->mark.st_ino;
    }
    char path[NODE_PATH_MAX];
    if (disk_mark_read(self->dir, &mark) == 0 && realpath(self->dir, path) != NULL) {
        const char *value = STR_FORMAT(NODE_PATH_MAX, "%s:%s", UUID_TEXT(&mark.id), path);
        self->has_mark = setenv(DISK_VARIABLE, value, 1) == 0;
        self->is_first = mark.port == 0;
        self->mark = now;
    }
    return true;
}

static void help(const struct disk *first, const struct disk *disk, int signal_number)
{
    LOCAL_BUF(problem); /* `up` and `doctor` report a disk that cannot be written */
    if (!disk_is_there(disk->path, &disk->id, &problem)) {
        return;
    }
    if (signal_number != SIGTERM) {
        (void) shared_conf_copy(first, disk, &problem);
    }
    pid_t owner = signal_number != 0 ? node_owner(disk->path) : 0;
    if (owner != 0) {
        (void) node_signal(disk->path, owner, signal_number); /* it may have just ended */
    }
}

void disk_guard_pass_on(struct disk_guard *self, int signal_number)
{
    struct disks disks;
    if (!disk_guard_look(self) || !self->is_first || !disks_read_now(self->dir, &disks)) {
        return;
    }
    for (size_t i = 1; i < disks.count; i++) {
        pid_t *helper = &self->helpers[i];
        if (signal_number == 0 && *helper > 0 &&
            waitid(P_PID, (id_t) *helper, &(siginfo_t){0}, WEXITED | WNOHANG | WNOWAIT) == 0) {
            continue; /* the last one has not ended */
        }
        *helper = bounded_fork();
        if (*helper == 0) {
            help(&disks.items[0], &disks.items[i], signal_number);
            _exit(0);
        }
    }
}

void disk_guard_tend(struct disk_guard *self)
{
    if (self->is_first && ctl_now_ms() >= self->share_at_ms) {
        self->share_at_ms = ctl_now_ms() + SHARE_MS;
        disk_guard_pass_on(self, 0);
    }
}
