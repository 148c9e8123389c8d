/* Checks which clock each function uses. */
#include "logd/base/core.h"

#include "logd/stream/stream.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/wished.h"

TEST(entries_of_a_turn_share_one_time_but_delays_use_the_current_time)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    uint64_t stamp_us = logd_now(node.logd).real_us;
    wished_time.real_us += 50000;
    ck_assert_uint_eq(logd_now(node.logd).real_us, stamp_us);
    ck_assert_uint_eq(stream_wait_ms(node_stream(&node, NODE_STREAM)), wished_time.real_us / 1000);
}
