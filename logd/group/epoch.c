/* group_epoch: the epoch of an exclusive group and the name of its owner. Owns the name. The epoch
 * never decreases. */
#include "logd/group/epoch.h"

#include "common/base/err.h"
#include "common/wire/log.view.h"

void group_epoch_release(struct group_epoch *self)
{
    buf_release(&self->owner);
    self->epoch = 0;
}

void group_epoch_append(struct buf *out, uint32_t number, uint64_t epoch, struct span owner)
{
    owner.size = owner.size < GROUP_OWNER_SIZE_MAX ? owner.size : GROUP_OWNER_SIZE_MAX;
    while (!pb_is_text(owner)) {
        owner.size--; /* do not cut inside a UTF-8 character */
    }
    size_t message = pb_begin(out, number);
    VIEW_WRITE(out, epoch, WITH(epoch, epoch), WITH(owner, owner));
    pb_end(out, message);
}

int group_epoch_apply(struct group_epoch *self, struct span bytes)
{
    struct epoch_view view;
    int error = epoch_view_read(bytes, &view);
    if (error != 0 || view.epoch == 0 || view.owner.size > GROUP_OWNER_SIZE_MAX ||
        !pb_is_text(view.owner)) {
        return ERR_BAD_FORMAT;
    }
    if (self != NULL && view.epoch > self->epoch) {
        self->epoch = view.epoch;
        buf_set(&self->owner, view.owner);
    }
    return 0;
}
