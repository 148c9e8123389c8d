/* range: an OffsetRange (client.proto): the offsets from `first` to `last`. */
#ifndef LOGD_BASE_RANGE_H
#define LOGD_BASE_RANGE_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

/* Append a range as field `number` of a message. */
void range_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last);

static inline bool range_next(const struct ranges *map, struct range *range)
{
    return map != NULL && ranges_find_from(map, range->last + 1, range);
}
/* Visit the ranges of a map, which may be NULL. No range may end at UINT64_MAX. */
#define RANGE_EACH(item, map)                                                                      \
    for (struct range item = {.last = UINT64_MAX}; range_next((map), &item);)

#endif
