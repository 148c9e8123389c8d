/* Streams with many groups: idle ones cost nothing, and none misses its work. */
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/short_stints.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

enum { IDLE = 100, CONSUMER = 5 };

static void attach(uint64_t consumer, uint64_t group, const char *filter)
{
    talk_attach(&talk_front, consumer,
                (struct talk_want){.group = group, .messages = 1000, .filter = filter});
    fake_settle();
    (void) talk_expect_reply(0);
}

static void begin_beside_idle_groups(const char *filter)
{
    fake.stream.has_keys = true;
    for (uint64_t i = 1000; i < 1000 + IDLE; i++) {
        attach(i, i, "other.#");
    }
    talk_publish(1);
    fake_settle();
    attach(CONSUMER, FAKE_GROUP, filter);
}

static void publish(uint64_t count)
{
    talk_publish(count);
    fake_turn();
}

TEST(a_busy_group_does_not_wake_the_others)
{
    begin_beside_idle_groups(NULL);
    (void) talk_expect_deliver(&talk_front, CONSUMER, 1, 1);
    fake.ticks = fake.stream.reads = 0;
    for (uint64_t offset = 2; offset <= 10; offset++) {
        publish(1);
        (void) talk_expect_deliver(&talk_front, CONSUMER, offset, 1);
        talk_ack(&talk_front, CONSUMER, offset, offset, false);
        (void) talk_expect_reply(0);
        fake_turn();
    }
    ck_assert_uint_lt(fake.ticks, IDLE);
    fake_settle();
    ck_assert_uint_lt(fake.stream.reads, IDLE);
    uint64_t settled;
    talk_ack(&talk_front, CONSUMER, 1, 1, false);
    fake_settle();
    ck_assert_uint_eq(groups_settled_upto(fake.stream.groups, &settled), IDLE + 1);
    ck_assert_uint_eq(settled, 10);
    ck_assert_uint_eq(fake.flush_at, UINT64_MAX);
}

TEST(each_kind_of_filter_gets_its_record_at_once)
{
    const char *filters[] = {"k.10.x",   "k.20.*",   "k.30.x.#", "*.40.x",
                             "k.#.50.x", "a,k.60.x", " k.70.x "};
    begin_beside_idle_groups("none");
    for (uint64_t i = 1; i <= 7; i++) {
        attach(10 * i, i, filters[i - 1]);
    }
    for (uint64_t i = 1; i <= 7; i++) {
        publish(5);
        talk_expect_silence();
        publish(5);
        (void) talk_expect_deliver(&talk_front, 10 * i, 10 * i, 1);
    }
    ck_assert_uint_eq(talk_info(GROUP_INFO__LAG), 0);
}

TEST(groups_that_a_turn_has_no_time_for_are_served_in_the_next_ones)
{
    enum { GROUPS = 20 };
    for (uint64_t i = 1; i <= GROUPS; i++) {
        attach(i, i, NULL);
    }
    short_stints_start(1);
    turns_begin(short_stints_read_us());
    publish(1);
    ck_assert_uint_lt(fake_counter("railgun_group_delivered_records_total"), GROUPS / 2);
    for (unsigned i = 0; i < GROUPS; i++) {
        fake.now_ms++;
        fake_turn();
    }
    turns_stop();
    ck_assert_uint_eq(fake_counter("railgun_group_delivered_records_total"), GROUPS);
}

TEST(records_that_cannot_be_read_yet_are_not_passed)
{
    begin_beside_idle_groups("k.5.x");
    fake.stream.is_away = true;
    publish(10);
    fake.stream.is_away = false;
    publish(1);
    fake_settle();
    (void) talk_expect_deliver(&talk_front, CONSUMER, 5, 1);
}

TEST(a_delay_ends_and_a_full_link_goes_on_beside_idle_groups)
{
    begin_beside_idle_groups("k.2.x");
    talk_front.is_full = true;
    publish(1);
    talk_front.is_full = false;
    groups_link_ready(fake.stream.groups, &talk_front);
    fake_turn();
    (void) talk_expect_deliver(&talk_front, CONSUMER, 2, 1);
    talk_nack(&talk_front, CONSUMER, 2, 5000, false);
    fake_settle();
    ck_assert_uint_eq(fake_counter("railgun_group_redelivered_records_total"), 1);
}

TEST(a_new_filter_gets_the_records_that_came_during_the_sleep)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    begin_beside_idle_groups("none");
    pb_append_bytes(&spec, GROUP_SPEC__FILTER, span_of("k.5.x"));
    (void) groups_configure(fake.stream.groups, FAKE_GROUP, span_of("workers"), buf_span(&spec), 9);
    publish(10);
    fake_settle();
    (void) talk_expect_deliver(&talk_front, CONSUMER, 5, 1);
}

TEST(removed_records_that_nobody_wanted_are_no_gap)
{
    begin_beside_idle_groups("none");
    publish(10);
    groups_before_trim(fake.stream.groups, fake.stream.next);
    fake_restart(fake.log_count);
    fake.stream.first = fake.stream.next;
    groups_trim(fake.stream.groups, fake.stream.first, false);
    ck_assert_uint_eq(fake.events[RAILGUN__EVENT__TYPE__GAP], 0);
}

TEST(records_that_were_acknowledged_just_before_their_removal_are_no_gap)
{
    attach(CONSUMER, FAKE_GROUP, NULL);
    publish(10);
    (void) talk_expect_deliver(&talk_front, CONSUMER, 1, 10);
    talk_ack(&talk_front, CONSUMER, 1, 10, false);
    (void) talk_expect_reply(0);
    groups_before_trim(fake.stream.groups, fake.stream.next);
    fake_restart(fake.log_count);
    fake.stream.first = fake.stream.next;
    groups_trim(fake.stream.groups, fake.stream.first, false);
    ck_assert_uint_eq(fake.events[RAILGUN__EVENT__TYPE__GAP], 0);
}
