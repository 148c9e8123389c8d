/* disk_guard: see the header. Any disk may hang. So a thread reads from its own disk, and a helper
 * process touches each other one. The supervisor reaps the helpers. */
#include "adminctl/node/disk_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/run/log.h"
#include "common/store/fs.h"

#include "adminctl/node/bounded.h"
#include "adminctl/node/shared_conf.h"

enum { SHARE_MS = 2000, READ_MS = 5000, FAILED_READS_MAX = 3, BLOCK_BYTES = 4096 };

/* --- its own disk --- */

/* Judge errno after a failed call: may the disk still be there? A lack of memory or rights says
 * nothing about the disk. */
static bool may_be_there(void)
{
    return errno != ENOENT && errno != ENOTDIR && !node_is_disk_error(errno);
}

/* Is the node's folder still the one that the first look has found? */
static bool has_folder(struct disk_guard *self)
{
    struct stat now;
    if (stat(self->dir, &now) != 0) {
        return errno != ENOENT && errno != ENOTDIR; /* the reader thread judges other errors */
    }
    self->folder = self->folder.st_mode != 0 ? self->folder : now;
    return now.st_dev == self->folder.st_dev && now.st_ino == self->folder.st_ino;
}

/* Does the folder still have its mark, the file that names the disk? True if it never had one.
 * Remembers a new mark: a folder gets it with the machine's second disk, perhaps while its node
 * runs. */
static bool keeps_mark(struct disk_guard *self)
{
    struct stat now;
    struct disk_mark mark;
    if (stat(STR_FORMAT(NODE_PATH_MAX, "%s/" DISK_MARK_FILE, self->dir), &now) != 0) {
        return !self->has_mark || may_be_there();
    }
    if (self->has_mark) { /* a program such as rsync may have replaced the file by an equal one */
        return now.st_ino == self->mark.st_ino ||
               (disk_mark_read(self->dir, &mark) == 0 && uuid_equal(&mark.id, &self->id));
    }
    char path[NODE_PATH_MAX];
    if (disk_mark_read(self->dir, &mark) == 0 && realpath(self->dir, path) != NULL) {
        const char *value = STR_FORMAT(NODE_PATH_MAX, "%s:%s", UUID_TEXT(&mark.id), path);
        self->has_mark = setenv(DISK_VARIABLE, value, 1) == 0;
        self->is_first = mark.port == 0;
        self->mark = now;
        self->id = mark.id;
    }
    return true;
}

/* The reader thread's state. It is static, because a thread that hangs may outlive the guard. */
static struct {
    char dir[NODE_PATH_MAX];
    atomic_bool has_begun;
    atomic_bool has_failed;
} reader;

/* Does the disk answer a read? O_DIRECT bypasses the cache, which would hide a dead disk. Not all
 * file systems support it, so node_is_unreadable looks, too. */
static bool can_read(const char *dir)
{
    _Alignas(BLOCK_BYTES) char block[BLOCK_BYTES];
    LOCAL_FD(fd, open(STR_FORMAT(NODE_PATH_MAX, "%s/lock", dir), O_RDONLY | O_DIRECT | O_CLOEXEC));
    bool has_failed = (fd < 0 || read(fd, block, sizeof(block)) < 0) && node_is_disk_error(errno);
    return !has_failed && !node_is_unreadable(dir);
}

/* The reader thread: read from the disk until FAILED_READS_MAX reads in a row have failed. Takes no
 * lock and allocates no memory, because the supervisor forks. */
static void *read_until_failed(void *ud)
{
    atomic_store(&reader.has_begun, true);
    for (unsigned failed = 0; failed < FAILED_READS_MAX;) {
        (void) poll(NULL, 0, failed != 0 ? DISK_GUARD_LOOK_MS : READ_MS);
        failed = can_read(reader.dir) ? 0 : failed + 1;
    }
    atomic_store(&reader.has_failed, true);
    return ud;
}

bool disk_guard_look(struct disk_guard *self)
{
    if (!self->has_reader) {
        pthread_t thread;
        (void) snprintf(reader.dir, sizeof(reader.dir), "%s", self->dir);
        self->has_reader = pthread_create(&thread, NULL, read_until_failed, NULL) == 0 &&
                           pthread_detach(thread) == 0;
        while (self->has_reader && !atomic_load(&reader.has_begun)) {
            (void) poll(NULL, 0, 1); /* its start may take memory */
        }
    }
    return !atomic_load(&reader.has_failed) && has_folder(self) && keeps_mark(self);
}

/* --- the other disks --- */

/* In a helper process: copy the first disk's configuration to `disk`, and send its supervisor the
 * signal, unless that is 0. Returns false if the disk is there, but keeps its old configuration. */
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
