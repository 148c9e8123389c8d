/* search: sorts by a number in each item. Owns nothing. */
#include "common/base/search.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/invariant.h"

#define NUMBER_IN(item, type, offset)                                                              \
    (*(const type *) (const void *) ((const char *) (item) + (uintptr_t) (offset)))

static int compare_u32(const void *a, const void *b, void *offset)
{
    uint32_t one = NUMBER_IN(a, uint32_t, offset);
    uint32_t other = NUMBER_IN(b, uint32_t, offset);
    return (one > other) - (one < other);
}

static int compare_u64(const void *a, const void *b, void *offset)
{
    uint64_t one = NUMBER_IN(a, uint64_t, offset);
    uint64_t other = NUMBER_IN(b, uint64_t, offset);
    return (one > other) - (one < other);
}

void sort_by_number(void *items, size_t count, size_t size, size_t offset, size_t width)
{
    INVARIANT(width == sizeof(uint32_t) || width == sizeof(uint64_t));
    if (count > 1) {
        qsort_r(items, count, size, width == sizeof(uint32_t) ? compare_u32 : compare_u64,
                (void *) offset);
    }
}

void sort_items(void *items, size_t count, size_t size, int (*compare)(const void *, const void *))
{
    if (count > 1) {
        qsort(items, count, size, compare);
    }
}

int compare_texts(const void *a, const void *b)
{
    return strcmp(a, b);
}

int compare_text_pointers(const void *a, const void *b)
{
    return strcmp(*(const char *const *) a, *(const char *const *) b);
}

bool search_u32(const uint32_t *numbers, size_t count, uint32_t wanted)
{
    for (size_t i = 0; i < count; i++) {
        if (numbers[i] == wanted) {
            return true;
        }
    }
    return false;
}
