/* tally: numbers the deliveries of a group, as JetStream does. The numbers are only shown: they
 * decide nothing. They are part of the log entries that are written anyway, so after a crash they
 * may be too low. Both the replicated state and the leader's memory have a tally. */
#ifndef LOGD_GROUP_TALLY_H
#define LOGD_GROUP_TALLY_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

struct group_tally {
    /* Unsettled offsets; value: the number of the first delivery minus the offset, modulo 2^64.
     * NULL: the group does not count. */
    struct ranges *firsts;
    uint64_t sequence; /* of the last delivery */
    uint64_t offset;   /* the highest one that was delivered */
    /* these two when all deliveries were settled for the last time */
    uint64_t calm_sequence;
    uint64_t calm_offset;
};

/* If the group counts, begin again after this offset. */
void group_tally_seek(struct group_tally *self, uint64_t floor);

static inline void group_tally_settle(struct group_tally *self, uint64_t first, uint64_t last)
{
    if (self->firsts != NULL) {
        ranges_clear_range(self->firsts, first, last);
    }
}

/* If the group counts, append a Tally with the `firsts` above `after`, until `out` has about
 * `size_max` bytes. Returns the last offset of those, or `after`. */
uint64_t group_tally_append(const struct group_tally *self, struct buf *out, uint32_t number,
                            uint64_t after, size_t size_max);

#endif
