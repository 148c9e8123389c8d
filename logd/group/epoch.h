/* group_epoch: the replicated owner of an exclusive group. Each new owner gets a higher epoch,
 * which is committed before the owner gets any message. Changes only when log entries are
 * applied. */
#ifndef LOGD_GROUP_EPOCH_H
#define LOGD_GROUP_EPOCH_H

#include "common/wire/pb.h"

enum { GROUP_OWNER_SIZE_MAX = 255 };

/* A repair of the stream raises epochs by this much: lost replicas may have used the next ones. */
#define GROUP_EPOCH_REPAIR (UINT64_C(1) << 32)

struct group_epoch {
    uint64_t epoch; /* 0: nobody has owned the group yet */
    struct buf owner;
};

void group_epoch_release(struct group_epoch *self);
/* Append an Epoch message as field `number`; a long name is cut. */
void group_epoch_append(struct buf *out, uint32_t number, uint64_t epoch, struct span owner);
/* Check an encoded Epoch message, and apply it unless `self` is NULL; a lower epoch changes
 * nothing. Returns 0 or ERR_BAD_FORMAT. */
int group_epoch_apply(struct group_epoch *self, struct span bytes);

#endif
