/* search: sorts an array of any type, and searches a sorted one. */
#ifndef COMMON_BASE_SEARCH_H
#define COMMON_BASE_SEARCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Set the size_t `at` to the number of items at the beginning that come before the wanted one. That
 * is the index of the first item for which `is_before` is false, or `count` if there is none:
 *
 *     SEARCH_SORTED(at, self->count, self->items[at].last < offset);
 *
 * `is_before` is an expression of `at`. Once it is false, it must be false for all later items. */
#define SEARCH_SORTED(at, count, is_before)                                                        \
    do {                                                                                           \
        size_t search_low = 0;                                                                     \
        for (size_t search_high = (count); search_low < search_high;) {                            \
            (at) = search_low + (search_high - search_low) / 2;                                    \
            if (is_before) {                                                                       \
                search_low = (at) + 1;                                                             \
            } else {                                                                               \
                search_high = (at);                                                                \
            }                                                                                      \
        }                                                                                          \
        (at) = search_low;                                                                         \
    } while (0)

/* Sort structs by a member of the type uint32_t or uint64_t, the lowest first. */
#define SORT_BY(items, count, member)                                                              \
    sort_by_number((items), (count), sizeof(*(items)), offsetof(__typeof__(*(items)), member),     \
                   sizeof((items)->member))
#define SORT_NUMBERS(items, count)                                                                 \
    sort_by_number((items), (count), sizeof(*(items)), 0, sizeof(*(items)))
void sort_by_number(void *items, size_t count, size_t size, size_t offset, size_t width);

/* Like qsort, but an empty array may be NULL. */
void sort_items(void *items, size_t count, size_t size, int (*compare)(const void *, const void *));
int compare_texts(const void *a, const void *b); /* the items are arrays of char */
int compare_text_pointers(const void *a, const void *b);

/* Is `wanted` one of these numbers? They need not be sorted. */
bool search_u32(const uint32_t *numbers, size_t count, uint32_t wanted);

#endif
