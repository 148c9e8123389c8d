/* doctor: see the header. The thresholds are those of docs/reference/disk-details.md. */
#include "adminctl/diagnose/doctor.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/run/address.h"
#include "common/show/output.h"
#include "common/store/fs.h"
#include "common/store/fs_line.h"

#include "adminctl/base/node_folder.h"

enum {
    FILES_MIN = 1024,
    PROCESSES_MIN = 64, /* the limit counts all processes of the user; a node has about 20 */
    PROCESSES_FREE_MIN = 32,
    INODES_MIN = 1000,
    SYNC_TRIES = 5,
    SYNC_SLOW_MS = 50,
    FOLDERS_OPEN_MAX = 16,
};
static const uint64_t disk_free_min = UINT64_C(256) << 20;

void doctor_add(struct doctor *self, const char *check, const char *remedy, const char *format, ...)
{
    char text[2 * NODE_PATH_MAX];
    va_list arguments;
    if (self->count == DOCTOR_FINDINGS_MAX) {
        return;
    }
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    struct doctor_finding *finding = &self->findings[self->count++];
    finding->check = check;
    finding->remedy = remedy;
    buf_append_text(&finding->problem, text);
}

void doctor_release(struct doctor *self)
{
    for (unsigned i = 0; i < self->count; i++) {
        buf_release(&self->findings[i].problem);
    }
    self->count = 0;
}

/* --- limits --- */

/* Read a limit from a file of the process's control group. UINT64_MAX: there is no limit. */
static uint64_t read_group_number(const char *group, const char *name)
{
    uint64_t number = UINT64_MAX;
    const char *path = STR_FORMAT(NODE_PATH_MAX, "/sys/fs/cgroup%s/%s", group, name);
    /* without a limit, the file contains "max" */
    return node_read_number(path, &number) == 0 ? number : UINT64_MAX;
}

/* In containers and services, a control group limits the number of processes. */
static void check_group_limit(struct doctor *self, pid_t pid)
{
    char path[64] = "/proc/self/cgroup";
    char line[NODE_PATH_MAX / 2];
    if (pid != 0) {
        (void) snprintf(path, sizeof(path), "/proc/%d/cgroup", (int) pid);
    }
    if (fs_line_find(path, "0::", line, sizeof(line)) != 0) {
        return;
    }
    uint64_t most = read_group_number(line + 3, "pids.max");
    uint64_t used = read_group_number(line + 3, "pids.current");
    if (most != UINT64_MAX && used != UINT64_MAX && most < used + PROCESSES_FREE_MIN) {
        doctor_add(self, "limit", "raise --pids-limit of the container, or TasksMax of the service",
                   "%" PRIu64 " of %" PRIu64 " allowed processes and threads are in use", used,
                   most);
    }
}

void doctor_check_limits(struct doctor *self, pid_t pid)
{
    struct rlimit limit;
    /* only the hard limit matters: daemons raise the limit of open files themselves */
    if (prlimit(pid, RLIMIT_NOFILE, NULL, &limit) == 0 && limit.rlim_max < FILES_MIN) {
        doctor_add(self, "limit", "ulimit -n 1024 or more; of a service: LimitNOFILE=",
                   "only %" PRIu64 " open files are allowed", (uint64_t) limit.rlim_max);
    }
    if (prlimit(pid, RLIMIT_NPROC, NULL, &limit) == 0 && limit.rlim_cur < PROCESSES_MIN) {
        doctor_add(self, "limit", "ulimit -u 1024 or more; of a service: LimitNPROC=",
                   "only %" PRIu64 " processes and threads are allowed", (uint64_t) limit.rlim_cur);
    }
    if (prlimit(pid, RLIMIT_FSIZE, NULL, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY) {
        doctor_add(self, "limit", "ulimit -f unlimited; of a service: LimitFSIZE=infinity",
                   "files may have at most %" PRIu64 " bytes: writes beyond it fail",
                   (uint64_t) limit.rlim_cur);
    }
    if (prlimit(pid, RLIMIT_CPU, NULL, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY) {
        doctor_add(self, "limit", "ulimit -t unlimited; of a service: LimitCPU=infinity",
                   "a daemon is stopped after %" PRIu64 " s of processor time",
                   (uint64_t) limit.rlim_cur);
    }
    check_group_limit(self, pid);
}

void doctor_check_clock(struct doctor *self)
{
    struct timex state = {0};
    if (adjtimex(&state) >= 0 && (state.status & STA_UNSYNC) != 0) {
        doctor_add(self, "clock", "run a time service, such as chrony; a wrong clock harms no data",
                   "the clock is not synchronised with others");
    }
}

/* --- folders --- */

/* Find the folder, or the nearest existing folder above it. */
static void find_existing(const char *folder, char ret_path[NODE_PATH_MAX])
{
    struct stat info;
    (void) snprintf(ret_path, NODE_PATH_MAX, "%s", folder);
    while (stat(ret_path, &info) < 0 && errno == ENOENT) {
        char *slash = strrchr(ret_path, '/');
        if (slash == NULL || slash == ret_path) {
            (void) snprintf(ret_path, NODE_PATH_MAX, slash == NULL ? "." : "/");
            return;
        }
        *slash = '\0';
    }
}

#define OWNER_UNKNOWN ((uid_t) -1)

/* A global variable, because nftw passes no context. */
static _Thread_local uid_t folder_owner;
static _Thread_local dev_t folder_device;
static _Thread_local char foreign_path[NODE_PATH_MAX];

/* Skips other file systems. FTW_MOUNT would skip all files on overlayfs, where they have another
 * device than their directories. */
static int find_foreign(const char *path, const struct stat *info, int type, struct FTW *place)
{
    (void) place;
    if ((type == FTW_D || type == FTW_DNR) && info->st_dev != folder_device) {
        return FTW_SKIP_SUBTREE;
    }
    /* A volume of Kubernetes belongs to root, and the pod writes to it through the group. */
    bool is_of_group = type == FTW_D && info->st_uid == 0 && (info->st_mode & S_IWGRP) != 0;
    if (type != FTW_NS && !is_of_group && folder_owner == OWNER_UNKNOWN) {
        folder_owner = info->st_uid;
    }
    if (type == FTW_NS || is_of_group || info->st_uid == folder_owner) {
        return FTW_CONTINUE;
    }
    (void) snprintf(foreign_path, sizeof(foreign_path), "%s", path);
    return FTW_STOP;
}

void doctor_check_permission(struct doctor *self, const char *folder)
{
    char path[NODE_PATH_MAX];
    struct stat info;
    find_existing(folder, path);
    /* doctor_check_disk reports a read-only file system */
    if (access(path, W_OK | X_OK) < 0 && errno != EROFS) {
        doctor_add(self, "permission",
                   "run this command as the user of the node, or correct owner and mode",
                   "this user cannot write in %s: %s", path, strerror(errno));
    } else if (strcmp(path, folder) == 0 && stat(path, &info) == 0) {
        folder_owner = OWNER_UNKNOWN;
        folder_device = info.st_dev;
        if (nftw(path, find_foreign, FOLDERS_OPEN_MAX, FTW_PHYS | FTW_ACTIONRETVAL) == FTW_STOP) {
            doctor_add(self, "permission", "give everything in the folder the same owner: chown -R",
                       "%s belongs to another user than the rest of %s", foreign_path, path);
        }
    }
}

struct file_system {
    uint32_t type; /* the type of the file system, from statfs */
    const char *problem;
    const char *remedy;
};

static void check_file_system(struct doctor *self, const char *path, int fd)
{
    static const char in_memory[] = "is in memory: data are lost when the machine restarts";
    static const char on_network[] = "is a network file system: syncs and locks may fail or hang";
    static const char use_disk[] = "keep the data on a local disk (data_dir)";
    static const struct file_system bad[] = {
        {0x01021994, in_memory, use_disk},  /* tmpfs */
        {0x858458f6, in_memory, use_disk},  /* ramfs */
        {0x00006969, on_network, use_disk}, /* NFS */
        {0xff534d42, on_network, use_disk}, /* CIFS */
        {0xfe534d42, on_network, use_disk}, /* SMB 2 */
        {0x00c36400, on_network, use_disk}, /* Ceph */
        {0x01021997, on_network, use_disk}, /* 9P */
        {0x794c7630, "is a layer of a container: data are lost when the container is removed",
         "mount a volume for the data"}, /* overlayfs */
    };
    struct statfs info;
    if (fstatfs(fd, &info) < 0) {
        return;
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        if ((uint32_t) info.f_type == bad[i].type) {
            doctor_add(self, "disk", bad[i].remedy, "%s %s", path, bad[i].problem);
        }
    }
}

/* Measure with a file that has no name, so that no file is left behind. */
static void check_sync(struct doctor *self, const char *path)
{
    static char block[4096] = "x";
    uint64_t times[SYNC_TRIES];
    LOCAL_FD(fd, open(path, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    if (fd < 0) {
        return; /* some file systems do not support files without a name */
    }
    for (unsigned i = 0; i < SYNC_TRIES; i++) {
        struct iovec part = {block, sizeof(block)};
        uint64_t begun_ms = timesource_monotonic_ms(timesource_system());
        int result = fs_pwritev_all(NULL, fd, &part, 1, i * sizeof(block));
        result = result == 0 ? fs_datasync(NULL, fd) : result;
        if (result < 0) {
            doctor_add(self, "disk", "free some space; look into the kernel's log (dmesg)",
                       "writing in %s fails: %s", path, err_text(result));
            return;
        }
        times[i] = timesource_monotonic_ms(timesource_system()) - begun_ms;
    }
    SORT_NUMBERS(times, SYNC_TRIES);
    if (times[SYNC_TRIES / 2] >= SYNC_SLOW_MS) {
        doctor_add(self, "disk", "use a faster disk, or find out what else writes to it",
                   "a sync in %s takes %" PRIu64 " ms, and publishing waits for it", path,
                   times[SYNC_TRIES / 2]);
    }
}

void doctor_check_disk(struct doctor *self, const char *folder)
{
    char path[NODE_PATH_MAX];
    struct statvfs info;
    find_existing(folder, path);
    LOCAL_FD(fd, open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd < 0 || fstatvfs(fd, &info) < 0) {
        doctor_add(self, "disk", "run this command as the user of the node, or as root",
                   "cannot read the folder %s: %s", path, strerror(errno));
    } else if ((info.f_flag & ST_RDONLY) != 0) {
        doctor_add(self, "disk", "mount it writable; after an error of the disk, repair it first",
                   "%s is read-only", path);
    } else {
        uint64_t bytes = (uint64_t) info.f_bavail * (uint64_t) info.f_frsize;
        if (bytes < disk_free_min) {
            doctor_add(self, "disk", "free some space, or let streams keep less (--max-bytes)",
                       "only %s are free in %s", BYTES_TEXT(bytes), path);
        }
        if (info.f_files > 0 && info.f_favail < INODES_MIN) {
            doctor_add(self, "disk", "delete files, or make a file system with more inodes",
                       "only %" PRIu64 " more files fit in %s", (uint64_t) info.f_favail, path);
        }
        /* daemons turn off copy-on-write for their own folders if the file system allows it */
        if (strcmp(path, folder) == 0 && fs_copies_on_write(fd)) {
            doctor_add(self, "disk",
                       "stop the node and use a new folder, or chattr +C; keep much space free",
                       "%s copies on write: space that was reserved may be missing", path);
        }
        check_file_system(self, path, fd);
        check_sync(self, path);
    }
}

void doctor_check_port(struct doctor *self, const char *address, uint16_t port)
{
    union address local;
    socklen_t size = 0;
    const int yes = 1;
    if (address_parse(address, port, &local, &size) < 0) {
        doctor_add(self, "port", "correct listen.address in frontd.conf", "'%s' is not an address",
                   address);
        return;
    }
    LOCAL_FD(fd, socket(local.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (fd < 0) {
        return;
    }
    /* as the daemons do */
    (void) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    if (bind(fd, &local.any, size) < 0) {
        char text[ADDRESS_TEXT_SIZE];
        address_format(&local, text, sizeof(text));
        doctor_add(self, "port",
                   errno == EADDRINUSE ? "stop the other program (ss -ltnp), or choose a port: "
                                         "adminctl up --port"
                                       : "choose another address or port",
                   "a node cannot listen on %s: %s", text, strerror(errno));
    }
}
