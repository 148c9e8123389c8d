/* A slow rate, over restarts and changes of the leader. */
#include "logd/consumers/body.h"

#include "common/wire/bus.pb-c.h"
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

/* Commit without a consumer, let 40 minutes pass, and restart. */
static void commit_and_wait(uint64_t keep_ms)
{
    LOCAL_BUF(ask);
    VIEW_WRITE(&ask, log_group_control, .group_id = FAKE_GROUP,
               WITH_MESSAGE(control, group_control, .group = span_of("workers"),
                            .op = RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, .note = span_of("mine"),
                            .keep_ms = keep_ms));
    struct bus_message request =
        fake_message(RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, 1024, buf_span(&ask), true);
    fake_request(&talk_front, &request);
    fake_settle();
    fake.now_ms += UINT64_C(40) * MINUTE_MS;
    fake_restart(fake.log_count);
    groups_lead(fake.stream.groups);
    struct hosted *hosted = groups_find(fake.stream.groups, FAKE_GROUP);
    ck_assert(group_note_view(group_note(hosted->group)).has_text);
}

TEST(a_commit_neither_hastens_nor_delays_a_slow_rate)
{
    ck_assert_uint_eq(take(), 1);
    commit_and_wait(0);
    ck_assert_uint_eq(take(), 0);
    commit_and_wait(HOUR_MS);
    ck_assert_uint_eq(take(), 1);
}
