/* A publish that is sent again is stored once, also by another leader. */
#include <stdio.h>

#include "common/base/err.h"
#include "common/run/loop_chores.h"
#include "common/store/bdb.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "logd/ids/origins.h"
#include "logd/recovery/database.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"

#define DAY_US UINT64_C(86400000000)
enum { PRODUCER = 7 };

static struct origins_stored stored(uint64_t number, uint64_t ts_us)
{
    return (struct origins_stored){
        .number = number, .base = number * 10, .ts_us = ts_us, .count = 1};
}

static void apply(struct origins *self, uint64_t producer, uint64_t number, uint64_t oldest,
                  uint64_t ts_us)
{
    struct origins_stored one = stored(number, ts_us);
    uint64_t silent_us = ts_us > ORIGINS_SILENT_US ? ts_us - ORIGINS_SILENT_US : 0;
    origins_apply(self, &(struct origin){producer, number, oldest}, &one, silent_us);
}

static enum origins_state find(const struct origins *self, uint64_t producer, uint64_t number)
{
    struct origins_stored one = {0};
    enum origins_state state = origins_find(self, &(struct origin){producer, number, 0}, &one);
    if (state == ORIGINS_STORED) {
        ck_assert_uint_eq(one.base, number * 10);
    }
    return state;
}

TEST(a_publish_is_new_pending_stored_or_past)
{
    struct origins *origins CLOSED_BY(origins_destroy) = origins_new();
    ck_assert_int_eq(find(origins, 1, 1), ORIGINS_NEW);
    origins_propose(origins, &(struct origin){1, 3, 1});
    ck_assert_int_eq(find(origins, 1, 3), ORIGINS_PENDING);
    ck_assert_int_eq(find(origins, 1, 4), ORIGINS_NEW);
    apply(origins, 1, 3, 1, 10);
    ck_assert_int_eq(find(origins, 1, 3), ORIGINS_STORED);
    ck_assert_int_eq(find(origins, 1, 2), ORIGINS_PAST);
    origins_propose(origins, &(struct origin){1, 4, 1});
    origins_lead(origins); /* another leader was elected, and the entry with number 4 was cut */
    ck_assert_int_eq(find(origins, 1, 4), ORIGINS_NEW);
    ck_assert_int_eq(find(origins, 2, 3), ORIGINS_NEW); /* a publish of another producer */
}

TEST(answered_publishes_and_silent_producers_are_forgotten_and_the_rest_is_saved)
{
    struct origins *origins CLOSED_BY(origins_destroy) = origins_new();
    struct buf saved CLOSED_BY(buf_release) = {0};
    struct buf again CLOSED_BY(buf_release) = {0};
    for (uint64_t i = 1; i <= 1000; i++) {
        apply(origins, 1, i, i > 10 ? i - 10 : 1, i);
    }
    apply(origins, 2, 5, 5, 1000);
    ck_assert_int_eq(find(origins, 1, 989), ORIGINS_PAST);
    ck_assert_int_eq(find(origins, 1, 990), ORIGINS_STORED);

    origins_write(origins, 1, &saved);
    struct origins *other CLOSED_BY(origins_destroy) = origins_new();
    struct span rest = buf_span(&saved);
    struct pb_field field;
    while (pb_next(&rest, &field) == 1) {
        ck_assert_int_eq(origins_read(other, field.bytes), 0);
    }
    origins_write(other, 1, &again);
    ck_assert(span_equal(buf_span(&saved), buf_span(&again)));

    apply(other, 3, 1, 1, UINT64_C(3700) * 1000000);
    ck_assert_int_eq(find(other, 1, 1000), ORIGINS_NEW);
    /* The publish has removed only one old producer. Producer 2 is still there. */
    ck_assert_int_eq(find(other, 2, 5), ORIGINS_STORED);
}

TEST(producers_that_never_say_what_is_answered_take_little_memory)
{
    struct origins *origins CLOSED_BY(origins_destroy) = origins_new();
    for (uint64_t producer = 1; producer <= 5; producer++) {
        for (uint64_t number = 1; number <= 70000; number++) {
            apply(origins, producer, number, 0, 1);
        }
    }
    ck_assert_int_eq(find(origins, 1, 70000), ORIGINS_NEW);
    ck_assert_int_eq(find(origins, 2, 70000), ORIGINS_STORED);
}

/* Send a publish with this number to the leader until a leader accepts it. Returns its base
 * offset. */
static uint64_t publish_as(struct trio *trio, uint64_t producer, uint64_t number, uint64_t oldest)
{
    for (;;) {
        struct answer answer CLOSED_BY(answer_clear);
        struct buf meta CLOSED_BY(buf_release) = {0};
        struct node *node = &trio->nodes[trio_leader(trio)].node;
        struct slice batch = batch_make("r", number, 1, 100);
        pb_append_fixed64(&meta, LOG_PUBLISH__PRODUCER, producer);
        pb_append_varint(&meta, LOG_PUBLISH__NUMBER, number);
        pb_append_varint(&meta, LOG_PUBLISH__OLDEST, oldest);
        pb_append_fixed64(&meta, LOG_PUBLISH__TERM, node_stream(node, TRIO_STREAM)->term);
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM, buf_span(&meta), &batch,
                 &answer);
        slice_release(&batch);
        if (answer.outcome == BUS_OK && answer.status == 0) {
            return meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET);
        }
        ck_assert(answer.outcome != BUS_OK || answer.status == ERR_NOT_LEADER);
    }
}

static uint64_t publish(struct trio *trio, uint64_t number, uint64_t oldest)
{
    return publish_as(trio, PRODUCER, number, oldest);
}

TEST_WITH(trio, each_later_leader_knows_what_was_published_before)
{
    for (uint64_t number = 1; number <= 5; number++) {
        ck_assert_uint_eq(publish(trio, number, 1), number);
    }
    for (unsigned round = 0; round < 3; round++) {
        unsigned leader = trio_leader(trio);
        trio_kill(trio, leader, 0);
        for (uint64_t number = 1; number <= 5 + round; number++) {
            ck_assert_uint_eq(publish(trio, number, 1), number); /* the same publish again */
        }
        ck_assert_uint_eq(publish(trio, 6 + round, 1), 6 + round);
        if (round == 1) {
            node_remove_db(&trio->nodes[leader].node);
        }
        trio_start(trio, leader);
        trio_agree(trio);
    }
    trio_check_records(trio, 9);
}

static uint64_t publish_alone(struct node *node)
{
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 2, 1, 300000);
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_publish, .producer = PRODUCER, .number = 1, .oldest = 1);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, buf_span(&meta), &batch,
             &answer);
    ck_assert_int_eq(answer.status, 0);
    return meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET);
}

/* The batch is so large that its extent has no control entry. */
TEST(a_stream_with_one_replica_knows_its_first_numbered_publish_after_a_crash)
{
    struct node node CLOSED_BY(node_release);
    node_begin(&node);
    node_stop(&node);
    node.options.save_ms = 3600000;
    node_start(&node);
    ck_assert_uint_eq(publish_alone(&node), 1);
    node.logd->failed = true; /* so that it does not save its state */
    node_close(&node);
    node_start(&node);
    ck_assert_uint_eq(publish_alone(&node), 1);
    node_stop(&node);
}

enum { MANY = 100 };

/* Leave a large state in all databases, and two publishes only in the journals. */
static void trickle_after_many_producers(struct trio *trio)
{
    for (uint64_t offset = 1; offset <= MANY; offset++) {
        ck_assert_uint_eq(publish_as(trio, 1000 + offset, offset, 1), offset);
    }
    trio_agree(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        stream_mark_unsaved(node_stream(&trio->nodes[i].node, TRIO_STREAM), STREAM_UNSAVED_CONTROL);
        trio_save(trio, i);
    }
    ck_assert_uint_eq(publish(trio, MANY + 1, 1), MANY + 1);
    ck_assert_uint_eq(publish(trio, MANY + 2, 1), MANY + 2);
    trio_agree(trio);
}

static void finish_save(struct node *node)
{
    struct bdb *bdb = database_bdb(node->logd->database);
    for (bdb_take_back(bdb); chores_are_waiting(loop_chores(node->loop)); bdb_take_back(bdb)) {
        chores_step(loop_chores(node->loop));
    }
}

static void save_after_hours(struct node *node, uint64_t hours)
{
    finish_save(node);
    uint64_t at_ms = loop_now_ms(node->loop) + hours * 3600000;
    ck_assert_int_eq(database_save(node->logd->database, at_ms), 0);
    finish_save(node);
}

TEST_WITH(trio, a_trickle_does_not_save_many_producers_and_a_crash_forgets_none)
{
    trickle_after_many_producers(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct node *node = &trio->nodes[i].node;
        save_after_hours(node, 1);
        ck_assert_int_ne(node_stream(node, TRIO_STREAM)->unsaved, STREAM_SAVED);
        ck_assert_uint_lt(database_saved_position(node->logd->database),
                          node->logd->applied_position);
        trio_kill(trio, i, 0);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        trio_start(trio, i);
    }
    ck_assert_uint_eq(publish_as(trio, 1001, 1, 1), 1);
    for (uint64_t number = MANY + 1; number <= MANY + 3; number++) {
        ck_assert_uint_eq(publish(trio, number, 1), number);
    }
    trio_check_records(trio, MANY + 4);
}

/* A save rewrites all producers of the stream. */
TEST_WITH(trio, a_long_trickle_after_many_producers_rarely_saves_them)
{
    struct node *node = &trio->nodes[0].node;
    trickle_after_many_producers(trio);
    finish_save(node);
    uint64_t saves = *node->logd->count.saves;
    for (uint64_t number = MANY + 3; number < MANY + 43; number++) {
        ck_assert_uint_eq(publish(trio, number, number), number);
        trio_agree(trio);
        save_after_hours(node, 0);
    }
    ck_assert_uint_le(*node->logd->count.saves - saves, 2);
}

TEST_WITH(trio, a_large_state_is_saved_for_a_release_at_a_stop_and_at_the_tenth_checkpoint)
{
    trickle_after_many_producers(trio);
    trio_save(trio, 0);
    ck_assert_int_eq(database_save_all(trio->nodes[1].node.logd->database), 0);
    struct node *node = &trio->nodes[2].node;
    for (uint64_t i = 1; i <= 10; i++) {
        save_after_hours(node, i);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        ck_assert_int_eq(node_stream(&trio->nodes[i].node, TRIO_STREAM)->unsaved, STREAM_SAVED);
    }
}

static uint64_t wrong_by_us;

static uint64_t wrong_clock(void *ud)
{
    (void) ud;
    return timesource_real_us(timesource_system()) + wrong_by_us;
}

TEST(a_publish_is_stored_once_even_if_clocks_are_set_between)
{
    struct timesource time = *timesource_system();
    struct trio trio CLOSED_BY(trio_end);
    time.real_us = wrong_clock;
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.time = &time;
    }
    trio_open(&trio);
    for (uint64_t number = 1; number <= 9; number += 2) {
        ck_assert_uint_eq(publish(&trio, number, 1), number);
        wrong_by_us += number == 5 ? 0 - 3 * DAY_US : DAY_US;
        ck_assert_uint_eq(publish_as(&trio, PRODUCER + 1, number, 1), number + 1);
        ck_assert_uint_eq(publish(&trio, number, 1), number); /* the same publish again */
    }
}

TEST_WITH(trio, a_leader_of_another_term_refuses_a_publish)
{
    struct answer answer CLOSED_BY(answer_clear);
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct node *node = &trio->nodes[trio_leader(trio)].node;
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, 1, 100);
    pb_append_fixed64(&meta, LOG_PUBLISH__TERM, node_stream(node, TRIO_STREAM)->term + 1);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM, buf_span(&meta), &batch,
             &answer);
    ck_assert_int_eq(answer.status, ERR_NOT_LEADER);
}

/* Send a publish to the leader without waiting for the answer. */
static void send_with(struct trio *trio, const struct buf *meta, struct answer *answer)
{
    struct slice batch = batch_make("r", 1, 1, 100);
    node_send(&trio->nodes[trio_leader(trio)].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM,
              buf_span(meta), &batch, answer);
    slice_release(&batch);
}

TEST_WITH(trio, a_producer_without_numbers_stops_nobody)
{
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_fixed64(&meta, LOG_PUBLISH__PRODUCER, PRODUCER);
    unsigned leader = trio_leader(trio);
    send_with(trio, &meta, &answer);
    ck_assert_uint_eq(trio_publish(trio, 2, 1), 2);
    node_wait(&trio->nodes[leader].node, &answer);
    ck_assert_int_eq(answer.status, 0);
}

/* If the second publish got WRONG_OFFSET now, its sender would believe that the first one is
 * stored. */
TEST_WITH(trio, a_wrong_offset_is_not_answered_before_the_record_there_is_committed)
{
    static struct answer first; /* `first` is answered only when the node ends */
    static struct answer second;
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t expect = pb_begin(&meta, LOG_PUBLISH__EXPECT);
    pb_append_varint(&meta, EXPECT__NEXT_OFFSET, 1);
    pb_end(&meta, expect);
    unsigned leader = trio_leader(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        if (i != leader) {
            trio_kill(trio, i, 0);
        }
    }
    send_with(trio, &meta, &first);
    send_with(trio, &meta, &second);
    node_wait(&trio->nodes[leader].node, &second);
    ck_assert_int_eq(second.status, ERR_NOT_LEADER);
    ck_assert(!first.done);
}

/* Returns the error. Without one, the publish is stored. */
static int chain(struct origins *self, uint64_t epoch, uint32_t after, uint32_t number)
{
    struct origins_chained chained = {true, epoch << HOT_EPOCH_SHIFT | number, after, number, false,
                                      0};
    struct origin origin = {.producer = 1};
    int error = origins_unwrap(self, &chained, 1, &origin);
    if (error == 0) {
        apply(self, 1, origin.number, origin.oldest, 1);
    }
    return error;
}

TEST(wraps_never_raise_the_epoch_and_a_saved_epoch_fences)
{
    struct origins *origins CLOSED_BY(origins_destroy) = origins_new();
    struct origins *loaded CLOSED_BY(origins_destroy) = origins_new();
    struct buf saved CLOSED_BY(buf_release) = {0};
    uint32_t number = UINT32_MAX;
    while (chain(origins, 5, number, number - 1) == 0) {
        number--;
    }
    ck_assert_uint_eq(UINT32_MAX - number, 1 + 131071);
    ck_assert_int_eq(chain(origins, 6, 0, 1), 0);
    origins_write(origins, 1, &saved);
    ck_assert_int_eq(origins_read(loaded, pb_find_bytes(buf_span(&saved), 1)), 0);
    ck_assert_int_eq(chain(loaded, 5, 1, 2), ERR_FENCED);
    ck_assert_int_eq(chain(loaded, 6, 1, 2), 0);
}

TEST(a_kafka_producer_is_listed_for_a_day_and_others_never)
{
    struct origins *self = origins_new();
    struct origin kafka = {.producer = PRODUCER};
    ck_assert_int_eq(
        origins_unwrap(self, &(struct origins_chained){.number = 1, .oldest = 1, .is_kafka = true},
                       1, &kafka),
        0);
    apply(self, PRODUCER, kafka.number, kafka.oldest, DAY_US);
    for (uint64_t hour = 1; hour <= 25; hour++) {
        LOCAL_BUF(all);
        apply(self, UINT64_MAX - hour, 1, 1, DAY_US + hour * DAY_US / 24);
        origins_end_a_rest(self, hour * DAY_US / 24);
        origins_list_writers(self, 0, &all);
        ck_assert_uint_eq(all.size / sizeof(struct origins_writer), hour <= 24);
    }
    origins_destroy(&self);
}
