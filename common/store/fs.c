/* fs: the file system for durable data. Owns nothing: descriptors belong to the callers. Must never
 * hide a failed call and never repeat a failed sync. */
#include "common/store/fs.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/invariant.h"

enum { FS_NAME_MAX = 255, FS_FILE_MODE = 0600, FS_DIR_MODE = 0700, FS_READ_STEP = 64 << 10 };

enum { FS_WRITE_STEP = 1 << 20 };

/* Numbers of file systems, from statfs. */
#define FS_BTRFS    0x9123683e
#define FS_BCACHEFS 0xca451a4e
#define FS_ZFS      0x2fc12fc1

/* --- one function for each system call; tests can replace the call --- */

int fs_open_file(const struct fs_ops *ops, int dir_fd, const char *name, int flags)
{
    flags |= O_CLOEXEC | O_NOFOLLOW;
    for (;;) {
        int fd = ops != NULL && ops->open != NULL
                     ? ops->open(ops->ud, dir_fd, name, flags, FS_FILE_MODE)
                     : openat(dir_fd, name, flags, FS_FILE_MODE);
        if (fd >= 0) {
            return fd;
        }
        if (errno != EINTR) {
            return err_from_errno(errno);
        }
    }
}

static ssize_t call_pread(const struct fs_ops *ops, int fd, void *data, size_t size,
                          uint64_t position)
{
    return ops != NULL && ops->pread != NULL ? ops->pread(ops->ud, fd, data, size, position)
                                             : pread(fd, data, size, (off_t) position);
}

static ssize_t call_pwritev(const struct fs_ops *ops, int fd, const struct iovec *parts, int count,
                            uint64_t position)
{
    return ops != NULL && ops->pwritev != NULL ? ops->pwritev(ops->ud, fd, parts, count, position)
                                               : pwritev(fd, parts, count, (off_t) position);
}

int fs_datasync(const struct fs_ops *ops, int fd)
{
    int result =
        ops != NULL && ops->fdatasync != NULL ? ops->fdatasync(ops->ud, fd) : fdatasync(fd);
    /* Do not retry even after EINTR: after a failed sync, the system may have marked pages as
     * written that are not. */
    return result == 0 ? 0 : err_from_errno(errno);
}

static int fs_sync(const struct fs_ops *ops, int fd)
{
    int result = ops != NULL && ops->fsync != NULL ? ops->fsync(ops->ud, fd) : fsync(fd);
    return result == 0 ? 0 : err_from_errno(errno);
}

int fs_allocate(const struct fs_ops *ops, int fd, uint64_t position, uint64_t size)
{
    for (;;) {
        int result = ops != NULL && ops->fallocate != NULL
                         ? ops->fallocate(ops->ud, fd, position, size)
                         : fallocate(fd, 0, (off_t) position, (off_t) size);
        if (result == 0) {
            return 0;
        }
        if (errno == EOPNOTSUPP || errno == ENOSYS) {
            return ERR_UNSUPPORTED;
        }
        if (errno != EINTR) {
            return err_from_errno(errno);
        }
    }
}

int fs_rename(const struct fs_ops *ops, int dir_fd, const char *from, const char *to)
{
    int result = ops != NULL && ops->renameat != NULL ? ops->renameat(ops->ud, dir_fd, from, to)
                                                      : renameat(dir_fd, from, dir_fd, to);
    return result == 0 ? 0 : err_from_errno(errno);
}

int fs_unlink(const struct fs_ops *ops, int dir_fd, const char *name)
{
    int result = ops != NULL && ops->unlinkat != NULL ? ops->unlinkat(ops->ud, dir_fd, name)
                                                      : unlinkat(dir_fd, name, 0);
    return result == 0 || errno == ENOENT ? 0 : err_from_errno(errno);
}

void fs_free_in_steps(int fd)
{
    enum { STEP_BYTES = 4 << 20 };
    struct stat info;
    off_t size = fstat(fd, &info) == 0 && info.st_nlink == 0 ? info.st_size : 0;
    while (size > STEP_BYTES && ftruncate(fd, size - STEP_BYTES) == 0) {
        size -= STEP_BYTES;
    }
}

bool fs_has_file(int dir_fd, const char *name)
{
    /* Not faccessat: with AT_SYMLINK_NOFOLLOW it fails in containers of older Docker versions,
     * which forbid the system call faccessat2. */
    struct stat info;
    return fstatat(dir_fd, name, &info, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

int fs_sync_dir(const struct fs_ops *ops, int dir_fd)
{
    int error = fs_sync(ops, dir_fd);
    /* Some network file systems cannot sync folders, and say so like this. Nothing has failed. */
    return error != 0 && errno == EINVAL ? 0 : error;
}

/* --- directories --- */

int fs_open_dir(const char *path)
{
    for (;;) {
        int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0) {
            return fd;
        }
        if (errno != EINTR) {
            return err_from_errno(errno);
        }
    }
}

void fs_close(int fd)
{
    if (fd >= 0) {
        (void) close(fd); /* see the header */
    }
}

void fs_close_local(const int *fd)
{
    int before = errno;
    fs_close(*fd);
    errno = before;
}

/* Sync the parent: that is where a new directory is recorded. */
static int sync_parent_of(const char *path)
{
    char parent[PATH_MAX];
    const char *slash = strrchr(path, '/');
    if (slash == NULL) {
        (void) snprintf(parent, sizeof(parent), ".");
    } else {
        size_t size = slash == path ? 1 : (size_t) (slash - path);
        memcpy(parent, path, size);
        parent[size] = '\0';
    }
    LOCAL_FD(fd, open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd < 0) {
        return err_from_errno(errno);
    }
    return fs_sync_dir(NULL, fd);
}

static char never_made[PATH_MAX]; /* ends with a slash */

void fs_never_make(const char *path)
{
    (void) snprintf(never_made, sizeof(never_made), "%s/", path);
}

static int make_one_dir(const char *path)
{
    size_t size = strlen(path);
    if (strncmp(never_made, path, size) == 0 && never_made[size] == '/') {
        return access(path, F_OK) == 0 ? 0 : err_from_errno(errno);
    }
    if (mkdir(path, FS_DIR_MODE) == 0) {
        return sync_parent_of(path);
    }
    return errno == EEXIST ? 0 : err_from_errno(errno);
}

int fs_make_dirs(const char *path)
{
    char prefix[PATH_MAX];
    size_t size = strlen(path);
    if (size == 0 || size >= sizeof(prefix)) {
        return ERR_TOO_LARGE;
    }
    for (size_t i = 0; i < size; i++) {
        prefix[i] = path[i];
        bool is_end_of_part = (path[i + 1] == '/' || path[i + 1] == '\0') && path[i] != '/';
        if (is_end_of_part) {
            prefix[i + 1] = '\0';
            int error = make_one_dir(prefix);
            if (error != 0) {
                return error;
            }
        }
    }
    struct stat info;
    if (stat(path, &info) != 0) {
        return err_from_errno(errno);
    }
    return S_ISDIR(info.st_mode) ? 0 : err_from_errno(ENOTDIR);
}

void fs_write_in_place(const char *dir)
{
    int flags = 0;
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return;
    }
    if (fs_copies_on_write(dir_fd) && ioctl(dir_fd, FS_IOC_GETFLAGS, &flags) == 0) {
        /* A compressed file cannot be written in place, so turn compression off first.
         * fs_copies_on_write tells whether it worked. */
        flags &= ~FS_COMPR_FL;
        (void) ioctl(dir_fd, FS_IOC_SETFLAGS, &flags);
        flags |= FS_NOCOW_FL;
        (void) ioctl(dir_fd, FS_IOC_SETFLAGS, &flags);
    }
}

bool fs_copies_on_write(int fd)
{
    struct statfs info;
    int flags = 0;
    if (fstatfs(fd, &info) != 0 ||
        (info.f_type != FS_BTRFS && info.f_type != FS_BCACHEFS && info.f_type != FS_ZFS)) {
        return false;
    }
    return ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 || (flags & FS_NOCOW_FL) == 0;
}

uint64_t fs_total_bytes(const char *dir)
{
    struct statvfs info;
    return statvfs(dir, &info) == 0 ? (uint64_t) info.f_blocks * (uint64_t) info.f_frsize
                                    : UINT64_MAX;
}

int fs_free_bytes(int dir_fd, uint64_t *ret_bytes)
{
    struct statvfs info;
    if (fstatvfs(dir_fd, &info) != 0) {
        return err_from_errno(errno);
    }
    *ret_bytes = (uint64_t) info.f_bavail * (uint64_t) info.f_frsize;
    return 0;
}

/* --- whole ranges --- */

/* Drop `done` bytes from the front of the parts. */
static void parts_advance(struct iovec **parts, int *count, size_t done)
{
    while (*count > 0 && done >= (*parts)->iov_len) {
        done -= (*parts)->iov_len;
        (*parts)++;
        (*count)--;
    }
    if (done > 0) {
        INVARIANT(*count > 0);
        (*parts)->iov_base = (uint8_t *) (*parts)->iov_base + done;
        (*parts)->iov_len -= done;
    }
}

int fs_pwritev_all(const struct fs_ops *ops, int fd, struct iovec *parts, int count,
                   uint64_t position)
{
    parts_advance(&parts, &count, 0);
    while (count > 0) {
        int some = count < IOV_MAX ? count : IOV_MAX;
        ssize_t written = call_pwritev(ops, fd, parts, some, position);
        if (written < 0) {
            if (errno == EINTR) {
                continue;
            }
            return err_from_errno(errno);
        }
        if (written == 0) {
            return ERR_IO; /* the system must write something or return an error */
        }
        position += (uint64_t) written;
        parts_advance(&parts, &count, (size_t) written);
    }
    return 0;
}

int fs_pread_some(const struct fs_ops *ops, int fd, void *data, size_t size, uint64_t position,
                  size_t *ret_read)
{
    size_t done = 0;
    while (done < size) {
        ssize_t got = call_pread(ops, fd, (uint8_t *) data + done, size - done, position + done);
        if (got < 0) {
            if (errno == EINTR) {
                continue;
            }
            return err_from_errno(errno);
        }
        if (got == 0) {
            break;
        }
        done += (size_t) got;
    }
    *ret_read = done;
    return 0;
}

int fs_pread_append(const struct fs_ops *ops, int fd, size_t size, uint64_t position,
                    struct buf *out)
{
    size_t got = 0;
    uint8_t *to = buf_try_reserve(out, size);
    int error = to != NULL ? fs_pread_some(ops, fd, to, size, position, &got) : ERR_NO_MEMORY;
    if (error == 0) {
        buf_advance(out, got);
    }
    return error;
}

int fs_pread_all(const struct fs_ops *ops, int fd, void *data, size_t size, uint64_t position)
{
    size_t got = 0;
    int error = fs_pread_some(ops, fd, data, size, position, &got);
    if (error != 0) {
        return error;
    }
    return got == size ? 0 : ERR_INCOMPLETE;
}

/* --- small files --- */

int fs_read_file(int dir_fd, const char *name, size_t size_max, struct buf *out)
{
    LOCAL_FD(fd, fs_open_file(NULL, dir_fd, name, O_RDONLY));
    if (fd < 0) {
        return fd;
    }
    int error = 0;
    size_t total = 0;
    for (;;) {
        size_t step = size_max - total < FS_READ_STEP ? size_max - total + 1 : FS_READ_STEP;
        uint8_t *at = buf_try_reserve(out, step);
        if (at == NULL) {
            error = ERR_NO_MEMORY;
            break;
        }
        size_t got = 0;
        error = fs_pread_some(NULL, fd, at, step, total, &got);
        if (error != 0 || got == 0) {
            break;
        }
        if (got > size_max - total) {
            error = ERR_TOO_LARGE;
            break;
        }
        buf_advance(out, got);
        total += got;
    }
    if (error != 0) {
        out->size -= total;
    }
    return error;
}

void fs_start_writeback(int fd, uint64_t position, uint64_t size)
{
    uint64_t page = (uint64_t) getpagesize();
    uint64_t end = (position + size) / page * page;
    if (end > position) { /* without a flag that waits, the call leaves errors to the next sync */
        (void) sync_file_range(fd, (off_t) position, (off_t) (end - position),
                               SYNC_FILE_RANGE_WRITE);
    }
}

/* A sync would give the disk the whole file at once, and other syncs would wait behind it. So write
 * a large file out in steps before. This makes nothing durable. Linux reports a failed write only
 * once, so an error here counts, unless the call itself is not available. */
static int write_out_in_steps(int fd, uint64_t size)
{
    unsigned flags = SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    for (uint64_t at = 0; at + FS_WRITE_STEP < size; at += FS_WRITE_STEP) {
        if (sync_file_range(fd, (off_t) at, FS_WRITE_STEP, flags) != 0) {
            return errno == ENOSYS || errno == EPERM || errno == EINVAL || errno == EOPNOTSUPP
                       ? 0
                       : err_from_errno(errno);
        }
    }
    return 0;
}

int fs_write_file(const struct fs_ops *ops, int dir_fd, const char *name, struct span content)
{
    return fs_write_parts(ops, dir_fd, name, &content, 1);
}

int fs_write_parts(const struct fs_ops *ops, int dir_fd, const char *name, const struct span *parts,
                   size_t count)
{
    char temporary[FS_NAME_MAX + 1];
    int length = snprintf(temporary, sizeof(temporary), "%s.tmp", name);
    if (length < 0 || (size_t) length >= sizeof(temporary)) {
        return ERR_TOO_LARGE;
    }
    int fd = fs_open_file(ops, dir_fd, temporary, O_WRONLY | O_CREAT | O_TRUNC);
    if (fd < 0) {
        return fd;
    }
    uint64_t size = 0;
    struct iovec *vector = MEM_NEW_ARRAY(count, struct iovec);
    for (size_t i = 0; i < count; i++) { /* iovec has no const; pwritev does not write to it */
        memcpy(&vector[i].iov_base, &parts[i].data, sizeof(vector[i].iov_base));
        vector[i].iov_len = parts[i].size;
        size += parts[i].size;
    }
    int error = fs_pwritev_all(ops, fd, vector, (int) count, 0);
    mem_free(vector);
    if (error == 0) {
        error = write_out_in_steps(fd, size);
    }
    if (error == 0) {
        error = fs_sync(ops, fd);
    }
    if (close(fd) != 0 && error == 0) {
        error = err_from_errno(errno);
    }
    if (error == 0) {
        error = fs_rename(ops, dir_fd, temporary, name);
    }
    if (error != 0) {
        (void) fs_unlink(ops, dir_fd, temporary); /* the first error is the one that is returned */
        return error;
    }
    return fs_sync_dir(ops, dir_fd);
}

int fs_load(const char *dir, const char *name, size_t size_max, struct buf *out)
{
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    return dir_fd < 0 ? dir_fd : fs_read_file(dir_fd, name, size_max, out);
}

int fs_save(const char *dir, const char *name, struct span content)
{
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    return dir_fd < 0 ? dir_fd : fs_write_file(NULL, dir_fd, name, content);
}

int fs_program_dir(char ret_path[PATH_MAX])
{
    ssize_t size = readlink("/proc/self/exe", ret_path, PATH_MAX - 1);
    if (size > 0) {
        ret_path[size] = 0;
    } else if (realpath((const char *) getauxval(AT_EXECFN), ret_path) == NULL) { /* no /proc */
        return err_from_errno(errno);
    }
    char *slash = strrchr(ret_path, '/');
    if (slash == NULL) {
        return ERR_IO;
    }
    *slash = 0;
    return 0;
}
