/* bdb_room: one preallocated file. Failures are not reported: without the file, everything works
 * until the disk is full. */
#include "common/store/bdb_room.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"

enum {
    PLENTY = 2, /* create the file only if this many times its size is free */
    URGENT_BYTES = 256 << 10,
};

static bool room_exists(int dir_fd)
{
    struct stat info;
    return fstatat(dir_fd, BDB_ROOM_FILE, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
           info.st_size >= BDB_ROOM_BYTES;
}

void bdb_room_take(const char *dir)
{
    uint64_t free_bytes = 0;
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return;
    }
    if (!room_exists(dir_fd) && fs_free_bytes(dir_fd, &free_bytes) == 0 &&
        free_bytes / PLENTY >= BDB_ROOM_BYTES) {
        int fd = fs_open_file(NULL, dir_fd, BDB_ROOM_FILE, O_WRONLY | O_CREAT);
        if (fd >= 0) {
            bool taken = fs_allocate(NULL, fd, 0, BDB_ROOM_BYTES) == 0;
            (void) close(fd);
            if (!taken) {
                (void) fs_unlink(NULL, dir_fd, BDB_ROOM_FILE);
            }
        }
    }
}

bool bdb_room_give(const char *dir)
{
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return false;
    }
    return room_exists(dir_fd) && fs_unlink(NULL, dir_fd, BDB_ROOM_FILE) == 0;
}

static bool has_less(const char *dir, uint64_t bytes)
{
    uint64_t free_bytes = 0;
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return false;
    }
    return fs_free_bytes(dir_fd, &free_bytes) == 0 && free_bytes < bytes;
}

bool bdb_room_is_short(const char *dir)
{
    return has_less(dir, BDB_ROOM_BYTES);
}

bool bdb_room_allows_writing(const char *dir, bool is_urgent)
{
    bool is_short = bdb_room_is_short(dir);
    if (is_short && is_urgent) {
        (void) bdb_room_give(dir); /* it may have been given before */
        return !has_less(dir, URGENT_BYTES);
    }
    return !is_short;
}

ssize_t bdb_room_pwrite(int fd, const void *data, size_t size, off_t offset)
{
    ssize_t written = pwrite(fd, data, size, offset);
    if (written == (ssize_t) size || (written < 0 && errno != ENOSPC)) {
        return written;
    }
    /* The library has one such function for the process, and passes it nothing but the file. */
    char path[PATH_MAX] = "";
    if (readlink(STR_FORMAT(32, "/proc/self/fd/%d", fd), path, sizeof(path) - 1) > 0) {
        (void) bdb_room_give(dirname(path));
    }
    return pwrite(fd, data, size, offset);
}
