/* awaits: the hold of streams that are restored from files (common/wire/hold.h). A file names the
 * streams that its messages may move to. The restored stream is on hold until those are back, so
 * queues can be restored in any order. Functions return 0, or an exit code after printing the
 * error. */
#ifndef ADMINCTL_BACKUP_AWAITS_H
#define ADMINCTL_BACKUP_AWAITS_H

#include "adminctl/backup/restoring.h"

/* Fill backup->feeds. */
int awaits_save(struct ctl *ctl, struct backup *backup);
/* Before the stream is created: put into its settings what it has to await. */
int awaits_prepare(struct restoring *part);
/* After it was opened: end the holds that await nothing any more, and warn of the others. */
int awaits_finish(const struct restoring *part);
/* End the holds of all streams in the namespace of `ctl`. Adds their number to *count. */
int awaits_end_all(struct ctl *ctl, size_t *count);

#endif
