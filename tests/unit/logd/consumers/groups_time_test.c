/* Consumer groups and time: deadlines, consumers that get nothing, unused groups. */
#include "logd/consumers/groups.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/scan.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

TEST(a_deadline_takes_messages_back_and_can_be_extended)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_ack_wait_ms = 1;
    spec.ack_wait_ms = 3000;
    talk_publish(2);
    talk_attach_with(&talk_front, 5, 2, &spec, 1);
    (void) talk_expect_reply(0);
    (void) talk_expect_deliver(&talk_front, 5, 1, 2);
    uint64_t due = fake.flush_at;
    ck_assert_uint_le(due, fake.now_ms + 3000);
    fake.now_ms = due - 100;
    Railgun__Extend extend = RAILGUN__EXTEND__INIT;
    Railgun__OffsetRange range = RAILGUN__OFFSET_RANGE__INIT;
    Railgun__OffsetRange *ranges[] = {&range};
    struct buf meta = {0};
    range.has_first = range.has_last = 1;
    range.first = range.last = 2;
    extend.n_ranges = 1;
    extend.ranges = ranges;
    scan_pack(&meta, &extend.base);
    struct bus_message in =
        fake_message(RAILGUN__BUS_TYPE__BUS_LOG_EXTEND, 5, buf_span(&meta), false);
    member_handle_extend(talk_member(&talk_front, 5), &in);
    buf_release(&meta);
    fake_turn();
    ck_assert_uint_eq(fake.flush_at, due);
    fake.now_ms = due - 1;
    fake_turn();
    talk_expect_silence();
    fake.now_ms = due;
    fake_turn();
    const struct fake_sent *event = talk_expect_event(RAILGUN__BUS_TYPE__BUS_LOG_EVENT, 5);
    ck_assert_uint_eq(fake_number(buf_span(&event->meta), 1),
                      RAILGUN__GROUP_EVENT__TYPE__EVENT_DEADLINE);
    ck_assert_uint_eq(fake_number(fake_bytes(buf_span(&event->meta), 2), 2), 1);
    ck_assert_uint_eq(fake.events[RAILGUN__EVENT__TYPE__DEADLINE], 1);
    talk_credit(&talk_front, 5, 1, FAKE_RECORD);
    fake_turn();
    struct span again = fake_bytes(talk_expect_deliver(&talk_front, 5, 1, 1), 5);
    ck_assert_uint_eq(fake_number(again, 3), 2);
    ck_assert_uint_eq(fake_number(again, 4), 0); /* the member held another message, too */
}

TEST(a_consumer_that_gets_nothing_is_attached_again)
{
    talk_begin(10);
    (void) talk_expect_deliver(&talk_front, 5, 1, 10);
    talk_front.is_full = true;
    talk_credit(&talk_front, 5, 5, 5 * FAKE_RECORD);
    fake_turn(); /* the link is blocked, and groups_link_ready is never called */
    talk_front.is_full = false;
    uint64_t at = fake.now_ms + 5000;
    fake.now_ms = at - 1;
    fake_turn();
    talk_expect_silence();
    fake.now_ms = at;
    fake_turn();
    (void) talk_expect_deliver(&talk_front, 5, 11, 5);
    ck_assert_uint_eq(fake_counter("railgun_group_reattached_total"), 1);
    ck_assert_uint_eq(fake.events[RAILGUN__EVENT__TYPE__REATTACHED], 1);
}

TEST(a_full_link_does_not_count_as_a_consumer_that_gets_nothing)
{
    talk_begin(10);
    (void) talk_expect_deliver(&talk_front, 5, 1, 10);
    talk_front.is_full = true;
    talk_credit(&talk_front, 5, 5, 5 * FAKE_RECORD);
    fake_turn();
    for (unsigned i = 0; i < 4; i++) {
        fake.now_ms += 5000;
        fake_turn();
        talk_expect_silence();
    }
    talk_front.is_full = false;
    groups_link_ready(fake.stream.groups, &talk_front);
    fake_turn();
    (void) talk_expect_deliver(&talk_front, 5, 11, 5);
    ck_assert_uint_eq(fake_counter("railgun_group_reattached_total"), 0);
}

/* The object store may take long to send a record. */
TEST(a_group_that_waits_for_a_record_does_not_count_as_one_that_gets_nothing)
{
    fake.stream.is_away = true;
    talk_begin(10);
    for (unsigned i = 0; i < 4; i++) {
        uint64_t reads = fake.stream.reads;
        ck_assert_uint_le(fake.flush_at, fake.now_ms + 5000); /* it asks again by itself */
        fake.now_ms += 5000;
        fake_turn();
        talk_expect_silence();
        ck_assert_uint_gt(fake.stream.reads, reads);
    }
    fake.stream.is_away = false;
    fake.now_ms += 5000;
    fake_turn();
    (void) talk_expect_deliver(&talk_front, 5, 1, 10);
    ck_assert_uint_eq(fake_counter("railgun_group_reattached_total"), 0);
}

TEST(an_unused_group_is_deleted_and_accepts_no_consumers_meanwhile)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_inactive_ttl_ms = 1;
    spec.inactive_ttl_ms = 60000;
    talk_publish(2);
    talk_attach_with(&talk_front, 5, 2, &spec, 1);
    (void) talk_expect_reply(0);
    (void) talk_expect_deliver(&talk_front, 5, 1, 2);
    fake.now_ms += 200000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, 0); /* the group has a member */
    talk_detach(&talk_front, 5, false);
    (void) talk_expect_reply(0);
    fake_turn();
    fake.now_ms += 59000;
    fake_turn();
    talk_attach_with(&talk_front, 6, 0, &spec, 1); /* the consumer joins just in time */
    (void) talk_expect_reply(0);
    talk_detach(&talk_front, 6, false);
    (void) talk_expect_reply(0);
    fake.now_ms += 59000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, 0);
    fake.now_ms += 1001;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, FAKE_GROUP);
    talk_attach_with(&talk_front, 7, 1, &spec, 1);
    (void) talk_expect_reply(ERR_OVERLOADED);
    fake.expired_group = 0;
    fake.now_ms += 2000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, FAKE_GROUP); /* the deletion was requested again */
    groups_expiry_refused(fake.stream.groups, FAKE_GROUP);
    talk_attach_with(&talk_front, 7, 1, &spec, 1);
    (void) talk_expect_reply(0);
}

/* Add a consumer to a group that is deleted after a second without consumers. */
static void join_short_lived(uint64_t consumer)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_inactive_ttl_ms = 1;
    spec.inactive_ttl_ms = 1000;
    talk_attach_with(&talk_front, consumer, 0, &spec, 1);
    (void) talk_expect_reply(0);
}

/* Start with a group whose only consumer has just left. */
static void begin_unused(void)
{
    join_short_lived(5);
    talk_detach(&talk_front, 5, false);
    (void) talk_expect_reply(0);
    fake_turn();
}

/* The only consumer of a group with these labels delays two messages, the longer for 100 s, and
 * leaves. */
static void leave_delayed(char *labels, bool is_kept)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_inactive_ttl_ms = 1;
    spec.inactive_ttl_ms = 20000;
    spec.labels = labels;
    spec.has_kept_while_delayed = spec.kept_while_delayed = is_kept;
    talk_publish(2);
    talk_attach_with(&talk_front, 5, 2, &spec, 1);
    talk_nack(&talk_front, 5, 1, 100000, false);
    talk_nack(&talk_front, 5, 2, 5000, false);
    talk_detach(&talk_front, 5, false);
    fake_turn();
}

static void expect_deletion_after(uint64_t ms)
{
    fake.now_ms += ms - 1000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, 0);
    fake.now_ms += 1001;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, FAKE_GROUP);
}

TEST(a_consumer_of_jetstream_is_in_use_until_its_last_message_is_due)
{
    leave_delayed((char[]){"team=a\nnats.config={}"}, false);
    expect_deletion_after(120000);
}

TEST(a_group_with_kept_while_delayed_needs_no_label_for_that)
{
    leave_delayed((char[]){"team=a"}, true);
    expect_deletion_after(120000);
}

TEST(delayed_messages_keep_no_native_group)
{
    leave_delayed((char[]){"team=a"}, false);
    expect_deletion_after(20000);
}

TEST(a_clean_stop_deletes_no_group)
{
    begin_unused();
    (void) groups_flush(fake.stream.groups, fake.now_ms + 60000);
    (void) groups_flush(fake.stream.groups, UINT64_MAX);
    ck_assert_uint_eq(fake.expired_group, 0);
}

TEST(consumers_have_time_to_come_back_when_their_server_restarts)
{
    begin_unused();
    groups_link_down(fake.stream.groups, &talk_front);
    fake.now_ms += 10000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, 0);
    fake.now_ms += 60000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, FAKE_GROUP);
}

TEST(an_unused_group_can_be_joined_while_raftd_is_away)
{
    begin_unused();
    fake.is_catalog_away = true;
    fake.now_ms += 60000;
    fake_turn();
    join_short_lived(6);
    fake.is_catalog_away = false;
    fake.now_ms += 60000;
    fake_turn();
    ck_assert_uint_eq(fake.expired_group, 0); /* the group is in use */
}

/* An older version stored due times as times of the wall clock. */
TEST(a_delay_stored_with_the_clock_a_year_ahead_does_not_last_a_year)
{
    const uint64_t year_ms = UINT64_C(365) * 86400 * 1000;
    talk_begin(2);
    (void) talk_expect_deliver(&talk_front, 5, 1, 2);
    fake.now_ms += year_ms;
    talk_nack(&talk_front, 5, 1, 2000, false);
    (void) talk_expect_reply(0);
    fake_turn();
    fake.now_ms -= year_ms;
    ck_assert_uint_ne(fake_entries(), 0);
    fake_restart(fake.log_count);
    talk_attach(&talk_front, 6, (struct talk_want){.messages = 1});
    fake_turn();
    (void) talk_expect_reply(0);
    (void) talk_expect_deliver(&talk_front, 6, 1, 1);
}
