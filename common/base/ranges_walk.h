/* ranges_walk: visits a map of ranges that does not change meanwhile. It is several times as fast
 * as RANGE_EACH, which searches for each range. */
#ifndef COMMON_BASE_RANGES_WALK_H
#define COMMON_BASE_RANGES_WALK_H

#include "common/base/ranges.h"

/* The first range that ends at or after `from`, or NULL. The next ones follow it in memory, up to
 * *ret_end. */
const struct range *ranges_piece(const struct ranges *self, uint64_t from,
                                 const struct range **ret_end);

/* `item` is a pointer. No range may end at UINT64_MAX. */
#define RANGE_WALK(item, map)                                                                      \
    for (const struct range *item##_end = NULL, *item = ranges_piece((map), 0, &item##_end);       \
         item != NULL;                                                                             \
         item = item + 1 != item##_end ? item + 1                                                  \
                                       : ranges_piece((map), item->last + 1, &item##_end))

#endif
