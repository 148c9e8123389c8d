/* Clients that read older records while others write new ones. */
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/consumers/body.h"
#include "logd/readers/readers.h"
#include "logd/records/tail.h"
#include "logd/stream/read_rate.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { OTHER_STREAM = 2000, BATCHES = 20, RECORDS = 1000, READS = 16 };

/* Two streams, each with about 4 MB of records that are not in memory any more. */
static void begin(struct node *node)
{
    node_init(node);
    snapshot_begin(&node->changes, node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&node->changes, OTHER_STREAM, 1, (struct span){0});
    node_start(node);
    for (uint64_t i = 0; i < BATCHES; i++) {
        (void) node_publish(node, NODE_STREAM, 1 + i * RECORDS, RECORDS, 200);
        (void) node_publish(node, OTHER_STREAM, 1 + i * RECORDS, RECORDS, 200);
    }
    node_stop(node); /* forget what the streams have earned, and how long they have waited */
    node_start(node);
    tail_shrink(node->logd->tail, 0);
}

static int read_from(struct stream *stream, uint64_t offset)
{
    struct stream_page page = {0};
    uint64_t corrupt;
    int error = read_rate_read(stream, offset, RECORDS, 4 << 20, &page, &corrupt);
    stream_page_release(&page);
    return error;
}

/* Read older records until the others go first. */
static void read_all_allowed(struct stream *stream)
{
    read_rate_note_new(stream, 1);
    unsigned reads = 0;
    while (read_from(stream, 1) == 0) {
        ck_assert_uint_lt(++reads, 10000);
    }
    ck_assert_int_eq(read_from(stream, 1), ERR_AGAIN);
}

TEST(new_records_are_read_at_once_while_older_ones_must_wait)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    (void) node_publish(&node, NODE_STREAM, 1 + BATCHES * RECORDS, 1, 200);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_all_allowed(stream);
    ck_assert_int_eq(read_from(stream, 1 + BATCHES * RECORDS), 0);
    ck_assert_int_eq(read_from(node_stream(&node, OTHER_STREAM), 1), ERR_AGAIN);
}

TEST(reads_that_complete_a_delivery_do_not_wait)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_all_allowed(stream);
    read_rate_lend(stream, true);
    ck_assert_int_eq(read_from(stream, 1), 0);
    read_rate_lend(stream, false);
    ck_assert_int_eq(read_from(stream, 1), ERR_AGAIN);
}

TEST(new_records_earn_older_ones_only_for_their_own_stream)
{
    struct node node CLOSED_BY(node_end);
    struct stream_page page CLOSED_BY(stream_page_release) = {0};
    uint64_t corrupt;
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_all_allowed(stream);
    read_rate_note_new(stream, 1 << 20);
    ck_assert_int_eq(read_from(node_stream(&node, OTHER_STREAM), 1), ERR_AGAIN);
    ck_assert_int_eq(read_rate_read(stream, 1, RECORDS, 4 << 20, &page, &corrupt), 0);
    ck_assert_uint_eq(page.count, RECORDS);
}

TEST(a_scan_of_another_thread_gets_nothing_of_what_its_stream_has_earned)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_rate_note_new(stream, 1 << 20);
    read_rate_note_scan(stream, read_rate_allow_scan(stream));
    ck_assert_uint_eq(read_rate_allow_scan(stream), 0);
    ck_assert_int_eq(read_from(stream, 1), 0);
}

TEST(readers_leave_a_page_for_the_groups_of_their_stream)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_all_allowed(stream);
    read_rate_begin_turn(node.logd->read_rate);
    ck_assert_int_eq(read_from(stream, 1), ERR_AGAIN);
    readers_wake(stream);
    ck_assert_int_eq(read_from(stream, 1), 0);
    ck_assert_int_eq(read_from(stream, 1), ERR_AGAIN);
}

TEST(beside_publishes_that_are_not_late_each_turn_reads_older_records)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    for (unsigned i = 0; i < 20; i++) { /* no time passes */
        read_all_allowed(stream);
        read_rate_end_turn(node.logd->read_rate);
        read_rate_begin_turn(node.logd->read_rate);
        ck_assert_int_eq(read_from(stream, 1), 0);
    }
}

static void on_time(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud;
}

static bool has_ended(void *timer)
{
    return !wheel_timer_is_running(timer);
}

static void let_pass(struct node *node, uint64_t ms)
{
    struct wheel_timer timer;
    wheel_timer_init(&timer, on_time, NULL);
    loop_timer_start(node->loop, &timer, ms + 1);
    node_run_until(node, has_ended, &timer);
}

TEST(a_rare_new_record_limits_older_ones_only_for_a_moment)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    read_rate_note_new(node_stream(&node, NODE_STREAM), 1);
    let_pass(&node, READ_RATE_MS);
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_int_eq(read_from(node_stream(&node, NODE_STREAM), 1), 0);
    }
}

static bool all_are_done(void *ud)
{
    const struct answer *answers = ud;
    unsigned done = 0;
    for (unsigned i = 0; i < READS; i++) {
        done += answers[i].done;
    }
    return done == READS;
}

TEST(all_readers_of_older_records_get_them_while_new_ones_are_written)
{
    struct node node CLOSED_BY(node_end);
    struct answer answers[READS];
    struct buf start CLOSED_BY(buf_release) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    begin(&node);
    read_all_allowed(node_stream(&node, NODE_STREAM));
    pb_append_varint(&start, START__AT, RAILGUN__START__AT__AT_FIRST);
    pb_append_bytes(&meta, READ__START, buf_span(&start));
    for (unsigned i = 0; i < READS; i++) {
        node_send(&node, RAILGUN__BUS_TYPE__BUS_LOG_READ, i % 2 == 0 ? NODE_STREAM : OTHER_STREAM,
                  buf_span(&meta), NULL, &answers[i]);
    }
    for (uint64_t next = 1 + BATCHES * RECORDS; !all_are_done(answers); next++) {
        (void) node_publish(&node, NODE_STREAM, next, 1, 10);
    }
    for (unsigned i = 0; i < READS; i++) {
        ck_assert_int_eq(answers[i].status, 0);
        ck_assert_uint_eq(meta_number(buf_span(&answers[i].meta), READ_OK__BASE_OFFSET), 1);
        ck_assert_uint_ge(meta_number(buf_span(&answers[i].meta), READ_OK__COUNT), 1);
        answer_clear(&answers[i]);
    }
}

static void attach(struct node *node, uint64_t group)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, GROUP_SPEC__MAX_IN_FLIGHT, BATCHES * RECORDS);
    pb_append_varint(&meta, LOG_ATTACH__CONSUMER, group);
    pb_append_varint(&meta, LOG_ATTACH__GROUP_ID, group);
    pb_append_bytes(&meta, LOG_ATTACH__GROUP, span_of("g"));
    pb_append_bytes(&meta, LOG_ATTACH__SPEC, buf_span(&spec));
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_MESSAGES, BATCHES * RECORDS);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_BYTES, 100 << 20);
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
}

TEST(all_groups_get_older_records_while_new_ones_are_written)
{
    struct node node CLOSED_BY(node_end);
    begin(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    read_all_allowed(stream);
    for (uint64_t group = 1; group <= 3; group++) {
        attach(&node, group);
    }
    const uint64_t *delivered = stream->groups->count->delivered;
    for (uint64_t next = 1; *delivered < 3 * BATCHES * RECORDS; next++) {
        (void) node_publish(&node, OTHER_STREAM, BATCHES * RECORDS + next, 1, 10);
    }
}
