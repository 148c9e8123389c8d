/* A rate, with takers that are late and leaders that change. */
#include "logd/group/rate.h"

#include "common/base/mem.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

enum { DELIVERIES = 40000, LATE_MS_MAX = 150 };

static const struct group_rate rates[] = {{1000, 1000}, {50, 1000},   {3, 1000},
                                          {100, 60000}, {1, 3600000}, {5000, 10000}};

/* Fails if a window has too many. Returns the percentage of the rate that was reached. */
static uint64_t run(struct group_rate rate, uint64_t late_ms_max, bool has_restarts)
{
    static uint64_t times_ms[DELIVERIES];
    struct group_bucket *bucket = NULL;
    struct prng prng;
    uint64_t now_ms = 0;
    uint64_t excess = 0;
    prng_init(&prng, test_seed());
    for (uint64_t count = 0; count < DELIVERIES;) {
        now_ms += group_bucket_wait_ms(bucket, rate, now_ms) + prng_below(&prng, late_ms_max + 1);
        do {
            group_bucket_take(&bucket, rate, now_ms, 1);
            excess += count >= rate.count && now_ms - times_ms[count - rate.count] < rate.per_ms;
            times_ms[count++] = now_ms;
        } while (count < DELIVERIES && group_bucket_tokens(bucket, rate, now_ms) != 0);
        if (has_restarts && prng_below(&prng, 20) == 0) {
            uint64_t ago_ms = prng_below(&prng, 400);
            now_ms += ago_ms;
            group_bucket_restart(&bucket, rate, now_ms, ago_ms);
        }
    }
    mem_free(bucket);
    ck_assert_uint_eq(excess, 0);
    return DELIVERIES * rate.per_ms * 100 / rate.count / (now_ms + 1);
}

TEST(a_late_group_nearly_reaches_its_rate_and_no_window_has_more)
{
    for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
        ck_assert_uint_ge(run(rates[i], 0, false), 98);
        ck_assert_uint_ge(run(rates[i], LATE_MS_MAX, false), 85);
        ck_assert_uint_le(run(rates[i], LATE_MS_MAX, true), 100);
    }
}
