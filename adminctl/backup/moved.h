/* moved: lets the file of a stream repeat the moves that the earlier files of their targets lack
 * (common/wire/series.h). The file has the finished messages of a work queue once more, as its last
 * records, and the positions of the groups before the moves. The restore decides whether to use
 * them. All functions take any stream. They return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_MOVED_H
#define ADMINCTL_BACKUP_MOVED_H

#include "adminctl/backup/manifest.h"

struct ctl;
struct offset_set;

/* Call it before anything of the stream is read. */
int moved_join_series(struct ctl *ctl, const char *stream);
/* Note the targets and positions, and append those records to a batch. Call it after the stream's
 * other records were taken. `blanks` are the offsets that were found removed. */
int moved_read(struct ctl *ctl, struct backup *backup, const struct offset_set *blanks,
               struct buf *batch);
/* Before a restore: set the groups back if a target lacks moves, or else omit those records. If a
 * target lacks more than the file can repeat, warn, and set *lacks_moves. */
int moved_choose_repeats(struct ctl *ctl, struct backup *backup, bool *lacks_moves);

#endif
