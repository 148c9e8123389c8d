/* Work for many streams is spread over turns, and misses none of them. */
#include "common/run/loop_chores.h"
#include "common/store/bdb.h"
#include "common/wire/fields.h"
#include "common/wire/report.view.h"
#include "logd/catalog/client.h"
#include "logd/catalog/intake.h"
#include "logd/recovery/database.h"
#include "logd/report.h"
#include "tests/lib/short_stints.h"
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

TEST(streams_that_a_turn_has_no_time_for_come_first_in_the_next)
{
    struct node node;
    begin(&node);
    short_stints_start(32);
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

TEST(a_save_that_a_turn_has_no_time_for_goes_on_as_a_chore)
{
    struct node node;
    begin(&node);
    struct database *database = node.logd->database;
    ck_assert_int_eq(database_save_all(database), 0);
    STREAM_EACH (node.logd, stream) {
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    }
    uint64_t save = database_hurry(database);
    short_stints_start(1);
    turns_begin(short_stints_read_us());
    ck_assert_int_eq(database_save(database, loop_now_ms(node.loop)), 0);
    ck_assert(!database_has_saved(database, save));
    while (!database_has_saved(database, save)) {
        bdb_take_back(database_bdb(database));
        chores_step(loop_chores(node.loop));
    }
    turns_stop();
    STREAM_EACH (node.logd, stream) {
        ck_assert_int_eq(stream->unsaved, STREAM_SAVED);
    }
    node_end(&node);
}

TEST(a_save_counts_only_after_its_checkpoint_and_leaves_later_changes_unsaved)
{
    struct node node;
    node_begin(&node);
    struct database *database = node.logd->database;
    struct stream *stream = node_stream(&node, NODE_STREAM);
    ck_assert_int_eq(database_save_all(database), 0);
    uint64_t first = database_hurry(database);
    ck_assert_int_eq(database_save(database, loop_now_ms(node.loop)), 0);
    ck_assert(bdb_is_lent(database_bdb(database)));
    ck_assert(!database_has_saved(database, first));
    stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    uint64_t second = database_hurry(database);
    bdb_take_back(database_bdb(database));
    while (chores_are_waiting(loop_chores(node.loop))) {
        chores_step(loop_chores(node.loop));
    }
    ck_assert(database_has_saved(database, first));
    ck_assert(!database_has_saved(database, second));
    ck_assert_int_ne(stream->unsaved, STREAM_SAVED);
    node_end(&node);
}

TEST(whoever_reads_the_database_during_a_save_waits_for_its_transaction)
{
    struct node node;
    LOCAL_BUF(value);
    node_begin(&node);
    struct database *database = node.logd->database;
    struct bdb *bdb = database_bdb(database);
    ck_assert_int_eq(database_save_all(database), 0);
    database_set_revision(database, 77);
    ck_assert_int_eq(database_save(database, loop_now_ms(node.loop)), 0);
    ck_assert(bdb_is_lent(bdb));
    ck_assert_int_eq(bdb_get(bdb_table(bdb, "applied"), NULL, span_of("revision"), &value), 0);
    ck_assert(!bdb_is_lent(bdb));
    ck_assert_uint_eq(value.data[0], 77);
    node_end(&node);
}

/* --- a change that creates many --- */

enum { FIRST_NEW = NODE_STREAM + 1, LAST_NEW = NODE_STREAM + INTAKE_STREAMS_MIN };

/* Without a turn, so that the test takes the steps. */
static void create(struct node *node, uint64_t first, uint64_t last)
{
    LOCAL_BUF(changes);
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, ++node->revision);
    for (uint64_t log_group = first; log_group <= last; log_group++) {
        catalog_stream_append(&changes, log_group, 1, span_of(""));
    }
    WALK_EACH (struct bus_link, link, bus_link_next, node->bus) { /* only raftd's counts */
        catalog_client_on_changes(node->logd->catalog, link, buf_span(&changes));
    }
}

static void begin_creating(struct node *node)
{
    node_begin(node);
    create(node, FIRST_NEW, LAST_NEW);
    while (streams_find(node->logd, FIRST_NEW) == NULL) {
        chores_step(loop_chores(node->loop));
    }
    ck_assert_uint_eq(hash64_count(node->logd->streams), 1 + INTAKE_STEP_STREAMS);
    ck_assert_uint_lt(catalog_client_revision(node->logd->catalog), node->revision);
    ck_assert(!logd_catalog_is_complete(node->logd));
}

TEST(new_streams_are_made_in_steps_and_wait_for_their_whole_change)
{
    struct node node;
    struct list paused;
    struct answer answer = {0};
    struct slice batch = batch_make("r", 1, 1, 10);
    begin_creating(&node);
    list_take_all(&paused, &loop_chores(node.loop)->queue);
    node_send(&node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, FIRST_NEW, span_of(""), &batch, &answer);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
    ck_assert_uint_eq(*node.logd->count.parked, 1);
    list_move_all(&loop_chores(node.loop)->queue, &paused);
    node_wait(&node, &answer);
    ck_assert_int_eq(answer.status, 0);
    ck_assert(logd_catalog_is_complete(node.logd));
    ck_assert_uint_eq(node_publish(&node, LAST_NEW, 1, 1, 10), 1);
    answer_clear(&answer);
    slice_release(&batch);
    node_end(&node);
}

TEST(a_later_change_does_not_overtake_one_that_creates_many_streams)
{
    struct node node;
    begin_creating(&node);
    create(&node, LAST_NEW + 1, LAST_NEW + 1);
    ck_assert_ptr_null(streams_find(node.logd, LAST_NEW + 1));
    (void) node_publish(&node, LAST_NEW + 1, 1, 1, 10);
    ck_assert_uint_eq(hash64_count(node.logd->streams), INTAKE_STREAMS_MIN + 2);
    ck_assert_uint_eq(catalog_client_revision(node.logd->catalog), node.revision);
    node_end(&node);
}

TEST(a_logd_that_ends_while_it_creates_streams_has_them_all_after_its_start)
{
    struct node node;
    struct list paused;
    begin_creating(&node);
    list_take_all(&paused, &loop_chores(node.loop)->queue);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10); /* the journal has the first streams */
    list_move_all(&loop_chores(node.loop)->queue, &paused);
    node_close(&node);
    buf_reset(&node.changes);
    snapshot_begin(&node.changes, node.revision, false);
    for (uint64_t log_group = NODE_STREAM; log_group <= LAST_NEW; log_group++) {
        catalog_stream_append(&node.changes, log_group, 1, span_of(""));
    }
    node_start(&node);
    ck_assert_uint_eq(node_publish(&node, FIRST_NEW, 1, 1, 10), 1);
    ck_assert_uint_eq(node_publish(&node, LAST_NEW, 1, 1, 10), 1);
    node_end(&node);
}
