/* ranges: an ordered map of disjoint ranges [first, last] of 64-bit numbers, each with a small
 * value. Used for offsets: which are acknowledged, in flight, or waiting for redelivery. A set is a
 * map whose values are all 0. Adjacent ranges with equal values are merged. Every operation takes
 * O(log n + changed ranges), also with a million ranges. */
#ifndef COMMON_BASE_RANGES_H
#define COMMON_BASE_RANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct range {
    uint64_t first;
    uint64_t last; /* the last number, inclusive; first <= last */
    uint64_t value;
};

struct ranges;
struct ranges *ranges_new(void);
void ranges_destroy(struct ranges **self);
void ranges_clear(struct ranges *self);

/* The number of ranges, and how many numbers they contain (modulo 2^64, so 0 if they contain every
 * number). */
size_t ranges_count(const struct ranges *self);
uint64_t ranges_total(const struct ranges *self);

/* Set [first, last] to `value`, replacing what was there. */
void ranges_set(struct ranges *self, uint64_t first, uint64_t last, uint64_t value);
/* Remove [first, last] from the map. Returns how many numbers were removed. */
uint64_t ranges_clear_range(struct ranges *self, uint64_t first, uint64_t last);

/* Find the range that contains `number`. Returns false if there is none. */
bool ranges_find(const struct ranges *self, uint64_t number, struct range *ret_range);
/* Find the first range that contains `number` or comes after it. Returns false if there is none. */
bool ranges_find_from(const struct ranges *self, uint64_t number, struct range *ret_range);
/* Find the lowest or the highest range. Returns false if the map is empty. */
bool ranges_lowest(const struct ranges *self, struct range *ret_range);
bool ranges_highest(const struct ranges *self, struct range *ret_range);

/* Check the whole structure: order, disjoint ranges, merging, totals. For tests and
 * INVARIANT_SLOW. */
bool ranges_invariant(const struct ranges *self);

static inline bool range_next(const struct ranges *map, struct range *range)
{
    return map != NULL && ranges_find_from(map, range->last + 1, range);
}
/* Visit the ranges of a map, which may be NULL. No range may end at UINT64_MAX. */
#define RANGE_EACH(item, map)                                                                      \
    for (struct range item = {.last = UINT64_MAX}; range_next((map), &item);)

#endif
