/* Checks which clock each function uses. */
#include "logd/base/core.h"

#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/clocks.h"
#include "logd/stream/stream.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/wished.h"

TEST(entries_of_a_turn_share_one_time_but_delays_use_the_current_time)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    uint64_t stamp_us = logd_now(node.logd).real_us;
    wished_time.real_us += 50000;
    ck_assert_uint_eq(logd_now(node.logd).real_us, stamp_us);
    ck_assert_uint_eq(stream_wait_ms(node_stream(&node, NODE_STREAM)), wished_time.real_us / 1000);
}

/* --- a table with one replica --- */

#define HOUR_US UINT64_C(3600000000)
enum { TABLE = NODE_STREAM + 1 };

static void switch_off(struct node *node, uint64_t hours)
{
    node_stop(node);
    wished_time.real_us += hours * HOUR_US;
    wished_time.wrong_us += hours * HOUR_US + 1; /* a counter that goes back has begun again */
}

static void put(struct node *node)
{
    LOCAL_BUF(batch);
    struct answer answer CLOSED_BY(answer_clear) = {0};
    batch_append(&batch, span_of("ann"), span_of(""), span_of("lock"), span_of(""));
    struct payload *copy = payload_copy(buf_span(&batch));
    struct slice body CLOSED_BY(slice_release) = {copy, payload_span(copy)};
    node_ask(node, PUBLISH, TABLE, span_of(""), &body, &answer);
    ck_assert_int_eq(answer.status, 0);
}

/* The machine was off before the table is created. */
static void begin_table(struct node *node)
{
    LOCAL_BUF(spec);
    wished_start(node, &(struct wish){.mode = OPTIONAL});
    switch_off(node, 100);
    VIEW_WRITE(&spec, stream_spec, .table = true);
    catalog_stream_append(&node->changes, TABLE, 1, buf_span(&spec));
    node_start(node);
    put(node);
    (void) node_publish(node, NODE_STREAM, 1, 1, 10);
}

static void hear_date(struct node *node, uint64_t hours_behind)
{
    struct logd_now now = logd_now(node->logd);
    ck_assert(clocks_note(node->logd->clocks, 2, now.real_us - hours_behind * HOUR_US,
                          now.steady_us, now.steady_us));
    STREAM_EACH (node->logd, stream) {
        stream_confirm_clock(stream);
    }
}

static uint64_t age_hours(struct node *node, uint64_t log_group)
{
    struct stream *stream = node_stream(node, log_group);
    return (stream_age_us(stream, stream->last_ts_us) + HOUR_US / 2) / HOUR_US;
}

TEST(only_a_table_counts_the_time_for_which_its_one_machine_was_off)
{
    struct node node CLOSED_BY(node_end);
    begin_table(&node);
    switch_off(&node, 5);
    node_start(&node);
    hear_date(&node, 0);
    ck_assert_uint_eq(age_hours(&node, TABLE), 5);
    ck_assert_uint_eq(age_hours(&node, NODE_STREAM), 0);
    put(&node);
    for (unsigned hours = 1; hours <= 3; hours++) {
        wished_time.real_us += HOUR_US;
        wished_restart(&node, hours == 2);
        hear_date(&node, 0);
        ck_assert_uint_eq(age_hours(&node, TABLE), hours);
    }
}

TEST(a_clock_that_is_set_while_the_machine_runs_ages_no_table)
{
    struct node node CLOSED_BY(node_end);
    begin_table(&node);
    node_stop(&node);
    wished_time.real_us += 5 * HOUR_US;
    wished_time.wrong_us += 5 * HOUR_US;
    node_start(&node);
    hear_date(&node, 0);
    ck_assert_uint_eq(age_hours(&node, TABLE), 0);
}

static void check_other_node(bool writes_first)
{
    struct node node CLOSED_BY(node_end);
    begin_table(&node);
    switch_off(&node, 50);
    node_start(&node);
    ck_assert_uint_eq(age_hours(&node, TABLE), 0);
    if (writes_first) {
        put(&node);
    }
    hear_date(&node, writes_first ? 0 : 48);
    ck_assert_uint_eq(age_hours(&node, TABLE), writes_first ? 0 : 2);
}

TEST(another_node_must_confirm_how_long_a_machine_was_off)
{
    check_other_node(false);
}

TEST(a_late_confirmation_shortens_no_new_lease)
{
    check_other_node(true);
}

/* --- the nodes of a machine have one clock --- */

/* A letter for each node: its machine. This is node 1. The clock of `wrong` is an hour ahead. */
static void hear_machines(struct node *node, const char *machines, char wrong)
{
    struct logd_now now = logd_now(node->logd);
    uint64_t right_us = now.real_us - (machines[0] == wrong) * HOUR_US;
    LOCAL_BUF(table);
    for (uint32_t i = 0; machines[i] != '\0'; i++) {
        size_t start = pb_begin(&table, CLUSTER_TABLE__NODES);
        pb_append_varint(&table, CLUSTER_NODE__NODE, i + 1);
        pb_append_bytes(&table, CLUSTER_NODE__MACHINE, span_make(&machines[i], 1));
        pb_end(&table, start);
    }
    clocks_take_nodes(node->logd->clocks, buf_span(&table), 1);
    for (uint32_t i = 1; machines[i] != '\0'; i++) {
        (void) clocks_note(node->logd->clocks, i + 1, right_us + (machines[i] == wrong) * HOUR_US,
                           now.steady_us, now.steady_us);
    }
    STREAM_EACH (node->logd, stream) {
        stream_confirm_clock(stream);
    }
}

TEST(siblings_cannot_confirm_how_long_their_machine_was_off)
{
    struct node node CLOSED_BY(node_end);
    begin_table(&node);
    switch_off(&node, 5);
    node_start(&node);
    hear_machines(&node, "aaa", 'a');
    ck_assert_uint_eq(age_hours(&node, TABLE), 0);
    hear_machines(&node, "aaab", 'a');
    ck_assert_uint_eq(age_hours(&node, TABLE), 4);
}

TEST(the_wrong_clock_of_a_machine_with_most_nodes_is_outvoted)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    hear_machines(&node, "aaaabc", 'a');
    ck_assert_int_eq(clocks_error_s(node.logd), 3600);
    hear_machines(&node, "baaaac", 'a');
    ck_assert_uint_eq(clocks_real_us(node.logd), logd_now(node.logd).real_us);
}

/* As while an only replica moves to a sibling, or before a pair is moved apart. */
TEST(two_replicas_on_a_machine_do_not_confirm_its_wrong_clock)
{
    struct node node CLOSED_BY(node_end);
    struct raft_members members = {0};
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    hear_machines(&node, "aabc", 'a');
    uint64_t right_us = logd_now(node.logd).real_us - HOUR_US;
    for (uint32_t i = 1; i <= 4; i++) {
        (void) raft_members_put(&members, (struct raft_id){i, 1}, RAFT_VOTER, 1);
        if (i > 1) {
            ck_assert_uint_eq(clocks_median_us(node.logd, &members, right_us), right_us);
        }
    }
}
