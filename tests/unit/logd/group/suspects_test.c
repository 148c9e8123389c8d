/* The single rules for suspects and failures. crashes_test.c tries them together. */
#include "logd/group/counts.h"
#include "tests/unit/logd/group/queue.h"

/* Returns how many messages the member has got. */
static uint64_t deliver(struct group *group, uint64_t end)
{
    struct group_page page;
    uint64_t count = 0;
    while (group_next(group, end, &page)) {
        (void) group_delivered(group, &page, page.records_max, page.records_max);
        count += page.records_max;
    }
    return count;
}

static void join(struct group *group, struct group_member *member, bool tells_busy)
{
    static uint64_t number;
    group_join(group, member, ++number);
    member->tells_busy = tells_busy;
    group_grant(group, member, 1000, 1000);
}

static void crash_with(struct group *group, uint64_t end, uint64_t expected)
{
    struct group_member member;
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, end), expected);
    group_leave(group, &member, true);
    commit(group);
}

TEST(members_without_an_identity_get_suspects_one_at_a_time)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    static struct group_member members[2];
    crash_with(group, 11, 10);
    crash_with(group, 11, 10);
    join(group, &members[0], true);
    join(group, &members[1], true);
    ck_assert_uint_eq(deliver(group, 11), 2);
    report(group, &members[0], GROUP_ACK, 1, 1);
    ck_assert_uint_eq(deliver(group, 11), 1);
}

/* One life of a worker with today's library, in a stream of 100 messages. */
struct life {
    uint64_t identity;
    uint64_t first; /* it begins these messages, and is lost */
    uint64_t last;
};

/* Returns whether it had to wait for its messages. */
static bool live(struct group *group, uint64_t *now_ms, struct life life)
{
    struct group_member member;
    struct range held;
    bool has_waited = false;
    join(group, &member, true);
    group_identify(group, &member, life.identity);
    *now_ms += 1000;
    group_tick(group, *now_ms, *now_ms);
    (void) deliver(group, 101);
    report(group, &member, GROUP_ACK, 1, life.first - 1);
    for (uint64_t offset = life.first; offset <= life.last; offset++) {
        group_set_busy(group, &member, false, 0);
        if (!ranges_find(member.held, offset, &held)) {
            has_waited = true;
            *now_ms += ISOLATE_MS;
            group_tick(group, *now_ms, *now_ms);
            ck_assert_uint_gt(deliver(group, 101), 0);
        }
        group_set_busy(group, &member, true, offset);
    }
    group_leave(group, &member, true);
    commit(group);
    return has_waited;
}

static uint32_t failures_of(struct group *group, uint64_t offset)
{
    struct range range = {0};
    bool has_tries = ranges_find(group_replicated(group)->attempts, offset, &range);
    return has_tries ? group_tries_unpack(range.value).failed : 0;
}

TEST(a_batch_worker_that_gets_on_between_its_crashes_never_waits)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 100; i += 10) {
        ck_assert(!live(group, &now_ms, (struct life){i, i, i + 9}));
        ck_assert_uint_eq(group_suspect_count(group), 0);
    }
}

TEST(a_program_that_returns_has_not_crashed_even_with_a_suspect)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    static struct group_member members[2];
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 8; i++) {
        ck_assert(!live(group, &now_ms, (struct life){i < 3 ? i : 3, 1, 1}));
        ck_assert(!is_dead(group, 1));
        if (i == 2) {
            join(group, &members[0], true);
            group_filter_out(group, 2, 100);
            group_leave(group, &members[0], false);
        }
    }
    for (size_t i = 0; i < 2; i++) { /* the second comes before the first is known to be lost */
        join(group, &members[i], true);
        group_identify(group, &members[i], 3);
        group_tick(group, now_ms + 1000, now_ms + 1000);
        ck_assert_uint_eq(deliver(group, 101), 1 - i);
    }
    group_set_busy(group, &members[0], true, 1);
    group_leave(group, &members[0], true);
    ck_assert_uint_eq(tries_of(group, 1).failed, 0);
}

/* --- handlers --- */

static void join_with_handlers(struct group *group, struct group_member *member)
{
    join(group, member, true);
    group_identify(group, member, member->number);
    group_set_in_handler(group, member, true);
    group_grant(group, member, 1 << 20, 1 << 20);
}

static void begin(struct group *group, struct group_member *member, uint64_t offset)
{
    group_set_busy(group, member, true, offset);
    group_set_busy(group, member, false, 0);
}

/* A group whose suspects are the odd offsets below `end`. The others there are done. */
static struct group *group_with_suspects(uint64_t end)
{
    struct group *group = group_make((struct spec){.max_failed = 2});
    group_replicated(group)->limits.in_flight_max = 1 << 20;
    group_replicated(group)->limits.member_in_flight_max = 1 << 20;
    for (unsigned i = 0; i < 3; i++) {
        struct group_member member;
        join_with_handlers(group, &member);
        (void) deliver(group, end);
        for (uint64_t offset = 1; offset < end; offset += 2) {
            begin(group, &member, offset);
            report(group, &member, GROUP_ACK, offset + 1, offset + 1);
        }
        group_leave(group, &member, true);
        commit(group);
    }
    ck_assert_uint_eq(group_suspect_count(group), end / 2);
    return group;
}

static void tick(struct group *group, uint64_t isolates)
{
    group_tick(group, 1000 + isolates * ISOLATE_MS, 1000 + isolates * ISOLATE_MS);
}

TEST(a_lone_member_alternates_between_suspects_and_others)
{
    struct group *group CLOSED_BY(group_end) = group_with_suspects(9);
    static struct group_member member;
    join_with_handlers(group, &member);
    ck_assert_uint_eq(deliver(group, 12), 1);
    ck_assert(!group_is_standing_still(group, 12));
    report(group, &member, GROUP_ACK, 1, 1);
    ck_assert_uint_eq(deliver(group, 12), 1);
    ck_assert_uint_le(group_next_ms(group), 1000 + ISOLATE_MS);
    tick(group, 1);
    ck_assert_uint_eq(deliver(group, 12), 3 + 1); /* then no other message waits */
    ck_assert_uint_eq(deliver(group, 22), 10);
}

TEST(a_lone_member_does_other_jobs_between_the_crashes_of_a_poison_message)
{
    struct group *group CLOSED_BY(group_end) = group_with_suspects(5);
    static struct group_member member;
    join_with_handlers(group, &member);
    ck_assert_uint_eq(deliver(group, 8), 1);
    begin(group, &member, 1);
    group_leave(group, &member, true);
    tick(group, 1);
    join_with_handlers(group, &member);
    ck_assert_uint_eq(deliver(group, 8), 3);
}

TEST(a_suspect_comes_with_company_if_no_member_is_empty_in_time)
{
    struct group *group CLOSED_BY(group_end) = group_with_suspects(3);
    static struct group_member members[2];
    group_replicated(group)->limits.dlq.max_failed = 9;
    join_with_handlers(group, &members[0]);
    join_with_handlers(group, &members[1]);
    ck_assert_uint_eq(deliver(group, 4), 2);
    begin(group, &members[0], 1);
    group_leave(group, &members[0], true);
    ck_assert_uint_eq(deliver(group, 5), 1); /* the member is not kept free */
    tick(group, 1);
    ck_assert_uint_eq(deliver(group, 5), 1);
}

TEST(a_program_that_collects_a_batch_gets_twice_as_many_suspects_each_second)
{
    struct group *group CLOSED_BY(group_end) = group_with_suspects(15);
    static struct group_member member;
    join_with_handlers(group, &member);
    group_set_in_handler(group, &member, false);
    for (uint64_t count = 1, now_ms = 2000; count <= 4; count *= 2, now_ms += 1000) {
        ck_assert_uint_eq(deliver(group, 15), count);
        begin(group, &member, 2 * count - 1);
        group_tick(group, now_ms, now_ms);
    }
}

/* A process with other consumers begins offset 1, and crashes so much later. */
static void crash_among_others(struct group *group, uint64_t *now_ms, uint64_t after_ms)
{
    struct group_member member;
    join_with_handlers(group, &member);
    member.suspicion.is_among_others = true;
    for (uint64_t end_ms = *now_ms + ISOLATE_MS; deliver(group, 2) == 0;) {
        ck_assert_uint_lt(*now_ms, end_ms);
        *now_ms += STEP_MS;
        group_tick(group, *now_ms, *now_ms);
    }
    begin(group, &member, 1);
    *now_ms += after_ms;
    group_tick(group, *now_ms, *now_ms);
    group_leave(group, &member, true);
    commit(group);
}

TEST(beside_other_work_a_crash_counts_if_it_comes_equally_soon_or_too_often)
{
    for (unsigned varies = 0; varies <= 1; varies++) {
        struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 9});
        uint64_t now_ms = 1000;
        uint64_t excused = varies ? 12 : 3;
        for (uint64_t crashes = 1; crashes <= excused + 2; crashes++) {
            crash_among_others(group, &now_ms, 60000 + varies * crashes * 1000);
            ck_assert_uint_eq(failures_of(group, 1), crashes > excused ? crashes - excused : 0);
            ck_assert_int_eq(suspects_is_unproven(group, 1), crashes > excused);
        }
    }
}

/* Were the cost quadratic, the test would not end in time. Slow invariants are quadratic. */
TEST(messages_pass_many_suspects_which_die_of_no_distance)
{
#ifdef RAILGUN_SLOW_CHECKS
    const uint64_t end = 101;
#else
    const uint64_t end = 20001;
#endif
    struct group *group CLOSED_BY(group_end) = group_with_suspects(end);
    static struct group_member members[2];
    uint64_t passed = 0;
    uint64_t tried = 0;
    group_replicated(group)->limits.dlq.max_distance = 10;
    group_replicated(group)->limits.holes_max = end;
    join_with_handlers(group, &members[0]);
    join_with_handlers(group, &members[1]);
    ck_assert_uint_eq(deliver(group, end), 2);
    for (uint64_t offset = end; offset < 6 * end; offset++) {
        passed += deliver(group, offset + 1);
        report(group, &members[1], GROUP_ACK, offset, offset);
        group_check_distance(group);
    }
    ck_assert_uint_eq(passed, 5 * end);
    for (uint64_t count = 2; count != 0; count = deliver(group, 6 * end)) {
        group_ack_up_to(group, &members[0], end);
        group_ack_up_to(group, &members[1], end);
        tried += count;
    }
    ck_assert_uint_eq(tried, end / 2);
}

/* --- other rules --- */

TEST(a_group_that_does_not_isolate_counts_all_or_nothing)
{
    for (unsigned counts = 0; counts <= 1; counts++) {
        struct group *group CLOSED_BY(group_end) =
            group_make((struct spec){.on_crash = counts ? RAILGUN__GROUP_SPEC__ON_CRASH__COUNT
                                                        : RAILGUN__GROUP_SPEC__ON_CRASH__IGNORE});
        for (unsigned i = 0; i < 5; i++) {
            crash_with(group, 11, 10);
        }
        ck_assert_uint_eq(failures_of(group, 10), counts ? 5 : 0);
    }
}

TEST(a_message_that_the_program_has_not_begun_never_fails)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    for (unsigned i = 0; i < 5; i++) {
        crash_with(group, 2, 1);
    }
    ck_assert(!is_dead(group, 1));
}

TEST(without_dead_letters_a_bad_message_lets_the_others_go_first)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){0});
    static struct group_member member;
    crash_with(group, 2, 1);
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 1);
    group_set_busy(group, &member, true, 1);
    group_leave(group, &member, true);
    ck_assert_uint_eq(tries_of(group, 1).failed, 1);
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 9);
}

TEST(deadlines_that_pass_one_after_the_other_do_not_blame_the_last_message)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 1, .ack_wait_ms = 100});
    static struct group_member member;
    struct group_expired expired;
    join(group, &member, false);
    ck_assert_uint_eq(deliver(group, 2), 1);
    group_tick(group, 1050, 1050);
    ck_assert_uint_eq(deliver(group, 3), 1);
    for (uint64_t now_ms = 1100; now_ms <= 1150; now_ms += 50) {
        group_tick(group, now_ms, now_ms);
        ck_assert(group_expire(group, &expired));
    }
    commit(group);
    ck_assert(!is_dead(group, 1) && !is_dead(group, 2));
}

/* Workers that fail by saying nothing, as with leases. */
TEST(many_bad_messages_whose_deadlines_pass_together_wait_for_each_other_only_once)
{
    enum { BAD = 30, FAILURES = 20, WAIT_MS = 30000 };
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = FAILURES, .ack_wait_ms = WAIT_MS});
    static struct group_member members[BAD];
    struct group_expired expired;
    uint64_t now_ms = 1000;
    for (size_t i = 0; i < BAD; i++) {
        group_join(group, &members[i], i + 1);
        group_grant(group, &members[i], 1, 1000);
    }
    while (group_floor(group) < BAD) {
        ck_assert_uint_lt(now_ms, UINT64_C(24) * 3600 * 1000);
        (void) deliver(group, BAD + 1);
        now_ms += STEP_MS;
        group_tick(group, now_ms, now_ms);
        while (group_expire(group, &expired)) {
            group_grant(group, expired.member, 1, 1);
        }
        commit(group);
    }
    ck_assert_uint_le(now_ms, 1000 + (uint64_t) FAILURES * WAIT_MS + (uint64_t) BAD * ISOLATE_MS);
}

TEST(leases_that_end_together_get_their_last_attempts_one_after_another)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 2, .ack_wait_ms = 5000});
    static struct group_member members[3];
    for (size_t i = 0; i < 3; i++) {
        join(group, &members[i], false);
    }
    ck_assert_uint_eq(deliver(group, 4), 3);
    group_tick(group, 6000, 6000);
    for (size_t i = 0; i < 3; i++) {
        report(group, &members[i], GROUP_EXPIRE, 1, 3);
    }
    for (uint64_t now_ms = 6000; now_ms <= 16000; now_ms += 5000) {
        group_tick(group, now_ms, now_ms);
        ck_assert_uint_eq(deliver(group, 4), 1);
    }
}

TEST(a_busy_member_gets_nothing_and_what_it_has_not_seen_keeps_its_attempt)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){0});
    static struct group_member member;
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 10);
    group_set_busy(group, &member, true, 1);
    report(group, &member, GROUP_UNSEEN, 2, 10);
    commit(group);
    ck_assert_uint_eq(deliver(group, 21), 0);
    ck_assert(!group_is_standing_still(group, 21));
    group_set_busy(group, &member, false, 0);
    ck_assert_uint_eq(deliver(group, 21), 19);
    ck_assert_uint_eq(tries_of(group, 2).attempt, 1);
}

TEST(at_max_delayed_nacks_keep_their_delay_and_new_messages_wait)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_delayed = 4});
    static struct group_member member;
    struct ack_results results CLOSED_BY(ack_results_release) = {0};
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 10);
    group_handle_nack(group, &member, &(struct group_nack){.has_delay = true, .delay_ms = 500}, 1,
                      10, &results);
    ck_assert_uint_eq(results.count, 0);
    ck_assert(group_became_full(group));
    ck_assert_uint_eq(deliver(group, 21), 0);
    ck_assert(!group_is_standing_still(group, 21));
    group_tick(group, 1500, 1500);
    ck_assert_uint_eq(deliver(group, 21), 20);
}

TEST(the_last_attempt_of_a_jetstream_member_lasts_until_its_deadline_also_with_a_new_leader)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 1, .ack_wait_ms = 5000});
    static struct group_member member;
    join(group, &member, false);
    member.is_jetstream = true;
    ck_assert_uint_eq(deliver(group, 3), 2);
    group_tick(group, 2000, 2000);
    group_keep_deadlines(group, 250);
    commit(group);
    group_leave(group, &member, false);
    group_follow(group);

    join(group, &member, false);
    group_tick(group, 5999, 5999);
    ck_assert_uint_eq(deliver(group, 3), 0);
    group_claim(group, &member, 1, 1);
    report(group, &member, GROUP_ACK, 1, 1);
    group_tick(group, 6000, 6000);
    commit(group);
    ck_assert(!is_dead(group, 1) && is_dead(group, 2));
}

TEST(a_spent_message_is_handed_over_again_only_if_its_gateway_stays_silent)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.ack_wait_ms = 10});
    static struct group_member members[2];
    struct group_again spent;
    struct group_expired expired;
    group_replicated(group)->limits.deliveries_max = 1;
    join(group, &members[0], false);
    group_begin_counting(group);
    ck_assert_uint_eq(deliver(group, 2), 1);
    report(group, &members[0], GROUP_NACK, 1, 1);
    ck_assert(group_hand_spent(group, &members[0], 1, &spent));

    join(group, &members[1], false);
    for (size_t i = 0; i < 2; i++) { /* late reports about the last attempt */
        members[i].is_jetstream = true;
        group_claim(group, &members[i], 1, 1);
        report(group, &members[i], GROUP_EXTEND, 1, 1);
        report(group, &members[i], GROUP_NACK, 1, 1);
    }
    group_tick(group, 10999, 10999);
    ck_assert(!group_expire(group, &expired) && !group_hand_spent(group, &members[0], 1, &spent));
    group_tick(group, 11000, 11000);
    ck_assert(group_expire(group, &expired) && group_hand_spent(group, &members[0], 1, &spent));
}
