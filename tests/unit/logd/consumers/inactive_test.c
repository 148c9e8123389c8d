/* Groups that nobody uses, over restarts and changes of the leader. */
#include "logd/consumers/body.h"

#include "common/base/rand.h"
#include "common/wire/log.pb-c.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/consumers/talk.h"

enum { DAY_MS = 86400000, TTL_DAYS = 14, CONSUMER = 5 };

static void pass(uint64_t days)
{
    fake_settle();
    fake.now_ms += days * DAY_MS + GROUPS_RETURN_MS + FAKE_SOON_MS;
    fake_settle();
}

static void join(uint64_t ttl_days)
{
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    spec.has_inactive_ttl_ms = 1;
    spec.inactive_ttl_ms = ttl_days * DAY_MS;
    talk_attach_with(&talk_front, CONSUMER, 0, &spec, 1);
}

static void use(uint64_t ttl_days)
{
    join(ttl_days);
    talk_detach(&talk_front, CONSUMER, false);
}

static void read_catalog(void)
{
    LOCAL_BUF(spec);
    VIEW_WRITE(&spec, group_spec, .inactive_ttl_ms = (uint64_t) TTL_DAYS * DAY_MS);
    (void) groups_configure(fake.stream.groups, FAKE_GROUP, span_of("g"), buf_span(&spec), 1);
}

static void restart(void)
{
    fake_restart(fake.log_count);
    fake.is_catalog_away = true;
    groups_resume(fake.stream.groups);
    fake_settle();
    fake.is_catalog_away = false;
    read_catalog();
}

static void expect_end_after(uint64_t days)
{
    pass(days - 1);
    ck_assert_uint_eq(fake.expired_group, 0);
    pass(1);
    ck_assert_uint_eq(fake.expired_group, FAKE_GROUP);
}

TEST(the_idle_time_begins_when_a_hold_ends_also_for_another_leader)
{
    use(TTL_DAYS);
    pass(TTL_DAYS - 1);
    fake.stream.is_on_hold = true;
    restart();
    pass(2 * (uint64_t) TTL_DAYS);
    ck_assert_uint_eq(fake.expired_group, 0);
    fake.stream.is_on_hold = false;
    restart();
    expect_end_after(TTL_DAYS);
}

/* Returns whether the group's time begins again. */
static bool disturb(uint64_t how)
{
    if (how == 0) {
        use(TTL_DAYS);
    } else if (how == 1) { /* the member is lost with logd */
        join(TTL_DAYS);
        pass(TTL_DAYS);
        restart();
    } else if (how == 2) { /* the stream is undeleted while logd is down */
        fake.stream.is_gone = true;
        groups_cancel(fake.stream.groups, ERR_STREAM_DELETED);
        pass(TTL_DAYS);
        fake.stream.is_gone = false;
        restart();
    } else if (how % 2 == 0) {
        groups_follow(fake.stream.groups);
        groups_lead(fake.stream.groups);
    } else {
        restart();
    }
    return how <= 2;
}

TEST(a_group_ends_on_the_day_that_follows_from_its_last_use)
{
    struct prng lot;
    prng_init(&lot, test_seed());
    for (unsigned round = 0; round < 100; round++) {
        fake_stop();
        fake = (struct fake){0};
        fake_start();
        read_catalog();
        uint64_t idle_days = 0;
        for (unsigned step = 0; step < 6; step++) {
            pass(2);
            idle_days = disturb(prng_below(&lot, 12)) ? 0 : idle_days + 2;
        }
        expect_end_after(TTL_DAYS - idle_days);
    }
}

TEST(a_group_without_a_position_leaves_nothing_behind)
{
    read_catalog();
    expect_end_after(TTL_DAYS);
    groups_drop(fake.stream.groups, FAKE_GROUP);
    pass(0);
    ck_assert_uint_eq(fake.events[RAILGUN__EVENT__TYPE__GROUP_DELETED], 1);
    ck_assert_uint_eq(hash64_count(fake.stream.groups->inactive.by_id), 0);
    fake_restart(fake.log_count);
    ck_assert_uint_eq(hash64_count(fake.stream.groups->inactive.by_id), 0);
}

TEST(consumers_can_come_back_to_a_group_whose_time_ran_out_while_logd_was_down)
{
    use(TTL_DAYS);
    pass(1);
    fake.now_ms += (uint64_t) TTL_DAYS * DAY_MS;
    restart();
    fake.now_ms += GROUPS_RETURN_MS / 2;
    fake_settle();
    use(TTL_DAYS);
    expect_end_after(TTL_DAYS);
}

TEST(the_ids_of_groups_that_were_deleted_long_ago_are_forgotten)
{
    for (uint64_t id = 1000; id < 2000; id += 2) {
        groups_drop(fake.stream.groups, id);
    }
    ck_assert(groups_is_dropped(fake.stream.groups, 1000));
    pass(1);
    groups_drop(fake.stream.groups, 999);
    ck_assert(groups_is_dropped(fake.stream.groups, 999));
    ck_assert_uint_eq(ranges_total(fake.stream.groups->dropped), 1);
}

/* --- Kafka --- */

static void commit(bool has_format_4)
{
    LOCAL_BUF(note);
    use(0);
    VIEW_WRITE(&note, group_note, WITH(floor, 0), WITH(settled, 0));
    groups_keep(fake.stream.groups, UINT64_C(7) * DAY_MS, &note);
    note.size -= has_format_4 ? 9 : 0;
    struct hosted *hosted = groups_find(fake.stream.groups, FAKE_GROUP);
    group_set_note(hosted->group, buf_span(&note));
    groups_touched(fake.stream.groups, hosted);
}

static bool ends_after(uint64_t days, bool has_members, uint64_t retention_days)
{
    struct log_group_control_view told = {.group_id = FAKE_GROUP,
                                          .retention_ms = retention_days * DAY_MS};
    told.kafka = has_members ? RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS
                             : RAILGUN__LOG_GROUP_CONTROL__KAFKA__IS_EMPTY;
    pass(days);
    fake_restart(fake.log_count);
    ck_assert(groups_hear_gateway(fake.stream.groups, &told));
    return fake.expired_group != 0;
}

TEST(a_kafka_group_ends_a_week_after_its_last_commit_and_member)
{
    commit(false);
    ck_assert(!ends_after(6, false, 7) && !ends_after(30, true, 7) && !ends_after(6, false, 7));
    ck_assert(!ends_after(2, false, 30)); /* a longer retention holds at once */
    ck_assert(ends_after(0, false, 7));
}

TEST(a_hold_counts_as_a_use_of_a_kafka_group)
{
    commit(false);
    fake.stream.is_on_hold = true;
    ck_assert(!ends_after(30, false, 7));
    fake.stream.is_on_hold = false;
    ck_assert(!ends_after(6, false, 7) && ends_after(2, false, 7));
}

TEST(an_upgrade_deletes_no_kafka_group)
{
    commit(true);
    ck_assert(!ends_after(200, false, 7) && !ends_after(6, false, 7));
    ck_assert(ends_after(1, false, 7));
}
