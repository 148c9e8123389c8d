/* patience: only delays that come again and again stretch the timeouts. */
#include "common/replica/patience.h"

#include "tests/lib/test.h"

/* Times in milliseconds. Returns the factor. */
static uint32_t hear(struct patience *self, uint64_t now, uint64_t echo)
{
    patience_note(self, now * 1000, &(struct raft_beat){.from = 2, .echo = echo * 1000}, 350000);
    return patience_factor(self, now * 1000);
}

TEST(repeated_delays_stretch_the_timeouts_until_they_end)
{
    struct patience patience CLOSED_BY(patience_release) = {0};
    ck_assert_uint_eq(hear(&patience, 11000, 10000), 1);
    ck_assert_uint_eq(hear(&patience, 12000, 11000), 1);
    ck_assert_uint_eq(hear(&patience, 13000, 12000), 4);
    ck_assert_uint_eq(hear(&patience, 40000, 39500), 4);
    ck_assert_uint_eq(hear(&patience, 50000, 49800), 2);
    ck_assert_uint_eq(hear(&patience, 70000, 69800), 1);
}

TEST(one_pause_or_a_deaf_node_stretches_no_timeout)
{
    struct patience patience CLOSED_BY(patience_release) = {0};
    for (uint64_t echo = 10000; echo <= 20000; echo += 200) {
        ck_assert_uint_eq(hear(&patience, 20000, echo), 1);
    }
    for (uint64_t now = 20000; now < 40000; now += 200) {
        ck_assert_uint_eq(hear(&patience, now, 20000), 1);
    }
}
