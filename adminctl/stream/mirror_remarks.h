/* mirror_remarks: collects and prints what copiers have to tell the operator. `all` is an encoded
 * Remarks in which each item has its stream, if it has one, and its text. */
#ifndef ADMINCTL_STREAM_MIRROR_REMARKS_H
#define ADMINCTL_STREAM_MIRROR_REMARKS_H

#include "adminctl/base/request.h"
#include "common/wire/client.view.h"

#define REMARK_IS(remark, KIND) ((remark).kind == RAILGUN__REMARK__KIND__##KIND)

void mirror_remarks_add(struct buf *all, uint32_t kind, struct span stream, struct span text);
/* Add those of the stream that stands for a mirror. If they cannot be read, one of the kind MISSING
 * says so. */
void mirror_remarks_of_mirror(struct ctl *ctl, const struct list_item_view *item, struct buf *all);
/* Add those of each copy in a ListOk. */
void mirror_remarks_of_copies(struct ctl *ctl, struct span copies, struct buf *all);
/* Add what this site knows of these copies: their deleted forerunners, pushes without a secret, and
 * perhaps the groups that may get messages again after a forced promotion. Returns an exit code. */
int mirror_remarks_of_site(struct ctl *ctl, struct span copies, bool may_be_forced,
                           struct buf *all);

/* Add the list "remarks" to an open object. With `out` NULL, print them as notes. What several
 * partitions of a topic have in common comes once. */
void mirror_remarks_show(struct output *out, struct span all);

#endif
