/* removed: a group in a stream with removed records. The caller passes over a new record that is
 * removed when it would be delivered, with group_filter_out. */
#ifndef LOGD_GROUP_REMOVED_H
#define LOGD_GROUP_REMOVED_H

#include "common/wire/offset_set.h"
#include "logd/group/group.h"

/* Call it before delivering. It also settles damaged records that were removed.
 * `is_queue`: acknowledging may remove records, so removed ones count for max_distance.
 * The offsets that members acknowledge are added to `handled`, unless it is NULL. */
void group_heed_removed(struct group *self, const struct offset_set *removed, bool is_queue,
                        struct offset_set *handled);
/* It is told of removed messages before they are settled. */
struct group_dropping {
    void (*tell)(void *ud, uint64_t first, uint64_t last);
    void *ud;
};
/* Settle the removed messages that are in flight, except replayed ones. A member keeps its own
 * if the group has an order, or if it may need them for a transaction; but they no longer count as
 * in flight. A large group does that only now and then.
 * Returns when to call again, or UINT64_MAX. */
uint64_t group_drop_removed(struct group *self, const struct offset_set *removed,
                            struct group_dropping dropping);
/* How many of the unsettled offsets are removed, and are not in flight, delayed or replayed? */
uint64_t group_count_removed(const struct group *self, const struct offset_set *removed);
/* As group_trim, but removed records are no gap. `removed` must be the same on all replicas. */
uint64_t group_trim_kept(struct group *self, uint64_t first_offset,
                         const struct offset_set *removed);

#endif
