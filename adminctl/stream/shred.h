/* shred: what `stream delete --shred` does before and after the deletion, once for all partitions.
 * Functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STREAM_SHRED_H
#define ADMINCTL_STREAM_SHRED_H

#include "common/base/uuid.h"

#include "adminctl/base/ctl.h"

struct shred;
/* For the partitions in ctl->partitions. */
struct shred *shred_new(const struct ctl *ctl);
void shred_destroy(struct shred **self);

/* Find the stream with this ID; returns false if any stream with the name will do. */
typedef bool shred_id_fn(const struct ctl *ctl, struct uuid *ret_id);
/* Check that the streams can be shredded. Then erase their records, so that their mirrors lose
 * them, too. */
int shred_prepare(struct shred *self, struct ctl *ctl, shred_id_fn *find_id);
/* The current partition is deleted for good. */
void shred_note_deleted(struct shred *self, const struct ctl *ctl, struct span id);
/* Remove the dead letters that are left, and wait until the store and the nodes have nothing of the
 * deleted streams. */
int shred_finish(struct shred *self, struct ctl *ctl);

#endif
