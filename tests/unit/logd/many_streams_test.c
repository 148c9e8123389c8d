/* Work for many streams is spread over turns, and misses none of them. */
#include "common/run/loop_chores.h"
#include "common/run/stint.h"
#include "common/run/turns.h"
#include "common/wire/report.view.h"
#include "logd/report.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { STREAMS = 3 * REPORT_STEP_STREAMS };

static bool is_idle(void *ud)
{
    struct node *node = ud;
    return node_stream(node, NODE_STREAM + STREAMS - 1)->applied_index != 0 &&
           list_is_empty(&node->logd->dirty) && !chores_are_waiting(loop_chores(node->loop));
}

static void begin(struct node *node)
{
    node_init(node);
    snapshot_begin(&node->changes, node->revision, false);
    for (uint64_t i = 0; i < STREAMS; i++) {
        catalog_stream_append(&node->changes, NODE_STREAM + i, 1, span_of(""));
    }
    node_start(node);
    node_run_until(node, is_idle, node);
}

static void keep_report(void *ud, uint64_t ticket, struct span fields)
{
    ck_assert_uint_eq(ticket, 1);
    buf_append(ud, fields);
}

TEST(a_report_of_many_streams_takes_steps_and_names_each_once)
{
    struct node node;
    LOCAL_BUF(report);
    unsigned named[STREAMS] = {0};
    begin(&node);
    struct reporter *reporter = reporter_new(node.logd, keep_report, &report);
    reporter_begin(reporter, 1, span_of(""));
    chores_step(loop_chores(node.loop));
    ck_assert_uint_eq(report.size, 0);
    chores_step(loop_chores(node.loop));
    struct span streams = daemon_report_view(buf_span(&report)).streams;
    VIEW_EACH (stream_report, each, stream_reports_view(streams).streams) {
        named[each.log_group - NODE_STREAM]++;
    }
    for (unsigned i = 0; i < STREAMS; i++) {
        ck_assert_uint_eq(named[i], 1);
    }
    reporter_begin(reporter, 2, span_of("")); /* it ends with logd */
    node_close(&node);
    node_release(&node);
}

/* Time passes only when it is read. */
static uint64_t read_clock(void)
{
    static uint64_t now_us;
    now_us += STINT_US / 64;
    return now_us;
}

static void ignore_turn(void *ud, const struct turn *turn)
{
    (void) ud;
    (void) turn;
}

TEST(streams_that_a_turn_has_no_time_for_come_first_in_the_next)
{
    struct node node;
    begin(&node);
    turns_start(&(struct turns_options){read_clock, read_clock, read_clock, ignore_turn, NULL});
    const struct stream *last = node_stream(&node, NODE_STREAM + STREAMS - 1);
    unsigned turns = 0;
    do {
        for (uint64_t i = 0; i < STREAMS; i++) {
            logd_mark_dirty(node.logd, node_stream(&node, NODE_STREAM + i));
        }
        loop_wake(node.loop);
        loop_turn(node.loop);
        turns++;
    } while (turns < STREAMS && list_is_linked(&last->dirty_link));
    ck_assert_uint_gt(turns, 5);
    ck_assert_uint_lt(turns, STREAMS);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
    node_run_until(&node, is_idle, &node);
    turns_stop();
    node_end(&node);
}
