/* pace: which disks lag. */
#include "logd/cluster/pace.h"

#include "tests/lib/test.h"

/* One sync before each look. Returns whether the disk lags afterwards. */
static bool lags_after(struct pace *pace, unsigned looks, uint64_t own_ms, uint64_t others_ms,
                       uint64_t bytes)
{
    struct journal_stats stats = pace->before;
    for (unsigned i = 0; i < looks; i++) {
        stats.rounds++;
        stats.bytes += bytes;
        stats.sync_us_total += own_ms * 1000;
        pace_look(pace, &stats, others_ms * 1000);
    }
    return pace->lags;
}

TEST(a_disk_lags_if_its_syncs_stay_far_slower_than_those_of_the_others_or_very_slow)
{
    ck_assert(lags_after(&(struct pace){0}, 10, 50, 1, 0));
    ck_assert(lags_after(&(struct pace){0}, 10, 800, 0, 0));
    ck_assert(!lags_after(&(struct pace){0}, 5, 1500, 1, 0));
    ck_assert(!lags_after(&(struct pace){0}, 99, 15, 1, 0));
    ck_assert(!lags_after(&(struct pace){0}, 99, 150, 60, 0));
    ck_assert(!lags_after(&(struct pace){0}, 99, 150, 0, 0));
    ck_assert(!lags_after(&(struct pace){0}, 99, 150, 1, 4 << 20));
}

TEST(only_many_quick_syncs_clear_a_disk_that_lags)
{
    struct pace pace = {0};
    ck_assert(lags_after(&pace, 99, 150, 1, 0));
    for (unsigned i = 0; i < 1000; i++) {
        pace_look(&pace, &pace.before, 1000);
    }
    ck_assert_uint_eq(pace.sync_us, 0);
    ck_assert(lags_after(&pace, 5, 1, 1, 0));
    ck_assert(!lags_after(&pace, 5, 1, 1, 0));
}
