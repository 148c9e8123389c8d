/* fs: all access to the file system for durable data. Every call checks for errors, repeats after
 * EINTR and short counts, and translates errno into ERR_x. Tests use a table of functions (struct
 * fs_ops) to make the n-th call fail. */
#ifndef COMMON_STORE_FS_H
#define COMMON_STORE_FS_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/span.h"

/* Replaces system calls in tests. If `ops` or a member is NULL, the system's function is called.
 * Return values and errno are those of the system calls. @thread any */
struct fs_ops {
    int (*open)(void *ud, int dir_fd, const char *name, int flags, unsigned mode);
    ssize_t (*pread)(void *ud, int fd, void *data, size_t size, uint64_t position);
    ssize_t (*pwritev)(void *ud, int fd, const struct iovec *parts, int count, uint64_t position);
    int (*fdatasync)(void *ud, int fd);
    int (*fsync)(void *ud, int fd);
    int (*fallocate)(void *ud, int fd, uint64_t position, uint64_t size);
    int (*renameat)(void *ud, int dir_fd, const char *from, const char *to);
    int (*unlinkat)(void *ud, int dir_fd, const char *name);
    void *ud;
};

/* Create a directory (0700) and its missing parents, durably. Returns 0 also if it exists. */
int fs_make_dirs(const char *path);
/* From now on, fs_make_dirs creates neither this directory nor its parents: if they are missing,
 * their disk is not mounted. Call it before there are threads. */
void fs_never_make(const char *path);

/* Open a directory for the *at calls, without following symbolic links. Returns a descriptor >= 0
 * or an error. */
int fs_open_dir(const char *path);
/* Close a descriptor whose failed close loses nothing: a directory, or a file that was only read or
 * is synced. Does nothing if fd < 0. */
void fs_close(int fd);
/* Declare such a descriptor. It is closed when the block ends, which does not change errno. */
#define LOCAL_FD(name, fd) __attribute__((cleanup(fs_close_local))) const int name = (fd)
void fs_close_local(const int *fd);

/* The folder of the running program. Returns 0 or an error. */
int fs_program_dir(char ret_path[PATH_MAX]);

/* Make creations, renames and removals in this directory durable. */
int fs_sync_dir(const struct fs_ops *ops, int dir_fd);

/* Write all bytes, or return an error. fs_pwritev_all changes `parts`. */
int fs_pwritev_all(const struct fs_ops *ops, int fd, struct iovec *parts, int count,
                   uint64_t position);
/* Read exactly `size` bytes. Returns 0, ERR_INCOMPLETE if the file ends before them, or ERR_IO. */
int fs_pread_all(const struct fs_ops *ops, int fd, void *data, size_t size, uint64_t position);
int fs_datasync(const struct fs_ops *ops, int fd);
/* Let the disk begin to write this range, so that the next sync takes less time. Leaves out an
 * incomplete last page, which the next write will change. Makes nothing durable. */
void fs_start_writeback(int fd, uint64_t position, uint64_t size);
/* Read `size` bytes, or fewer at the end of the file. */
int fs_pread_some(const struct fs_ops *ops, int fd, void *data, size_t size, uint64_t position,
                  size_t *ret_read);
/* The same, but appends to `out`. May return ERR_NO_MEMORY. */
int fs_pread_append(const struct fs_ops *ops, int fd, size_t size, uint64_t position,
                    struct buf *out);

/* openat with O_CLOEXEC and O_NOFOLLOW; creates files with mode 0600. Returns a descriptor >= 0 or
 * an error. */
int fs_open_file(const struct fs_ops *ops, int dir_fd, const char *name, int flags);
/* Reserve disk space and set the size. Returns ERR_STORAGE_FULL, or ERR_UNSUPPORTED if the file
 * system cannot do it. */
int fs_allocate(const struct fs_ops *ops, int fd, uint64_t position, uint64_t size);
/* fs_rename and fs_unlink are durable only after fs_sync_dir. Removing a missing file succeeds. */
int fs_rename(const struct fs_ops *ops, int dir_fd, const char *from, const char *to);
int fs_unlink(const struct fs_ops *ops, int dir_fd, const char *name);

/* Free the space of a file whose removal is durable. A disk that is told to discard a whole file at
 * once makes other syncs wait for that. If this fails, closing frees the rest. */
void fs_free_in_steps(int fd);

/* Is there a file or link of this name? If an error prevents the answer, returns true, so that
 * nobody writes a new file over an existing one. */
bool fs_has_file(int dir_fd, const char *name);

/* Read or write a small file as a whole. Reading returns 0, ERR_NOT_FOUND, ERR_IO, or ERR_TOO_LARGE
 * for more than size_max bytes. Writing is durable: it writes and syncs a temporary file, renames
 * it, and syncs the directory. Files have mode 0600. */
int fs_read_file(int dir_fd, const char *name, size_t size_max, struct buf *out);
int fs_write_file(const struct fs_ops *ops, int dir_fd, const char *name, struct span content);
int fs_write_parts(const struct fs_ops *ops, int dir_fd, const char *name, const struct span *parts,
                   size_t count);
/* The same for a directory that is not open. They also return the errors of fs_open_dir. */
int fs_load(const char *dir, const char *name, size_t size_max, struct buf *out);
int fs_save(const char *dir, const char *name, struct span content);

/* Some file systems write a changed block to a new place (copy on write), so that preallocated
 * space is no guarantee. fs_write_in_place turns this off for new files in this directory, if the
 * file system allows it. fs_copies_on_write says whether a directory or file works this way. */
void fs_write_in_place(const char *dir);
bool fs_copies_on_write(int fd);

/* The size of the file system of this directory; UINT64_MAX: not known. */
uint64_t fs_total_bytes(const char *dir);
/* Free space for this process on the file system of this directory. */
int fs_free_bytes(int dir_fd, uint64_t *ret_bytes);

#endif
