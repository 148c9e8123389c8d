/* The copies of mirrors: pages, states, lag and promotion, also across elections and restarts. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/report.pb-c.h"
#include "common/wire/report.view.h"
#include "logd/copy_report.h"
#include "logd/keys/compaction.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { HOUR_MS = 3600000 };

#define LEADER        (rig_log(RIG_STREAM)->leader)
#define LED           rig_stream(LEADER, RIG_STREAM)
#define EAST          .copy_of = span_of("east")
#define STREAM(...)   configure((struct stream_spec_view){__VA_ARGS__})
#define SEND(...)     send_copy((struct copy_view){__VA_ARGS__})
#define COPY(...)     settled(SEND(.epoch = epoch, __VA_ARGS__))
#define STATE(...)    WITH_MESSAGE(state, source_state, __VA_ARGS__)
#define KEEPS(text)   ck_assert_str_eq(kept(), text)
#define PROBLEM(kind) problem(RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_##kind)

static uint64_t epoch;
static uint64_t page_us = RIG_REAL_US + 1000000; /* the time of the next page */

static uint64_t send_copy(struct copy_view copy)
{
    LOCAL_BUF(meta);
    return rig_ask(LEADER, RAILGUN__BUS_TYPE__BUS_LOG_COPY, RIG_STREAM,
                   copy_view_write(&meta, &copy), NULL);
}

static uint64_t settled(uint64_t ticket)
{
    rig_settle();
    return ticket;
}

static void begin(void)
{
    uint64_t ticket = settled(SEND(.begins = true));
    talk_expect(ticket, 0);
    epoch = copy_info_view(copy_ok_view(buf_span(&rig.answers[ticket].meta)).copy).epoch;
}

static void configure(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    rig_configure(RIG_STREAM, 1, stream_spec_view_write(&bytes, &spec));
    rig_settle();
    if (spec.copy_of.size != 0) {
        begin();
    }
}

/* Each word is a record's key. A capital letter makes a tombstone. */
static uint64_t page(uint64_t base, const char *text)
{
    LOCAL_BUF(batch);
    for (struct span keys = span_of(text); keys.size != 0;) {
        LOCAL_BUF(extras);
        struct span key = str_take(&keys, ' ');
        batch_extras_append(&extras, &(struct batch_record){.is_null = key.data[0] < 'a'});
        batch_append(&batch, span_of(""), span_of(""), key, buf_span(&extras));
    }
    return COPY(WITH_MESSAGE(page, restore, .base_offset = base, .batch = buf_span(&batch),
                             WITH_MESSAGE(times, time_mark, .ts_us = page_us)));
}

static const char *kept(void)
{
    static char text[128];
    LOCAL_BUF(out);
    for (uint64_t at = LED->first_offset; at < LED->next_offset; at++) {
        if (removal_kept(LED, at, at + 1) != 0) {
            buf_printf(&out, "%s%" PRIu64, out.size != 0 ? " " : "", at);
        }
    }
    (void) snprintf(text, sizeof(text), "%s", buf_text(&out));
    return text;
}

static void pass_hours(void)
{
    for (unsigned i = 0; i < 5; i++) {
        rig_wait_ms(HOUR_MS);
        LED->compaction.not_before_ms = 0;
        do {
            compaction_turn(LED);
            rig_settle();
        } while (LED->compaction.pass != NULL);
        retention_look(LED);
        logd_mark_dirty(LED->logd, LED);
        rig_settle();
    }
}

/* The next node is killed, starts again, and leads. */
static void fail_over(void)
{
    unsigned next = (LEADER + 1) % RIG_NODES;
    rig_restart(next, true, 0);
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, next);
    rig_settle();
}

static uint64_t problem(uint32_t kind)
{
    LOCAL_BUF(report);
    (void) copy_report_write(LED->logd, &report);
    VIEW_EACH (daemon_problem, one, daemon_report_view(buf_span(&report)).problems) {
        if (one.kind == kind && span_is(one.mirror, "east")) {
            return one.number;
        }
    }
    return 0;
}

TEST(copy_pages_must_begin_at_the_end_and_come_from_the_newest_copier)
{
    STREAM(EAST);
    talk_expect(page(3, "c"), 0);
    talk_expect(page(1, "a b"), 0);
    talk_expect(page(1, "a b"), 0);
    KEEPS("1 2");
    talk_expect(COPY(.source_id = span_of("one")), 0);
    talk_expect(COPY(.version = 2), ERR_OVERLOADED);
    talk_expect(COPY(.begins = true), 0);
    fail_over();
    talk_expect(page(3, "c"), ERR_FENCED);
    begin();
    talk_expect(COPY(.source_id = span_of("two")), ERR_STREAM_CHANGED);
    talk_expect(COPY(.problem = span_of("other records"), .diverged = true), 0);
    talk_expect(COPY(.has_problem = true), 0);
    talk_expect(page(3, "c"), ERR_STREAM_CHANGED);
    ck_assert_uint_ne(PROBLEM(STOPPED), 0);
}

TEST(copy_takes_no_other_writes_and_removes_only_displaced_records)
{
    STREAM(EAST, .table = true, .per_key = 1, .max_records = 1, .refuse_when_full = true,
           .max_age_ms = 1000, .tombstone_ms = 1000);
    talk_expect(page(1, "a B a c"), 0);
    talk_expect(settled(talk_publish(LEADER, 1, 1, 0)), ERR_READ_ONLY);
    talk_expect(settled(talk_purge(LEADER, 3)), ERR_READ_ONLY);
    pass_hours();
    KEEPS("2 3 4");
    STREAM(EAST, .per_key = 1, .max_records = 1, .tombstone_ms = 1000);
    talk_expect(page(5, "c"), 0);
    pass_hours();
    KEEPS("2 3 5");
    STREAM(.max_records = 1);
    pass_hours();
    KEEPS("5");
}

TEST(copy_keeps_an_old_value_if_the_source_has_removed_a_newer_one)
{
    STREAM(EAST, .table = true, .per_key = 2);
    talk_expect(page(1, "a a a b b b"), 0);
    talk_expect(COPY(STATE(.removed = span_make("\2\0", 2))), 0);
    STREAM(.table = true, .per_key = 2);
    pass_hours();
    KEEPS("1 3 5 6");
}

TEST(copy_states_wait_for_their_end_and_count_when_they_are_durable)
{
    STREAM(EAST);
    talk_expect(page(1, "a b c d e f"), 0);
    talk_expect(COPY(STATE(.end_offset = 8)), ERR_WRONG_OFFSET);
    talk_expect(COPY(STATE(.removed = span_make("\7\0", 2))), ERR_BAD_REQUEST);
    talk_expect(
        COPY(STATE(.end_offset = 7, .frozen = 9, .removed = span_make("\4\0", 2)), .state_us = 1),
        0);
    struct source_state_view state = {
        .end_offset = 7, .first_offset = 2, .removed = span_of("\3\2"), .frozen = 9};
    uint64_t ticket = SEND(.epoch = epoch, .state_view = &state, .state_us = 2);
    ck_assert(talk_is_open(ticket) && copy_info(LED).state_us == 1);
    talk_expect(settled(ticket), 0);
    KEEPS("2 6");
    talk_expect(SEND(.epoch = epoch, .state_view = &state, .state_us = 3), 0);
    ck_assert_uint_eq(rig_open_count(RIG_STREAM), 0);
    ck_assert(copy_info(LED).state_us == 3 && copy_info(LED).frozen == 9);
    talk_expect(page(7, "g"), 0);
    talk_expect(COPY(.source_end = 8), 0);
    ck_assert_uint_eq(copy_info(LED).frozen, 0);
}

TEST(copy_goes_on_after_a_gap_and_after_a_skipped_record)
{
    STREAM(EAST, .table = true);
    talk_expect(page(1, "a b"), 0);
    talk_expect(settled(talk_attach(LEADER, 1, TALK_GROUP, span_of(""))), 0);
    talk_expect(COPY(STATE(.first_offset = 5000000000)), 0);
    talk_expect(page(5000000000, "c"), 0);
    ck_assert_uint_eq(rig.deliveries[rig.delivery_count - 1].first, 5000000000);
    talk_expect(SEND(.skip = 5000000001), ERR_WRONG_OFFSET); /* the source has no such record */
    talk_expect(COPY(.source_end = 5000000003, .problem = span_of("too large")), 0);
    talk_expect(settled(SEND(.skip = 5000000001)), 0);
    talk_expect(SEND(.skip = 5000000001), ERR_WRONG_OFFSET);
    fail_over();
    rig.stamp = (struct stamp){.origin = 1, .number = 1, .again = true};
    talk_expect(settled(SEND(.skip = 5000000001)), 0); /* frontd repeats the first skip */
    begin();
    talk_expect(page(5000000002, "e"), 0);
    KEEPS("5000000000 5000000002");
    ck_assert(copy_info(LED).skipped == 5000000001 && PROBLEM(STOPPED) == 0);
}

TEST(copy_lag_grows_until_the_end_of_the_source_is_reached)
{
    STREAM(EAST);
    rig_wait_ms(5000);
    talk_expect(COPY(.source_end = 2, .complete_us = copy_info(LED).now_us), 0);
    ck_assert_uint_ge(PROBLEM(LAG), 5000);
    talk_expect(page(1, "a"), 0);
    talk_expect(COPY(.source_end = 2, .complete_us = copy_info(LED).now_us), 0);
    ck_assert_uint_lt(PROBLEM(LAG), 5000);
    talk_expect(COPY(.source_end = 2, .complete_us = copy_info(LED).now_us + 9000000), 0);
    ck_assert_uint_ge(PROBLEM(LAG), 5000); /* as if the clock was set back */
}

TEST(copy_promotion_notes_the_fork_and_ends_the_epoch)
{
    LOCAL_BUF(old);
    STREAM(EAST);
    talk_expect(page(1, "a b"), 0);
    buf_append(&old, buf_span(&LED->config));
    STREAM(.epochs_above = 1);
    talk_expect(page(3, "c"), ERR_FENCED);
    talk_expect(SEND(.begins = true), ERR_FENCED);
    stream_want_config(rig_stream(1, RIG_STREAM), buf_span(&old)); /* its catalogue is behind */
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, 1);
    rig_settle();
    talk_expect(settled(talk_publish(LEADER, 3, 4, 0)), 0);
    fail_over();
    ck_assert(copy_info(LED).fork == 3 && PROBLEM(SPLIT) == 0 && PROBLEM(LAG) == 0);
    talk_expect(settled(SEND(.source_end = 5)), 0);
    ck_assert_uint_eq(PROBLEM(SPLIT), 2);
}

TEST(copy_keeps_the_times_of_records_on_the_way_back)
{
    STREAM(EAST);
    talk_expect(COPY(.source_id = span_of("one")), 0);
    STREAM(.epochs_above = 1);
    STREAM(.frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES);
    pass_hours();
    STREAM(EAST);
    talk_expect(COPY(.source_id = span_of("two")), 0);
    talk_expect(page(1, "a"), 0);
    ck_assert_uint_eq(stream_ts_us(LED, 1), page_us);
    page_us--;
    talk_expect(page(2, "b"), 0);
    ck_assert_uint_eq(stream_ts_us(LED, 2), page_us + 1);
}

TEST(copy_clocks_ignore_a_source_whose_clock_is_ahead)
{
    STREAM(EAST);
    talk_expect(page(1, "a"), 0);
    page_us += UINT64_C(1000000) * HOUR_MS;
    talk_expect(page(2, "b"), 0);
    STREAM(.max_age_ms = UINT64_C(100) * HOUR_MS);
    fail_over();
    pass_hours();
    KEEPS("1 2");
}

TEST(copy_that_was_idle_is_not_behind_after_an_election)
{
    STREAM(EAST);
    for (unsigned i = 0; i < 2; i++) {
        rig_wait_ms(100000);
        talk_expect(COPY(.source_end = 1, .complete_us = copy_info(LED).now_us), 0);
    }
    rig.node[1].hands.real_us = rig.node[0].hands.real_us;
    fail_over();
    LED->leads_since_ms = loop_now_ms(LED->logd->loop); /* the machine may be slow */
    ck_assert_uint_lt(PROBLEM(LAG), 60000);
    LED->leads_since_ms -= 15000;
    ck_assert_uint_gt(PROBLEM(LAG), 60000);
}

TEST(copy_keeps_its_remarks_until_they_are_replaced)
{
    STREAM(EAST);
    talk_expect(
        COPY(WITH_MESSAGE(remarks, remarks, WITH_MESSAGE(items, remark, .text = span_of("x")))), 0);
    uint64_t sum = copy_info(LED).remarks_sum;
    talk_expect(COPY(.source_end = 2), 0);
    fail_over();
    ck_assert(sum != 0 && copy_info(LED).remarks_sum == sum && !copy_info(LED).has_remarks);
    talk_expect(COPY(.has_remarks = true), 0);
    fail_over();
    ck_assert_uint_eq(copy_info(LED).remarks_sum, 0);
}

TEST(copy_that_has_stopped_writes_nothing_while_its_source_grows)
{
    STREAM(EAST);
    talk_expect(COPY(.source_end = 2, .problem = span_of("full")), 0);
    uint64_t index = LED->applied_index;
    talk_expect(COPY(.source_end = 3, .problem = span_of("full")), 0);
    ck_assert(LED->applied_index == index && copy_info(LED).source_end == 3);
    STREAM(.epochs_above = 1);
    fail_over();
    ck_assert_uint_eq(PROBLEM(SPLIT), 2);
}
