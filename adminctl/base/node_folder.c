/* node_folder: finds the files of a node in one folder. Creates nothing. */
#include "adminctl/base/node_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/span.h"
#include "common/base/str.h"
#include "common/daemon/mounts.h"
#include "common/store/fs.h"
#include "common/store/fs_line.h"
#include "common/store/fs_list.h"

#include "adminctl/base/scale.h"

const char *const node_daemons[NODE_DAEMONS] = {"raftd",   "tierd",  "logd",
                                                "routerd", "frontd", "pushd"};

int node_path(const char *dir, const char *part, char ret_path[NODE_PATH_MAX])
{
    int length = snprintf(ret_path, NODE_PATH_MAX, "%s/%s", dir, part);
    return length > 0 && length < NODE_PATH_MAX ? 0 : ERR_TOO_LARGE;
}

int node_absolute(const char *dir, char ret_path[NODE_PATH_MAX])
{
    char here[NODE_PATH_MAX] = "";
    if (dir[0] != '/' && getcwd(here, sizeof(here)) == NULL) {
        return err_from_errno(errno);
    }
    while (strncmp(dir, "./", 2) == 0) {
        dir += 2;
    }
    int result = dir[0] != '/' ? node_path(here, dir, ret_path)
                               : str_copy(ret_path, NODE_PATH_MAX, span_of(dir));
    for (size_t size = strlen(ret_path); size > 1 && ret_path[size - 1] == '/'; size--) {
        ret_path[size - 1] = '\0';
    }
    return result;
}

int node_read_number(const char *path, uint64_t *ret_number)
{
    char line[32];
    int result = fs_line_find(path, "", line, sizeof(line));
    return result < 0 ? result : str_to_u64(span_of(line), ret_number);
}

/* Read the line in RUN/frontd-N.<kind>. It is the same for all instances, so use the first file
 * that exists. */
static int read_run_file(const char *dir, const char *kind, char *ret_line, size_t capacity)
{
    char path[NODE_PATH_MAX];
    for (unsigned i = 0; i < SCALE_MAX; i++) {
        const char *part = STR_FORMAT(48, "run/frontd-%u.%s", i, kind);
        if (node_path(dir, part, path) == 0 && fs_line_find(path, "", ret_line, capacity) == 0 &&
            ret_line[0] != '\0') {
            return 0;
        }
    }
    return ERR_NOT_FOUND;
}

int node_port(const char *dir, uint16_t *ret_port)
{
    char text[32];
    uint64_t port = 0;
    int result = read_run_file(dir, "port", text, sizeof(text));
    if (result < 0 || str_to_u64(span_of(text), &port) < 0 || port == 0 || port > 65535) {
        return ERR_NOT_FOUND;
    }
    *ret_port = (uint16_t) port;
    return 0;
}

int node_address(const char *dir, char *ret_address, size_t capacity)
{
    uint16_t port = 0;
    int result = node_port(dir, &port);
    return result < 0 ? result : read_run_file(dir, "address", ret_address, capacity);
}

bool node_is_hidden(const char *dir)
{
    char path[NODE_PATH_MAX];
    return node_path(dir, "lock", path) == 0 && access(path, R_OK) < 0 && errno == EACCES;
}

bool node_is_disk_error(int number)
{
    return number == EIO || number == ENXIO || number == ENODEV || number == ESTALE ||
           number == ENOTCONN || number == EUCLEAN;
}

bool node_is_unreadable(const char *dir)
{
    char byte = 0;
    LOCAL_FD(fd, open(STR_FORMAT(NODE_PATH_MAX, "%s/lock", dir), O_RDONLY | O_CLOEXEC));
    return (fd < 0 || read(fd, &byte, 1) < 0) && node_is_disk_error(errno);
}

static bool link_is(int dir_fd, const char *name, const char *target)
{
    char text[PATH_MAX];
    ssize_t size = readlinkat(dir_fd, name, text, sizeof(text));
    return size > 0 && span_is(span_make(text, (size_t) size), target);
}

/* The link of a descriptor has the mode in which its file was opened. */
static bool may_write(const char *process, const char *path)
{
    struct stat link;
    bool may = false;
    struct fs_list files = fs_list_open(AT_FDCWD, STR_FORMAT(64, "/proc/%s/fd", process));
    while (!may && fs_list_next(&files)) {
        may = link_is(files.fd, files.name, path) &&
              fstatat(files.fd, files.name, &link, AT_SYMLINK_NOFOLLOW) == 0 &&
              (link.st_mode & S_IWUSR) != 0;
    }
    (void) fs_list_close(&files); /* it may have ended */
    return may;
}

/* Find the process that has the lock file open for writing, without reading its disk. In another
 * container, the same path is another file. */
static pid_t find_owner(char path[PATH_MAX])
{
    char mounts[64] = "";
    pid_t owner = 0;
    mounts_resolve(path);
    (void) !readlink("/proc/self/ns/mnt", mounts, sizeof(mounts) - 1); /* else none is found */
    struct fs_list all = fs_list_open(AT_FDCWD, "/proc");
    for (uint64_t pid = 0; owner == 0 && fs_list_next(&all);) {
        if (str_to_u64(span_of(all.name), &pid) == 0 &&
            link_is(all.fd, STR_FORMAT(64, "%s/ns/mnt", all.name), mounts) &&
            may_write(all.name, path)) {
            owner = (pid_t) pid;
        }
    }
    (void) fs_list_close(&all); /* there may be no /proc */
    return owner;
}

pid_t node_owner(const char *dir)
{
    char path[NODE_PATH_MAX];
    uint64_t pid = 0;
    if (node_path(dir, "lock", path) < 0) {
        return 0;
    }
    if (node_is_unreadable(dir)) {
        return find_owner(path);
    }
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC));
    if (fd < 0) {
        return 0;
    }
    if (flock(fd, LOCK_SH | LOCK_NB) == 0) { /* the lock is free, so the pid in the file is old */
        return 0;
    }
    return node_read_number(path, &pid) == 0 ? (pid_t) pid : 0;
}

/* Does this process have the lock file open? True if that is unknown. */
static bool holds_lock(const char *dir, pid_t pid)
{
    char path[NODE_PATH_MAX];
    struct stat lock;
    struct stat one;
    bool holds = false;
    if (node_path(dir, "lock", path) < 0 || stat(path, &lock) < 0) {
        return true;
    }
    (void) snprintf(path, sizeof(path), "/proc/%d/fd", (int) pid);
    struct fs_list files = fs_list_open(AT_FDCWD, path);
    while (!holds && fs_list_next(&files)) {
        holds = fstatat(files.fd, files.name, &one, 0) == 0 && one.st_dev == lock.st_dev &&
                one.st_ino == lock.st_ino;
    }
    return fs_list_close(&files) == 0 ? holds : kill(pid, 0) == 0 || errno != ESRCH;
}

int node_signal(const char *dir, pid_t owner, int number)
{
    if (!holds_lock(dir, owner)) {
        return ERR_NOT_FOUND;
    }
    return kill(owner, number) < 0 ? err_from_errno(errno) : 0;
}

int login_folder(char ret_path[NODE_PATH_MAX])
{
    const char *config = getenv("XDG_CONFIG_HOME");
    const char *home = getenv("HOME");
    if (config != NULL && config[0] == '/') {
        return node_path(config, "railgun", ret_path);
    }
    return home != NULL && home[0] == '/' ? node_path(home, ".config/railgun", ret_path)
                                          : ERR_NOT_FOUND;
}

int login_path(char ret_path[NODE_PATH_MAX])
{
    char dir[NODE_PATH_MAX];
    int result = login_folder(dir);
    result = result < 0 ? result : node_path(dir, LOGIN_FILE, ret_path);
    return result < 0 || access(ret_path, F_OK) < 0 ? ERR_NOT_FOUND : 0;
}
