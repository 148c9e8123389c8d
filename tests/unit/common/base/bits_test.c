/* bits: a set that grows. */
#include "common/base/bits.h"

#include "tests/lib/test.h"

TEST(a_set_of_bits_has_what_was_added_and_not_removed)
{
    static const unsigned numbers[] = {0, 63, 64, 1000, 16383};
    struct bits bits = {0};
    ck_assert_int_eq(bits_next(&bits, 0), -1);
    bits_remove(&bits, 70);
    for (size_t i = 0; i < 5; i++) {
        ck_assert(!bits_has(&bits, numbers[i]));
        bits_add(&bits, numbers[i]);
        ck_assert(bits_has(&bits, numbers[i]));
    }
    for (size_t i = 0; i < 5; i++) {
        ck_assert_int_eq(bits_next(&bits, i == 0 ? 0 : numbers[i - 1] + 1), (int) numbers[i]);
    }
    bits_remove(&bits, 64);
    ck_assert_int_eq(bits_next(&bits, 64), 1000);
    ck_assert_int_eq(bits_next(&bits, 16384), -1);
    bits_release(&bits);
    ck_assert(!bits_has(&bits, 0));
}
