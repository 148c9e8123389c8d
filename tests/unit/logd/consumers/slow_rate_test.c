/* A slow rate, over restarts and changes of the leader. */
#include "logd/consumers/body.h"

#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

enum { MINUTE_MS = 60000, HOUR_MS = 3600000, CONSUMER = 5 };

/* How many messages a consumer gets at once. */
static uint64_t take(void)
{
    uint64_t before = fake_counter("railgun_group_delivered_records_total");
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_rate = spec.has_rate_per_ms = 1;
    spec.rate = 1;
    spec.rate_per_ms = HOUR_MS;
    talk_attach_with(&talk_front, CONSUMER, 10, &spec, 1);
    talk_publish(3);
    fake_settle();
    talk_detach(&talk_front, CONSUMER, false);
    fake_settle();
    return fake_counter("railgun_group_delivered_records_total") - before;
}

TEST(new_leaders_neither_starve_a_slow_rate_nor_exceed_it)
{
    for (unsigned i = 0; i < 10; i++) {
        bool is_due = i % 3 == 0;
        ck_assert_uint_eq(take(), is_due);
        fake.now_ms += UINT64_C(25) * MINUTE_MS;
        if (i % 2 == 0) {
            fake_restart(fake.log_count);
        } else {
            groups_follow(fake.stream.groups);
        }
        groups_lead(fake.stream.groups);
    }
}
