/* A node receives the cluster's copy_rate in all copies, and half of that in those that may wait. */
#include "logd/cluster/copy_rate.h"
#include "tests/lib/test.h"

enum { SECONDS = 10, STEP_US = 100, ANSWER_US = 3000, MIB = 1 << 20, COPIES_MAX = 8 };

struct rates {
    unsigned urgent; /* MiB/s */
    unsigned slow;
};

/* The first `slow` copies may wait. They begin after an idle hour. */
static struct rates run(uint64_t mib_per_s, unsigned slow, unsigned urgent)
{
    const uint64_t begin_us = UINT64_C(3600) * 1000000;
    struct copy_rate rate = {0};
    uint64_t answer_us[COPIES_MAX] = {0};
    size_t piece = copy_rate_piece_bytes(mib_per_s * MIB);
    uint64_t bytes[2] = {0};
    for (uint64_t now_us = begin_us; now_us < begin_us + SECONDS * UINT64_C(1000000);
         now_us += STEP_US) {
        for (unsigned i = 0; i < slow + urgent; i++) {
            if (answer_us[i] == now_us) {
                copy_rate_count(&rate, mib_per_s * MIB, piece, i < slow);
                bytes[i < slow] += piece;
            } else if (answer_us[i] < now_us && copy_rate_allows(&rate, now_us, i < slow)) {
                copy_rate_ask(&rate, now_us, i < slow);
                answer_us[i] = now_us + ANSWER_US;
            }
        }
    }
    return (struct rates){(unsigned) (bytes[0] / MIB / SECONDS),
                          (unsigned) (bytes[1] / MIB / SECONDS)};
}

static void expect_near(unsigned rate, unsigned limit)
{
    ck_assert_uint_le(rate, limit);
    ck_assert_uint_ge(rate, limit - 2);
}

TEST(all_copies_of_a_node_share_one_rate)
{
    expect_near(run(64, 0, 1).urgent, 64);
    expect_near(run(64, 0, COPIES_MAX).urgent, 64);
}

TEST(copies_that_may_wait_get_half_of_the_rate)
{
    expect_near(run(64, 1, 0).slow, 32);
    expect_near(run(64, 4, 0).slow, 32);
    struct rates mixed = run(64, 4, 4);
    ck_assert_uint_le(mixed.slow, 32);
    expect_near(mixed.slow + mixed.urgent, 64);
}

TEST(copies_follow_a_lower_or_higher_rate)
{
    expect_near(run(8, 0, COPIES_MAX).urgent, 8);
    expect_near(run(8, 1, 0).slow, 4);
    expect_near(run(1000, 0, 1).urgent, 1000);
    expect_near(run(1000, 1, 0).slow, 500);
}
