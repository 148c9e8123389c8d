/* group_copied: turns the state of a group at a mirror's source into that of its copy. Clocks, log
 * groups and the stream's ID differ between the sites. Pure. */
#ifndef LOGD_GROUP_COPIED_H
#define LOGD_GROUP_COPIED_H

#include "logd/group/state.h"

/* Is this a first part, or the one that `self` lacks next? */
bool group_copied_follows(const struct group_state *self, const struct copied_group_view *part);
/* Join the parts in `self` and the last one. ID, name and settings are those of `self`. Returns 0,
 * or ERR_BAD_FORMAT with nothing to release. */
int group_copied_join(const struct group_state *self, const struct copied_group_view *last,
                      struct group_state *ret_state);
/* Apply the CopiedGroup of a log entry. The position changes only with the last part. */
void group_copied_apply(struct group_state *self, struct span bytes);

#endif
