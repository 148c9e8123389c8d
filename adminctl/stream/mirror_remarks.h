/* mirror_remarks: asks for what the remarks on a mirror need. common/show/remarks.h makes them. */
#ifndef ADMINCTL_STREAM_MIRROR_REMARKS_H
#define ADMINCTL_STREAM_MIRROR_REMARKS_H

#include "adminctl/base/request.h"
#include "common/show/remarks.h"

/* Add those of the stream that stands for a mirror. If they cannot be read, one of the kind MISSING
 * says so. */
void mirror_remarks_of_mirror(struct ctl *ctl, const struct list_item_view *item, struct buf *all);
/* Add those of each copy in a ListOk. */
void mirror_remarks_of_copies(struct ctl *ctl, struct span copies, struct buf *all);
/* Add what this site knows of these copies: their deleted forerunners, pushes without a secret, and
 * perhaps the groups that may get messages again after a forced promotion. Returns an exit code. */
int mirror_remarks_of_site(struct ctl *ctl, struct span copies, bool may_be_forced,
                           struct buf *all);

/* Print the remarks as notes. */
void mirror_remarks_print(struct span all);

#endif
