/* group_patch: gives one group's state what another one says about some offsets. A mirror's source
 * cuts a patch out of a group in this way, and the copy puts it in. Pure. */
#ifndef LOGD_GROUP_PATCH_H
#define LOGD_GROUP_PATCH_H

#include "logd/group/state.h"

/* Take the offsets in `windows`, and all that belongs to no offset, except name, settings and
 * holders. Dying messages become pending. `self` must have none. */
void group_patch_take(struct group_state *self, const struct group_state *other,
                      const struct ranges *windows);
/* Make [first, last] pending again, also if there are dead letters among them. */
void group_patch_undo(struct group_state *self, uint64_t first, uint64_t last);

/* Get the next part of `map` in the window, which then begins after that part. `map` may be
 * NULL. */
bool patch_next_run(const struct ranges *map, struct range *window, struct range *ret_run);

#endif
