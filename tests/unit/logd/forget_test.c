/* Streams that were deleted for good, or have moved away, leave nothing behind, and stay away. */
/* @rooms logd/catalog */
#include "common/chunk/writer.h"
#include "common/run/small_file.h"
#include "common/store/bdb.h"
#include "common/wire/catalog.view.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/removed.h"
#include "logd/recovery/database.h"
#include "logd/stream/group_index.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"
#include "tests/unit/logd/shipping.h"

enum { FIRST = NODE_STREAM, GROUP = 5 };

#define RUN_UNTIL(node, condition)                                                                 \
    while (!(condition)) {                                                                         \
        loop_turn((node)->loop);                                                                   \
    }

static int count_row(void *ud, struct span key, struct span value)
{
    (void) key;
    (void) value;
    ++*(size_t *) ud;
    return 0;
}

static size_t count_rows(const struct node *node)
{
    size_t count = 0;
    struct bdb *bdb = database_bdb(node->logd->database);
    ck_assert_int_eq(bdb_walk(bdb_table(bdb, "streams"), (struct span){0}, count_row, &count), 0);
    return count;
}

static bool has_nothing(void *ud)
{
    const struct node *node = ud;
    return hash64_count(node->logd->streams) == 0 && hash_count(node->logd->stream_ids) == 0 &&
           hash64_count(node->logd->groups) == 0 && count_rows(node) == 0;
}

/* The catalogue has the streams from FIRST on that are marked with an x. */
static void set_catalog(struct node *node, uint64_t revision, const char *marks)
{
    node->revision = revision;
    snapshot_begin(&node->changes, revision, false);
    for (size_t i = 0; marks[i] != '\0'; i++) {
        if (marks[i] == 'x') {
            catalog_stream_append(&node->changes, FIRST + i, 1, (struct span){0});
        }
    }
}

static void tell_catalog(struct node *node, const char *marks)
{
    set_catalog(node, node->revision + 1, marks);
    node_send_changes(node, &node->changes);
}

static void prepare(struct node *node, const char *marks)
{
    node_init(node);
    node->options.forget_ms = 0;
    set_catalog(node, node->revision, marks);
}

static void start(struct node *node)
{
    node_start(node);
    RUN_UNTIL(node, logd_has_read_catalog(node->logd));
}

static int read_status(struct node *node, uint64_t log_group)
{
    struct answer answer;
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, log_group, (struct span){0}, NULL, &answer);
    int status = answer.status;
    answer_clear(&answer);
    return status;
}

TEST_WITHIN(neither_the_journal_nor_an_old_catalogue_brings_a_forgotten_stream_back, 60)
{
    struct node node CLOSED_BY(node_end);
    prepare(&node, "x");
    start(&node);
    node_publish_small(&node);
    tell_catalog(&node, "");
    RUN_UNTIL(&node, has_nothing(&node));
    ck_assert_int_eq(read_status(&node, FIRST), ERR_STREAM_DELETED);
    node_stop(&node);
    node_remove_db(&node);
    set_catalog(&node, node.revision - 1, "x");
    start(&node);
    ck_assert(has_nothing(&node));
    ck_assert_int_eq(read_status(&node, FIRST), ERR_STREAM_DELETED);
    ck_assert_uint_eq(node.logd->log_group_max, FIRST);
}

TEST_WITHIN(a_deleted_stream_that_a_start_finds_is_forgotten_when_no_job_holds_it, 60)
{
    struct node node CLOSED_BY(node_end);
    prepare(&node, "xx");
    node.options.forget_ms = UINT32_MAX;
    start(&node);
    tell_catalog(&node, "");
    RUN_UNTIL(&node, stream_is_deleted(node_stream(&node, FIRST)));
    node_stop(&node);
    start(&node);
    struct stream *held = node_stream(&node, FIRST);
    group_index_put(node.logd->groups, GROUP, held, 1);
    held->holds++;
    node.logd->options.forget_ms = 0;
    RUN_UNTIL(&node, streams_find(node.logd, FIRST + 1) == NULL);
    ck_assert_ptr_eq(streams_find(node.logd, FIRST), held);
    held->holds--;
    RUN_UNTIL(&node, has_nothing(&node));
}

static bool list_is(const struct node *node, const char *lines)
{
    LOCAL_BUF(text);
    return small_file_load(node->data_dir, "removed-replicas", &text) == 0 &&
           strncmp(buf_text(&text), lines, strlen(lines)) == 0;
}

/* A deleted stream on another node, which can be undeleted. */
static void append_elsewhere(struct buf *changes, uint64_t log_group)
{
    struct uuid id = catalog_stream_id(log_group);
    size_t told = pb_begin(changes, CATALOG_CHANGES__STREAMS);
    VIEW_WRITE(changes, catalog_stream, WITH(log_group, log_group), WITH(stream_id, uuid_span(&id)),
               WITH(name, span_of("away")), WITH(deleted_us, 1),
               WITH_MESSAGE(founders, catalog_replica, WITH(node, 2), WITH(incarnation, 1)));
    pb_end(changes, told);
}

TEST_WITHIN(deleted_streams_share_lines_but_never_with_one_that_may_live, 60)
{
    struct node node CLOSED_BY(node_end);
    prepare(&node, "x.xx.x.x");
    start(&node);
    set_catalog(&node, node.revision + 1, "");
    append_elsewhere(&node.changes, FIRST + 6);
    node_send_changes(&node, &node.changes);
    RUN_UNTIL(&node, node.logd->catalog_progress.revision == node.revision);
    node.logd->catalog_progress.lost_log_group = FIRST + 1;
    RUN_UNTIL(&node, has_nothing(&node));
    removed_join(node.logd);
    ck_assert_int_eq(removed_save(node.logd), 0);
    ck_assert(list_is(&node, "1024 4294967295 0\n1026-1029 4294967295 0\n1031 4294967295 0\ncrc"));
    node_stop(&node);
    start(&node);
    ck_assert(removed_is_deleted(node.logd, FIRST + 5) && has_nothing(&node));
    ck_assert(!removed_is_deleted(node.logd, FIRST + 6));
}

/* A chunk of a stream that neither the journal nor the database has. */
static void add_chunk(struct node *node, const struct uuid *id)
{
    LOCAL_BUF(content);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, 1, 10);
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) =
        chunk_writer_new(&(struct chunk_options){.stream = *id});
    ck_assert_int_eq(chunk_writer_add(writer, 1, 1, 1, batch.bytes), 0);
    ck_assert_int_eq(chunk_writer_finish(writer, &content), 0);
    ck_assert_int_eq(chunks_add(node->logd->chunks, buf_span(&content), 0), 0);
}

TEST_WITHIN(chunks_without_a_stream_go_only_if_a_trusted_catalogue_lacks_it, 60)
{
    struct node node CLOSED_BY(node_end);
    struct uuid named = catalog_stream_id(FIRST + 1);
    struct uuid unnamed = catalog_stream_id(FIRST + 2);
    prepare(&node, "x");
    start(&node);
    add_chunk(&node, &named);
    add_chunk(&node, &unnamed);
    node_stop(&node);
    set_catalog(&node, node.revision - 1, "x");
    start(&node);
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 2);
    node_stop(&node);
    node_remove_db(&node);
    set_catalog(&node, node.revision + 2, "x");
    append_elsewhere(&node.changes, FIRST + 1);
    start(&node);
    ck_assert_uint_ne(chunks_end(node.logd->chunks, &named), 0);
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 1);
}

TEST_WITHIN(a_stream_is_forgotten_only_after_its_objects, 60)
{
    struct shipping shipping CLOSED_BY(shipping_end);
    struct node *node = &shipping.node;
    shipping_begin(&shipping);
    (void) shipping_fill(&shipping);
    node->logd->options.forget_ms = 0;
    shipping.depot.is_down = true;
    tell_catalog(node, "xx");
    tell_catalog(node, "");
    RUN_UNTIL(node, removed_is_deleted(node->logd, FIRST + 1));
    ck_assert_ptr_nonnull(streams_find(node->logd, FIRST));
    shipping.depot.is_down = false;
    RUN_UNTIL(node, has_nothing(node));
    ck_assert_uint_eq(shipping.depot.count, 0);
}

TEST_WITHIN(a_replica_is_forgotten_after_a_move_and_after_a_deletion_that_it_has_missed, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    struct node *third = &trio.nodes[2].node;
    trio_init(&trio);
    third->options.forget_ms = 0;
    trio_open(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_place(&trio, (const uint32_t[]){1, 1, 0});
    trio_settle(&trio);
    trio_run_until(&trio, has_nothing, third);
    trio_restart(&trio, 2); /* its journal still has the entries */
    trio_run_until(&trio, has_nothing, third);
    ck_assert_int_eq(read_status(third, TRIO_STREAM), ERR_NOT_LEADER);

    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    trio_settle(&trio);
    trio_agree(&trio);
    trio_kill(&trio, 2, 0);
    trio_delete(&trio);
    trio_start(&trio, 2);
    trio_run_until(&trio, has_nothing, third);
    ck_assert_int_eq(read_status(third, TRIO_STREAM), ERR_STREAM_DELETED);
}
