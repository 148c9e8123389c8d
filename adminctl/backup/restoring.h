/* restoring: the steps that make one stream from its files in a backup. The server says after each
 * piece where to continue, so nothing is stored twice, and each step can be repeated.
 * Unless said otherwise, functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_RESTORING_H
#define ADMINCTL_BACKUP_RESTORING_H

#include "adminctl/backup/archive.h"
#include "adminctl/backup/manifest.h"
#include "adminctl/base/progress.h"

/* The backup file. All its streams share it. */
struct restore_source {
    struct ctl *ctl;
    const char *path;
    struct archive archive;
    struct buf file;    /* a chunk file */
    struct buf content; /* a block of it */
    struct progress progress;
};

struct restoring {
    struct restore_source *from;
    const struct archive_file *files; /* the stream's own, sorted */
    size_t file_count;
    size_t prefix_size; /* of their names */
    struct backup backup;
    char *stream;             /* name of the new stream; owned */
    struct uuid stream_id;    /* of the new stream */
    uint64_t next;            /* the server has everything below this offset */
    bool is_open;             /* an earlier run has completed it */
    struct restoring *timers; /* its table, which the caller releases; NULL: none */
};

/* Read the description among the files with this prefix. Returns 0, or an error, maybe with its
 * reason in `problem`; ERR_NOT_FOUND: there is none. Release it in any case. */
int restoring_read(struct restoring *self, const char *prefix, struct buf *problem);
void restoring_release(struct restoring *self);

/* Widen the range so that it has the times of the stream's records. Call it before the next. */
int restoring_find_times(struct restoring *self, uint64_t *oldest_us, uint64_t *newest_us);
/* Create the stream, unless it is an unfinished restore of the same records. */
int restoring_create(struct restoring *self);
/* How many records are still to be sent. */
uint64_t restoring_left(const struct restoring *self);
int restoring_send(struct restoring *self);
int restoring_add_groups(struct restoring *self);

#endif
