/* Operators pause or seek groups that nobody has consumed from. This creates the group. */
#include "logd/consumers/groups.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/scan.h"
#include "logd/base/kinds.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

enum { NOWHERE = 999999 };
enum { PAUSE = 1, RESUME = 2, SEEK = 3, RELEASE = 4 };
enum { OK_FLOOR = 1, OK_RELEASED = 2, OK_CHANGED = 3, INFO_FLOOR = 5, INFO_PAUSED = 20 };

/* `to` is the offset of a seek. Without `spec`, the request is like that of an older frontd. */
static void control_as(int op, uint64_t to, Railgun__GroupSpec *spec)
{
    Railgun__LogGroupControl message = RAILGUN__LOG_GROUP_CONTROL__INIT;
    Railgun__GroupControl control = RAILGUN__GROUP_CONTROL__INIT;
    Railgun__Start start = RAILGUN__START__INIT;
    struct buf meta CLOSED_BY(buf_release) = {0};
    message.has_group_id = 1;
    message.group_id = FAKE_GROUP;
    message.control = &control;
    message.spec = spec;
    control.group = (char *) (uintptr_t) "workers";
    control.has_op = 1;
    control.op = (Railgun__GroupControl__Op) op;
    if (op == SEEK) {
        start.has_at = start.has_offset = 1;
        start.at = RAILGUN__START__AT__AT_OFFSET;
        start.offset = to;
        control.to = to != NOWHERE ? &start : NULL;
    }
    scan_pack(&meta, &message.base);
    struct bus_message in =
        fake_message(RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, 1024, buf_span(&meta), true);
    fake_request(NULL, &in);
}

static void control(int op, uint64_t to)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    control_as(op, to, &spec);
}

TEST(an_operator_and_a_consumer_may_create_a_group_at_the_same_time)
{
    talk_publish(100);
    control(SEEK, 41);
    talk_attach(&talk_front, 5, (struct talk_want){.messages = 10});
    control(PAUSE, 0);
    talk_expect_silence();
    ck_assert_uint_eq(fake_entries(), 1); /* one log entry for all requests */
    fake_settle();
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), 3),
                      0); /* ConsumeOk: this consumer did not create the group */
    (void) talk_expect_event(RAILGUN__BUS_TYPE__BUS_LOG_EVENT, 5);
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_FLOOR), 40);
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_CHANGED), 1);
    talk_expect_silence(); /* nothing is delivered */
    control(RESUME, 0);
    fake_settle();
    (void) talk_expect_event(RAILGUN__BUS_TYPE__BUS_LOG_EVENT, 5);
    (void) talk_expect_deliver(&talk_front, 5, 41, 10);
}

TEST(a_group_created_by_an_operator_survives_a_restart)
{
    talk_publish(100);
    control(SEEK, 61);
    fake_settle();
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_FLOOR), 60);
    control(PAUSE, 0);
    fake_settle();
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_CHANGED), 1);
    fake_restart(fake.log_count);
    ck_assert_uint_eq(talk_info(INFO_FLOOR), 60);
    ck_assert_uint_eq(talk_info(INFO_PAUSED), 1);
}

TEST(resume_and_release_do_nothing_before_anybody_has_consumed)
{
    talk_publish(100);
    control(RESUME, 0);
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_CHANGED), 0);
    control(RELEASE, 0);
    ck_assert_uint_eq(fake_number(talk_expect_reply(0), OK_RELEASED), 0);
    control(0, 0);
    (void) talk_expect_reply(ERR_BAD_REQUEST);
    control(5, 0);
    (void) talk_expect_reply(ERR_BAD_REQUEST);
    control_as(PAUSE, 0, NULL);
    (void) talk_expect_reply(ERR_NOT_FOUND);
    ck_assert_uint_eq(fake_entries(), 0);
}

TEST(an_operator_is_told_why_a_group_cannot_be_created)
{
    talk_publish(100);
    control(SEEK, 102);
    (void) talk_expect_reply(ERR_OUT_OF_RANGE);
    fake.propose_error = ERR_STORAGE_FULL;
    control(PAUSE, 0);
    (void) talk_expect_reply(ERR_STORAGE_FULL);
    fake.propose_error = 0;
    ck_assert_uint_eq(fake_entries(), 0);
    control(PAUSE, 0);
    /* the group is deleted while its entry is being written */
    groups_drop(fake.stream.groups, FAKE_GROUP);
    fake_settle();
    (void) talk_expect_reply(0); /* the group was paused, and then deleted */
    control(PAUSE, 0);
    (void) talk_expect_reply(ERR_NOT_FOUND);
}

TEST(requests_that_wait_for_a_new_group_end_when_the_stream_is_deleted)
{
    talk_publish(100);
    control(PAUSE, 0);
    groups_cancel(fake.stream.groups, ERR_STREAM_DELETED);
    (void) talk_expect_reply(ERR_STREAM_DELETED);
    fake_settle();
    talk_expect_silence();
}

TEST(a_seek_without_a_position_is_refused)
{
    talk_begin(10);
    (void) talk_expect_deliver(&talk_front, 5, 1, 10);
    control(SEEK, NOWHERE);
    (void) talk_expect_reply(ERR_BAD_REQUEST);
    control(SEEK, 0);
    (void) talk_expect_reply(ERR_BAD_REQUEST);
    talk_expect_silence(); /* the consumer keeps the messages that it holds */
}
