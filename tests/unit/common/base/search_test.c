/* search: the binary search agrees with counting. */
#include "common/base/search.h"

#include "tests/lib/test.h"

TEST(a_search_finds_the_first_item_that_is_not_before_the_wanted_one)
{
    static const unsigned items[] = {1, 3, 3, 3, 4, 8, 9};
    for (size_t count = 0; count <= sizeof(items) / sizeof(items[0]); count++) {
        for (unsigned wanted = 0; wanted <= 10; wanted++) {
            size_t before = 0;
            size_t at;
            while (before < count && items[before] < wanted) {
                before++;
            }
            SEARCH_SORTED(at, count, items[at] < wanted);
            ck_assert_uint_eq(at, before);
        }
    }
}

TEST(structs_are_sorted_by_a_member_of_either_width)
{
    struct {
        uint32_t other;
        uint32_t small;
        uint64_t large;
    } items[] = {{0, UINT32_MAX, 2}, {1, 1, UINT64_MAX}, {2, 2, UINT64_C(1) << 32}};
    SORT_BY(items, 3, small);
    ck_assert(items[0].other == 1 && items[1].other == 2 && items[2].other == 0);
    SORT_BY(items, 3, large);
    ck_assert(items[0].other == 0 && items[1].other == 2 && items[2].other == 1);
}
