/* archive: a tar file (POSIX ustar) with the SHA-256 sums of its files in its last one, SHA256SUMS.
 * `tar` and `sha256sum -c` can read it, too. It may have been unpacked and packed again: in any
 * order, in a folder, with other files, and with the headers of GNU tar or pax.
 * Only their owner can read the unpacked files. */
#ifndef ADMINCTL_BACKUP_ARCHIVE_H
#define ADMINCTL_BACKUP_ARCHIVE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum { ARCHIVE_NAME_SIZE = 101, ARCHIVE_FILE_BYTES_MAX = 256 << 20 };

/* --- writing --- */

struct archive_writer {
    int fd; /* borrowed */
    uint64_t now_s;
    struct buf sums;
};
/* Append a file. Returns 0 or ERR_IO (see errno). */
int archive_write(struct archive_writer *self, const char *name, struct span content);
/* Write the sums and the end. Returns the same. */
int archive_write_end(struct archive_writer *self);
void archive_writer_release(struct archive_writer *self);

/* Make a tar file in memory, without sums. */
void archive_append(struct buf *tar, const char *name, struct span content, uint64_t time_s);
void archive_append_end(struct buf *tar);

/* --- reading --- */

struct archive_file {
    char name[ARCHIVE_NAME_SIZE]; /* without its folder */
    uint64_t folder;              /* a hash of the folder's path */
    uint64_t position;            /* of its content */
    uint64_t size;
};
struct archive {
    int fd;
    struct archive_file *files; /* those that SHA256SUMS names, sorted by name */
    size_t count;
    size_t capacity;
};
/* Open an archive, and check that it is complete and undamaged. `path` - is standard input. Returns
 * 0 (then close it), or an error with the reason and the place in `problem`. */
int archive_open(const char *path, struct archive *ret_archive, struct buf *problem);
void archive_close(struct archive *self);
/* Returns the first of the files whose names begin with `prefix`. */
const struct archive_file *archive_find(const struct archive *self, const char *prefix,
                                        size_t *ret_count);
/* Replace `out` by the content of a file. Returns 0, ERR_IO or ERR_NO_MEMORY. */
int archive_read(const struct archive *self, const struct archive_file *file, struct buf *out);

#endif
