/* moved: lets the file of a stream repeat the moves that the earlier files of their targets lack
 * (common/wire/series.h). The file has the finished messages of a work queue once more, as its last
 * records, and the positions of the groups before the moves. The restore decides whether to use
 * them.
 *
 * Older moves cannot be repeated, so the files of the targets must have them. A source that is
 * restored before a target keeps that demand in StreamSpec.moved_to, where the target's restore
 * finds it. Each line there has a number and a name:
 *
 *     END NAME    the file of that stream must have the offsets below END
 *     TIME *      AMQP's relay does not know its targets. Their files must be from the series that
 *                 began at TIME, or from a later one
 *     END =       this stream's own file ended at END; its later records are repeats
 *
 * All functions take any stream. They return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_MOVED_H
#define ADMINCTL_BACKUP_MOVED_H

#include "adminctl/backup/manifest.h"

struct ctl;
struct offset_set;

/* Call it before anything of the stream is read. */
int moved_join_series(struct ctl *ctl, const char *stream);
/* Returns backup.series_us. Call it before the stream's records are read. */
uint64_t moved_join_relay(struct ctl *ctl, const struct backup *backup);
/* Note the targets and positions, and append those records to a batch. Call it after the stream's
 * other records were taken. `blanks` are the offsets that were found removed. */
int moved_read(struct ctl *ctl, struct backup *backup, const struct offset_set *blanks,
               struct buf *batch);
/* Before a restore: set the groups back if a target lacks moves, or else omit those records. If a
 * target lacks more than the file can repeat, warn, and set *lacks_moves. Appends the lines for
 * `moved_to` to `demands`. */
int moved_choose_repeats(struct ctl *ctl, struct backup *backup, struct buf *demands,
                         bool *lacks_moves);
/* Append the lines of `moved_to` of all streams that are restored already, each after the name of
 * its stream. */
int moved_list_demands(struct ctl *ctl, struct buf *out);
/* If the file lacks messages that those streams have moved to it, warn, and return true. */
bool moved_are_missing(const struct backup *backup, struct span demands);
/* Give the stream that is to be restored these lines, unless the cluster's level is too low. */
void moved_leave_demands(struct ctl *ctl, struct backup *backup, struct span lines);

#endif
