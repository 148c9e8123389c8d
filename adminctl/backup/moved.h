/* moved: puts the messages into the file of a queue that have moved to another queue, perhaps after
 * that one's file was made (common/wire/series.h). Both functions accept any stream. They return 0,
 * or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_MOVED_H
#define ADMINCTL_BACKUP_MOVED_H

#include "adminctl/backup/manifest.h"

struct ctl;

/* Call it before anything of the stream is read. */
int moved_join_series(struct ctl *ctl, const char *stream);
/* Append their records to a batch. Call it after the stream's records were read. */
int moved_read(struct ctl *ctl, const struct backup *backup, struct buf *batch);

#endif
