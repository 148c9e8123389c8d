/* runs: what a backup needs from a table of timers besides its records. A timer that has fired is
 * missing in the table, so the backup of the table's stream must have its run.
 * Functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_RUNS_H
#define ADMINCTL_BACKUP_RUNS_H

#include "adminctl/backup/manifest.h"

/* Where the runs of a table are. */
struct runs {
    uint64_t end;       /* its stream has them below this offset, */
    struct buf waiting; /* except for this RecordBatch, which it does not take now */
};

/* Set table->timer_mark. Call it before the table is read. */
int runs_read_mark(struct ctl *ctl, struct backup *table);
/* Call it after the table was read, and before the end of its stream is chosen. */
int runs_find(struct ctl *ctl, const struct backup *table, struct runs *ret_runs);

#endif
