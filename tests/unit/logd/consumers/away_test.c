/* Members that return to their messages, also when the log has lost its last entries. */
#include "logd/consumers/away.h"

#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "logd/consumers/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

enum { RETURN_MS = 10000, SHARED = 0, EXCLUSIVE = 1, KEYED = 2 };

#define RANGE(field, from, to) WITH_MESSAGE(field, offset_range, .first = (from), .last = (to))

static uint32_t mode;
static uint32_t priority;
static bool is_transactional;
static bool is_plain; /* the member sends no Extend.busy, so its Holder is not noted at once */

static void ask(struct bus_link *link, uint64_t credit, struct comeback_view comeback)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_attach, .consumer = 1, .group_id = FAKE_GROUP,
               .group = span_of("workers"), WITH_MESSAGE(spec, group_spec, WITH(mode, mode)),
               .takes_skips = true, .tells_busy = !is_plain, .credit_messages = credit,
               .credit_bytes = 100 * credit * FAKE_RECORD, .return_ms = RETURN_MS,
               .priority = priority, .transactional = is_transactional, .comeback_view = &comeback);
    struct bus_message in =
        fake_message(RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, 1024, buf_span(&meta), true);
    fake.sent_seen = fake.sent_count;
    aways_restore(fake.stream.groups);
    fake_request(link, &in);
    fake_turn();
}

/* Returns the token of a member with credit for three messages. */
static uint64_t begin(uint32_t group_mode)
{
    mode = group_mode;
    fake.stream.has_keys = true;
    ask(&talk_front, 3, (struct comeback_view){0});
    fake_settle();
    return consume_ok_view(talk_expect_reply(0)).token;
}

static bool is_kept(struct comeback_view comeback)
{
    comeback.epoch = mode == EXCLUSIVE;
    ask(&talk_front, 0, comeback);
    return consume_ok_view(talk_expect_reply(0)).kept;
}

static uint64_t held_by(struct bus_link *link)
{
    fake_settle();
    fake.sent_seen = fake.sent_count;
    return ranges_total(talk_member(link, 1)->share.held);
}

static void return_after_crash(uint32_t group_mode, bool is_logged)
{
    uint64_t token = begin(group_mode);
    size_t entries = fake.log_count;
    talk_publish(3);
    ck_assert_uint_eq(held_by(&talk_front), 3);
    fake_restart(is_logged ? fake.log_count : entries);
    ask(&talk_other, 10, (struct comeback_view){0});
    ck_assert(
        is_kept((struct comeback_view){.token = token, RANGE(done, 1, 1), RANGE(held, 2, 2)}));
    ck_assert_uint_eq(held_by(&talk_front), 1);
    ck_assert_uint_eq(held_by(&talk_other), mode != EXCLUSIVE);
    ck_assert_uint_eq(talk_info(GROUP_INFO__FLOOR), 1);
    ck_assert_uint_eq(fake_counter("railgun_group_check_errors_total"), 0);
}

TEST(a_member_returns_to_its_messages_also_if_the_log_lacks_their_delivery)
{
    for (uint32_t i = 0; i < 6; i++) {
        return_after_crash(i / 2, i % 2 == 0);
        fake_stop();
        fake = (struct fake){0};
        fake_start();
    }
}

TEST(a_member_that_stays_away_loses_its_messages_and_its_token)
{
    uint64_t token = begin(KEYED);
    talk_publish(3);
    fake_settle();
    groups_link_down(fake.stream.groups, &talk_front);
    ask(&talk_other, 10, (struct comeback_view){0});
    ck_assert_uint_eq(ranges_total(talk_member(&talk_other, 1)->share.held), 0);
    fake.now_ms += RETURN_MS;
    ck_assert_uint_eq(held_by(&talk_other), 3);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(held, 1, 3)}));
}

TEST(acknowledgements_from_before_a_seek_do_not_count_after_it)
{
    uint64_t token = begin(SHARED);
    struct hosted *hosted = groups_find(fake.stream.groups, FAKE_GROUP);
    talk_publish(3);
    fake_settle();
    group_seek(hosted->group, 0);
    aways_tell_seek(fake.stream.groups, hosted);
    talk_credit(&talk_front, 1, 3, 0);
    fake_settle();
    fake_restart(fake.log_count);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(done, 1, 3)}));
    ck_assert_uint_eq(held_by(&talk_front), 0);
    ck_assert_uint_eq(talk_info(GROUP_INFO__FLOOR), 0);
}

TEST(in_strict_order_nobody_keeps_a_message_after_one_that_comes_again)
{
    uint64_t token = begin(EXCLUSIVE);
    talk_publish(3);
    fake_settle();
    fake_restart(fake.log_count);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(held, 2, 3)}));
}

TEST(in_strict_order_all_that_follows_a_lost_acknowledgement_comes_again)
{
    uint64_t token = begin(EXCLUSIVE);
    talk_publish(3);
    fake_settle();
    fake_restart(fake.log_count);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(done, 2, 3)}));
    talk_credit(&talk_front, 1, 3, 300 * FAKE_RECORD);
    fake.now_ms += RETURN_MS;
    ck_assert_uint_eq(held_by(&talk_front), 3);
}

/* frontd names the messages of an unanswered sync Ack as held, but a later Ack was answered.
 * If the held messages stayed open, the next active member would get offset 1, then offset 4. */
TEST(in_strict_order_a_later_acknowledgement_covers_the_messages_of_an_unanswered_one)
{
    uint64_t token = begin(EXCLUSIVE);
    talk_publish(3);
    fake_settle();
    fake_restart(fake.log_count);
    ck_assert(
        is_kept((struct comeback_view){.token = token, RANGE(held, 1, 1), RANGE(done, 2, 3)}));
    ck_assert_uint_eq(held_by(&talk_front), 0);
    ck_assert_uint_eq(talk_info(GROUP_INFO__FLOOR), 3);
}

/* The acknowledgements of a transactional consumer cover no earlier messages. */
TEST(in_strict_order_an_acknowledgement_counts_after_a_message_that_is_kept)
{
    is_transactional = true;
    uint64_t token = begin(EXCLUSIVE);
    talk_publish(3);
    fake_settle();
    fake_restart(fake.log_count);
    ck_assert(
        is_kept((struct comeback_view){.token = token, RANGE(held, 1, 1), RANGE(done, 2, 3)}));
    talk_credit(&talk_front, 1, 3, 300 * FAKE_RECORD);
    ck_assert_uint_eq(held_by(&talk_front), 1);
}

TEST(a_returning_member_settles_nothing_that_came_after_the_last_leader)
{
    uint64_t token = begin(SHARED);
    talk_publish(3);
    fake_settle();
    fake_restart(fake.log_count);
    aways_restore(fake.stream.groups);
    talk_publish(3);
    ck_assert(is_kept((struct comeback_view){
        .token = token, RANGE(done, 1, GROUP_OFFSET_MAX), RANGE(held, 9, UINT64_MAX)}));
    ck_assert_uint_eq(held_by(&talk_front), 0);
    ck_assert_uint_eq(talk_info(GROUP_INFO__FLOOR), 3);
}

TEST(a_member_gets_its_first_message_when_the_log_has_its_holder)
{
    is_plain = true;
    uint64_t token = begin(SHARED);
    size_t entries = fake.log_count;
    talk_publish(3);
    fake_turn();
    ck_assert_uint_eq(ranges_total(talk_member(&talk_front, 1)->share.held), 0);
    ck_assert_uint_eq(fake.log_count, entries + 1);
    ck_assert_uint_eq(held_by(&talk_front), 3);
    fake_restart(entries + 1);
    ck_assert(is_kept((struct comeback_view){.token = token, RANGE(held, 1, 3)}));
    ck_assert_uint_eq(held_by(&talk_front), 3);
}

TEST(a_member_gets_messages_although_the_log_has_no_room_for_its_holder)
{
    is_plain = true;
    (void) begin(SHARED);
    fake.propose_error = ERR_STORAGE_FULL;
    talk_publish(3);
    fake_turn();
    fake_turn();
    ck_assert_uint_eq(ranges_total(talk_member(&talk_front, 1)->share.held), 3);
}

TEST(a_returning_member_repeats_a_delay_that_was_lost)
{
    struct nack_view nack = {RANGE(range, 2, 2), .delay_ms = 60000};
    for (int has_crashed = 0; has_crashed < 2; has_crashed++) {
        uint64_t token = begin(SHARED);
        size_t entries = fake.log_count;
        talk_publish(3);
        ck_assert_uint_eq(held_by(&talk_front), 3);
        if (has_crashed) {
            fake_restart(entries);
        } else {
            groups_link_down(fake.stream.groups, &talk_front);
        }
        ck_assert(is_kept(
            (struct comeback_view){.token = token, RANGE(held, 1, 1), .nacks_view = &nack}));
        struct group_numbers numbers =
            group_numbers(groups_find(fake.stream.groups, FAKE_GROUP)->group);
        ck_assert_uint_eq(numbers.held, 1);
        ck_assert_uint_eq(numbers.delayed, 1);
        fake_stop();
        fake = (struct fake){0};
        fake_start();
    }
}

TEST(a_consumer_whose_member_has_ended_loses_nothing_if_all_its_messages_are_settled)
{
    uint64_t token = begin(SHARED);
    talk_publish(3);
    ck_assert_uint_eq(held_by(&talk_front), 3);
    talk_ack(&talk_front, 1, 1, 2, false);
    talk_nack(&talk_front, 1, 3, 0, false);
    groups_link_down(fake.stream.groups, &talk_front);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(done, 1, 3)}));
    ck_assert(is_kept((struct comeback_view){.token = token, RANGE(done, 1, 2)}));
}

TEST(a_consumer_that_has_missed_a_seek_does_not_keep_the_skipped_messages)
{
    uint64_t token = begin(SHARED);
    struct hosted *hosted = groups_find(fake.stream.groups, FAKE_GROUP);
    talk_publish(3);
    fake_settle();
    groups_link_down(fake.stream.groups, &talk_front);
    group_seek(hosted->group, 3);
    aways_tell_seek(fake.stream.groups, hosted);
    ck_assert(!is_kept((struct comeback_view){.token = token, RANGE(held, 1, 3)}));
}

/* Is the consumer still active at a new leader, although its frontd knows of no handover, and a
 * consumer with a higher priority has come back first? */
static bool stays_active(bool was_handed_over)
{
    uint64_t token = begin(EXCLUSIVE);
    fake_restart(fake.log_count);
    fake.stream.was_handed_over = was_handed_over;
    groups_lead(fake.stream.groups);
    priority = 5;
    ask(&talk_other, 3, (struct comeback_view){WITH(epoch, 0)});
    priority = 0;
    ask(&talk_front, 3, (struct comeback_view){.token = token, .epoch = 1});
    fake_settle();
    fake.now_ms += 5000;
    fake_settle();
    struct member *member = talk_member(&talk_front, 1);
    ck_assert(!group_is_vacant(member->hosted->group));
    return group_member_is_active(member->hosted->group, &member->share);
}

TEST(a_handover_keeps_the_active_consumer_also_if_its_announcement_comes_too_late)
{
    ck_assert(stays_active(true));
}

TEST(a_failover_activates_the_consumer_with_the_highest_priority)
{
    ck_assert(!stays_active(false));
}
