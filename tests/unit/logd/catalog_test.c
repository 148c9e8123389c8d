/* How logd follows raftd's catalogue, and what it must never do because of it. */
#include <unistd.h>

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/catalog/client.h"
#include "logd/stream/group_index.h"
#include "logd/recovery/database.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

#define PUBLISH RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH

static int publish_status(struct node *node, uint64_t log_group, uint64_t revision)
{
    struct buf meta = {0};
    pb_append_varint(&meta, 4, revision);
    struct slice batch = batch_make("r", 1, 1, 10);
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(node, PUBLISH, log_group, buf_span(&meta), &batch, &answer);
    slice_release(&batch);
    buf_release(&meta);
    ck_assert_int_eq(answer.outcome, BUS_OK);
    int status = answer.status;
    return status;
}

static bool revision_is(void *ud)
{
    struct node *node = ud;
    return catalog_client_revision(node->logd->catalog) == node->revision;
}

static void send_and_wait(struct node *node, struct buf *changes)
{
    node_send_changes(node, changes);
    node_run_until(node, revision_is, node);
    buf_release(changes);
}

TEST(a_new_node_is_not_ready_before_it_has_read_the_catalogue)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.mute = true;
    ck_assert_int_eq(node_open(&node), 0);
    ck_assert(!node.ready);
    ck_assert_str_eq(node.reason, "waiting for raftd");
    node_stop(&node);
    /* logd becomes ready with the catalogue, and stays ready without it */
    node.mute = false;
    node_start(&node);
    node_stop(&node);
    node.mute = true;
    node_start(&node);
    ck_assert(node.ready);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM, 1, 1, 10), 1);
}

/* The catalogue names this disk for the node. */
static void describe_disk(struct buf *changes, const struct uuid *disk)
{
    struct cluster_table table = {.node_count = 1, .next_node = 2};
    struct buf packed CLOSED_BY(buf_release) = {0};
    table.nodes[0] = (struct cluster_node){
        .node = 1, .port = 7480, .name = "name", .host = "127.0.0.1", .disk = *disk};
    cluster_table_write(&table, false, &packed);
    pb_append_bytes(changes, CATALOG_CHANGES__CLUSTER, buf_span(&packed));
}

static bool has_stream(void *ud)
{
    const struct node *node = ud;
    const struct stream *stream = streams_find(node->logd, NODE_STREAM);
    return stream != NULL && stream_is_open(stream);
}

/* raftd may not know yet that other nodes have replicas of the stream. If logd began the stream
 * here, it would exist twice. */
TEST(an_empty_disk_begins_no_stream_before_the_cluster_knows_it)
{
    struct node node CLOSED_BY(node_end);
    struct uuid lost = uuid_random();
    node_init(&node);
    node.options.catalog_wait_ms = 1;
    snapshot_begin(&node.changes, node.revision, false);
    describe_disk(&node.changes, &lost);
    catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
    node_start(&node);
    ck_assert_ptr_null(streams_find(node.logd, NODE_STREAM));

    struct buf change CLOSED_BY(buf_release) = {0};
    snapshot_begin(&node.changes, ++node.revision, false);
    describe_disk(&node.changes, &node.logd->disk);
    catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
    pb_append_varint(&change, CATALOG_CHANGES__REVISION, node.revision);
    describe_disk(&change, &node.logd->disk);
    node_send_changes(&node, &change);
    node_run_until(&node, has_stream, &node);
    ck_assert_uint_eq(node.watch_after, 0);
}

TEST_WITH(node, a_publish_waits_for_a_stream_that_the_sender_has_seen)
{
    struct answer answers[2];
    struct buf meta = {0};
    pb_append_varint(&meta, 4, 8); /* one more than the revision that logd knows */
    for (unsigned i = 0; i < 2; i++) {
        struct slice batch = batch_make("r", 1 + i, 1, 10);
        node_send(node, PUBLISH, 2000, buf_span(&meta), &batch, &answers[i]);
        slice_release(&batch);
    }
    buf_release(&meta);
    /* when this is stored, the changes have arrived */
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 1, 1, 10), 1);
    ck_assert(!answers[0].done);
    ck_assert_uint_eq(*node->logd->count.parked, 2);

    struct buf changes = {0};
    node->revision = 8;
    pb_append_varint(&changes, 1, 8);
    catalog_stream_append(&changes, 2000, 1, (struct span){0});
    node_send_changes(node, &changes);
    buf_release(&changes);
    for (uint64_t i = 0; i < 2; i++) {
        node_wait(node, &answers[i]);
        ck_assert_int_eq(answers[i].status, 0);
        ck_assert_uint_eq(meta_number(buf_span(&answers[i].meta), 1), 1 + i);
        answer_clear(&answers[i]);
    }
    node_check_records(node, 2000, 1, 3, 0);
}

TEST_WITH(node, an_unknown_stream_is_not_found_when_the_catalogue_is_up_to_date)
{
    ck_assert_int_eq(publish_status(node, 2000, 7), ERR_NOT_FOUND);
    ck_assert_int_eq(publish_status(node, 3, 7), ERR_NOT_FOUND);
}

TEST(a_request_waits_for_the_catalogue_only_for_a_limited_time)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.options.park_ms = 10;
    node.options.parked_max = 2;
    node_start(&node);
    ck_assert_int_eq(publish_status(&node, 2000, 9), ERR_NO_QUORUM);
    struct answer answers[3];
    struct buf meta = {0};
    pb_append_varint(&meta, 4, 9);
    for (unsigned i = 0; i < 3; i++) {
        struct slice batch = batch_make("r", 1, 1, 10);
        node_send(&node, PUBLISH, 2000, buf_span(&meta), &batch, &answers[i]);
        slice_release(&batch);
    }
    buf_release(&meta);
    for (unsigned i = 0; i < 3; i++) {
        node_wait(&node, &answers[i]);
    }
    ck_assert_int_eq(answers[0].status, ERR_NO_QUORUM);
    ck_assert_int_eq(answers[2].status, ERR_OVERLOADED);
    for (unsigned i = 0; i < 3; i++) {
        answer_clear(&answers[i]);
    }
}

TEST_WITH(node, a_changed_specification_is_written_to_the_log)
{
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 1, 1, 10), 1);
    struct stream *stream = node_stream(node, NODE_STREAM);
    ck_assert_uint_eq(stream->applied_index, 2);
    struct buf spec = {0};
    pb_append_varint(&spec, 5, 50); /* record_max_bytes */
    struct buf changes = {0};
    node->revision = 8;
    pb_append_varint(&changes, 1, 8);
    catalog_stream_append(&changes, NODE_STREAM, 2, buf_span(&spec));
    send_and_wait(node, &changes);
    buf_release(&spec);
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 2, 1, 10), 2);
    ck_assert_uint_eq(stream->applied_index, 4);
    ck_assert_uint_eq(stream->version, 2);
    ck_assert_uint_eq(stream->record_bytes_max, 50);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, 1, 100);
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(node, PUBLISH, NODE_STREAM, (struct span){0}, &batch, &answer);
    ck_assert_int_eq(answer.status, ERR_TOO_LARGE);
}

/* The configuration comes from an older copy of the catalogue. Limits may have been raised since
 * then. */
TEST_WITH(node, an_older_configuration_of_a_stream_is_not_taken)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct stream *stream = node_stream(node, NODE_STREAM);
    pb_append_varint(&spec, 4, 1); /* max_records */
    for (uint64_t i = 0; i < 4; i++) {
        static const uint64_t versions[] = {5, 4, 5, 6};
        struct buf changes = {0};
        node->revision++;
        pb_append_varint(&changes, 1, node->revision);
        catalog_stream_append(&changes, NODE_STREAM, versions[i],
                              i == 0 ? (struct span){0} : buf_span(&spec));
        send_and_wait(node, &changes);
        ck_assert_uint_eq(node_publish(node, NODE_STREAM, 1 + i, 1, 10), 1 + i);
        ck_assert_uint_eq(stream->version, i < 3 ? 5 : 6);
        ck_assert_int_eq(stream->retained != NULL, i >= 2); /* from now on the stream has limits */
    }
}

TEST_WITH(node, the_same_snapshot_again_proposes_nothing)
{
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 1, 1, 10), 1);
    node_stop(node);
    node_start(node);
    node_run_until(node, revision_is, node);
    ck_assert_uint_eq(node_stream(node, NODE_STREAM)->applied_index, 2);
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 2, 1, 10), 2);
    ck_assert_uint_eq(node_stream(node, NODE_STREAM)->applied_index, 3);
}

static bool is_deleted(void *ud)
{
    const struct stream *stream = ud;
    return stream_is_deleted(stream);
}

TEST(requests_for_a_deleted_stream_are_refused_after_a_restart_too)
{
    struct node node CLOSED_BY(node_release);
    node_init(&node);
    node_start(&node);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM, 1, 10, 10), 1);
    struct buf changes = {0};
    node.revision = 8;
    pb_append_varint(&changes, 1, 8);
    pb_append_varint(&changes, 5, NODE_STREAM);
    send_and_wait(&node, &changes);
    ck_assert_int_eq(publish_status(&node, NODE_STREAM, 0), ERR_STREAM_DELETED);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    node_run_until(&node, is_deleted, stream);
    ck_assert_uint_eq(stream->extents.count, 0);
    ck_assert_uint_eq(stream->tail.count, 0);
    struct answer answer;
    node_ask(&node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, (struct span){0}, NULL, &answer);
    ck_assert_int_eq(answer.status, ERR_STREAM_DELETED);
    answer_clear(&answer);
    node_stop(&node);

    snapshot_begin(&node.changes, 8, false);
    for (unsigned life = 0; life < 2; life++) {
        if (life == 1) {
            node_remove_db(&node);
        }
        node_start(&node);
        stream = node_stream(&node, NODE_STREAM);
        ck_assert(stream_is_deleted(stream));
        ck_assert_uint_eq(stream->extents.count, 0);
        ck_assert_int_eq(publish_status(&node, NODE_STREAM, 0), ERR_STREAM_DELETED);
        node_stop(&node);
    }
}

/* Restart with this snapshot. Returns whether the stream is still served. */
static bool survives(struct node *node)
{
    node_start(node);
    node_run_until(node, revision_is, node);
    bool served = publish_status(node, NODE_STREAM, 0) == 0;
    node_stop(node);
    return served;
}

TEST(a_whole_snapshot_without_the_stream_deletes_it)
{
    struct node node CLOSED_BY(node_release);
    node_init(&node);
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
    node_stop(&node);
    node.revision = 9;
    snapshot_begin(&node.changes, 9, false);
    ck_assert(!survives(&node));
}

TEST(an_empty_catalogue_of_revision_zero_deletes_nothing)
{
    struct node node CLOSED_BY(node_release);
    node_init(&node);
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
    node_stop(&node);
    node.revision = 0;
    snapshot_begin(&node.changes, 0, false);
    ck_assert(survives(&node));
}

TEST(an_older_catalogue_deletes_nothing)
{
    struct node node CLOSED_BY(node_release);
    node_init(&node);
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
    ck_assert_uint_eq(database_revision(node.logd->database), 7);
    node_stop(&node);
    node.revision = 6;
    snapshot_begin(&node.changes, 6, false);
    ck_assert(survives(&node));
}

static bool has_second_snapshot(void *ud)
{
    const struct node *node = ud;
    return node->logd->catalog_progress.revision == 8;
}

TEST(an_older_catalogue_is_trusted_again_when_it_has_caught_up_and_lacks_nothing)
{
    for (int lacks = 0; lacks < 2; lacks++) {
        struct node node CLOSED_BY(node_end);
        struct buf change CLOSED_BY(buf_release) = {0};
        node_init(&node);
        node_start(&node);
        (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
        node_stop(&node);
        node.revision = 6;
        snapshot_begin(&node.changes, 6, false);
        node_start(&node);
        node_run_until(&node, revision_is, &node);
        ck_assert(node.logd->catalog_progress.went_back);
        node.revision = 8;
        snapshot_begin(&node.changes, 8, false);
        if (!lacks) {
            catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
        }
        pb_append_varint(&change, CATALOG_CHANGES__REVISION, 7);
        node_send_changes(&node, &change);
        node_run_until(&node, has_second_snapshot, &node);
        ck_assert_int_eq(node.logd->catalog_progress.went_back, lacks);
        ck_assert_uint_eq(node_publish(&node, NODE_STREAM, 2, 1, 10), 2);
    }
}

TEST(an_older_catalogue_is_trusted_again_if_it_has_deleted_what_it_lacks)
{
    for (int is_in_snapshot = 0; is_in_snapshot < 2; is_in_snapshot++) {
        struct node node CLOSED_BY(node_end);
        struct buf change CLOSED_BY(buf_release) = {0};
        node_init(&node);
        node_start(&node);
        (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
        node_stop(&node);
        node.revision = 6;
        snapshot_begin(&node.changes, 6, false);
        catalog_stream_append(is_in_snapshot ? &node.changes : &change, NODE_STREAM, 1,
                              (struct span){0});
        node_start(&node);
        node_run_until(&node, revision_is, &node);
        ck_assert(node.logd->catalog_progress.went_back);
        node.revision = 8;
        snapshot_begin(&node.changes, 8, false);
        pb_append_varint(&change, CATALOG_CHANGES__REVISION, 7);
        node_send_changes(&node, &change);
        node_run_until(&node, has_second_snapshot, &node);
        ck_assert(!node.logd->catalog_progress.went_back);
    }
}

static bool is_trusted(void *ud)
{
    const struct node *node = ud;
    return !node->logd->catalog_progress.went_back;
}

TEST(a_replayed_group_keeps_an_older_catalogue_distrusted_only_while_it_may_be_lost)
{
    for (uint64_t group = 49; group <= 50; group++) {
        struct node node CLOSED_BY(node_end);
        LOCAL_BUF(change);
        node_init(&node);
        node_start(&node);
        (void) node_publish(&node, NODE_STREAM, 1, 1, 10);
        node_stop(&node);
        node.revision = 6;
        snapshot_begin(&node.changes, 6, false);
        pb_append_varint(&node.changes, CATALOG_CHANGES__NEXT_GROUP_ID, 50);
        node_start(&node);
        node_run_until(&node, revision_is, &node);
        group_index_put(node.logd->groups, group, streams_find(node.logd, NODE_STREAM), 0);
        node.revision = 8;
        snapshot_begin(&node.changes, 8, false);
        catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
        pb_append_varint(&change, CATALOG_CHANGES__REVISION, 7);
        node_send_changes(&node, &change);
        node_run_until(&node, has_second_snapshot, &node);
        ck_assert_int_eq(is_trusted(&node), group < 50);

        group_index_remove(node.logd->groups, group);
        buf_reset(&change);
        pb_append_varint(&change, CATALOG_CHANGES__REVISION, 8);
        node_send_changes(&node, &change);
        node_run_until(&node, is_trusted, &node);
    }
}

static bool has_watched(void *ud)
{
    const struct node *node = ud;
    return node->watches > 0;
}

TEST_WITH(node, the_catalogue_of_another_cluster_is_ignored)
{
    (void) node_publish(node, NODE_STREAM, 1, 1, 10);
    node_stop(node);
    node->cluster.bytes[0] ^= 1;
    node->revision = 9;
    node->watches = 0;
    snapshot_begin(&node->changes, 9, false);
    node_start(node);
    node_run_until(node, has_watched, node);
    ck_assert_int_eq(publish_status(node, NODE_STREAM, 0), 0);
    ck_assert_int_eq(publish_status(node, NODE_STREAM, 0), 0);
    ck_assert_uint_eq(catalog_client_revision(node->logd->catalog), 0);
}

TEST_WITH(node, an_unfinished_snapshot_deletes_nothing)
{
    (void) node_publish(node, NODE_STREAM, 1, 1, 10);
    node_stop(node);
    node->revision = 9;
    node->watches = 0;
    snapshot_begin(&node->changes, 9, true);
    node_start(node);
    node_run_until(node, has_watched, node);
    ck_assert_int_eq(publish_status(node, NODE_STREAM, 0), 0);
    /* The rest of the snapshot comes in a second event, which contains this stream. */
    struct buf rest = {0};
    pb_append_varint(&rest, 1, 9);
    catalog_stream_append(&rest, NODE_STREAM, 1, (struct span){0});
    send_and_wait(node, &rest);
    ck_assert_int_eq(publish_status(node, NODE_STREAM, 0), 0);
}
