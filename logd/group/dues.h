/* group_dues: finds the range with the earliest time. A map of ranges stores a time with each
 * range; this heap sorts them by time, then by offset. Entries of removed or changed ranges stay in
 * the heap until they are the first, or until there are too many. Call group_dues_note after every
 * change of the map. */
#ifndef LOGD_GROUP_DUES_H
#define LOGD_GROUP_DUES_H

#include "common/base/ranges.h"

/* A zeroed struct is empty. */
struct group_dues {
    struct group_due *items; /* a heap */
    size_t count;
    size_t capacity;
    unsigned shift; /* the time is the range's value, shifted right by this */
};

void group_dues_release(struct group_dues *self);
void group_dues_clear(struct group_dues *self);
/* Call this when the map's range that contains `first` is new or has changed. Does nothing if the
 * map does not contain `first`. */
void group_dues_note(struct group_dues *self, const struct ranges *map, uint64_t first);
/* Clear [first, last] in the map, and note the rest of a range that was cut. Returns how many
 * offsets were cleared. */
uint64_t group_dues_clear_range(struct group_dues *self, struct ranges *map, uint64_t first,
                                uint64_t last);
/* Get the range of the map with the lowest (time, first). Returns false if the map is empty. */
bool group_dues_next(struct group_dues *self, const struct ranges *map, struct range *ret_range);
/* Build the heap anew from the map. */
void group_dues_rebuild(struct group_dues *self, const struct ranges *map);

#endif
