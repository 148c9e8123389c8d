/* How many deleted streams end when logd is short of memory. */
#include "logd/catalog/grace.h"

#include "tests/lib/test.h"

TEST(deleted_streams_give_their_memory_only_if_it_is_needed_and_matters)
{
    const uint64_t limit = 640 << 20;
    ck_assert_uint_eq(grace_surplus(30000, 480 << 20, limit), 0);
    ck_assert_uint_eq(grace_surplus(30000, 481 << 20, limit), 30000 - 1280);
    ck_assert_uint_eq(grace_surplus(1280, 639 << 20, limit), 0);
}
