/* group_behind: the keys of a keyed group that are behind, as far as this is replicated. Part of
 * group_state: changes only when log entries are applied.
 *
 * Messages that were passed over (keys.h) are among the acknowledged ranges, although nobody has
 * processed them. An offset for each such key says: nothing of this key is done from here on.
 * In a group with priorities, each priority counts as a key. */
#ifndef LOGD_GROUP_BEHIND_H
#define LOGD_GROUP_BEHIND_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

/* A zeroed struct is empty. */
struct group_behind {
    struct ranges *offsets; /* by the hash of the key; NULL: none */
    uint64_t lowest;        /* of these offsets; 0: none */
    struct ranges *counts;  /* like `offsets`: Behind.count, where it is not 0 */
};

/* The hash of a key that is not empty. It is stored in the log, so it must never change. It is even
 * and not 0: in a map of ranges, two hashes are never joined. */
uint64_t group_key_hash(struct span key, uint64_t seed);

/* The same for a priority. */
static inline uint64_t group_priority_key(uint32_t priority)
{
    return 2 * ((uint64_t) priority + 1);
}

void group_behind_release(struct group_behind *self);
/* Apply a Behind; with `self` NULL only check it. Returns 0 or ERR_BAD_FORMAT. After the last one,
 * call group_behind_raise. */
int group_behind_apply(struct group_behind *self, struct span bytes);
/* Raise all offsets to at least `offset`, which may be 0, and find the lowest. */
void group_behind_raise(struct group_behind *self, uint64_t offset);
/* The sum of the counts. It is too high if records were removed since they were logged. */
uint64_t group_behind_total(const struct group_behind *self);
/* Append a Behind as field `number` for each key of `offsets`. Both maps may be NULL. */
void group_behind_append(struct buf *out, uint32_t number, const struct ranges *offsets,
                         const struct ranges *counts);

#endif
