/* Sealing: the journal releases old records, and they can still be read, from chunks. */
#include "logd/recovery/seal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/trim.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/wished.h"

enum { SMALL_STREAMS = 200 };

static void seal_early(struct node *node)
{
    node_init(node);
    node_seal_early(&node->options);
}

static uint64_t fill_files(struct node *node, uint64_t log_group, uint64_t files)
{
    uint64_t upto = node_last_file(node) + files;
    while (node_last_file(node) < upto) {
        (void) node_publish(node, log_group, node_stream(node, log_group)->next_offset, 100, 1000);
    }
    return node_stream(node, log_group)->next_offset;
}

struct wanted {
    const struct node *node;
    uint64_t first;
};

static bool is_released_upto(void *ud)
{
    const struct wanted *wanted = ud;
    struct journal_stats stats = journal_stats_read(wanted->node->logd->journal);
    return stats.first_seq >= wanted->first;
}

/* Wait until the journal has only its newest files. */
static void wait_sealed(struct node *node)
{
    struct wanted wanted = {node, node_last_file(node) - 1};
    node_run_until(node, is_released_upto, &wanted);
}

TEST(old_records_can_be_read_after_the_journal_has_released_them)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node_start(&node);
    for (unsigned life = 0; life < 4; life++) {
        uint64_t next = fill_files(&node, NODE_STREAM, 5);
        wait_sealed(&node);
        ck_assert_uint_gt(node_stream(&node, NODE_STREAM)->extents.first_offset, 1);
        node_check_records(&node, NODE_STREAM, 1, next, 0);
        node_stop(&node);
        if (life % 2 == 0) {
            node_remove_db(&node);
        }
        node_start(&node);
        ck_assert_ptr_null(node_stream(&node, NODE_STREAM)->corrupt);
        ck_assert_uint_eq(node_stream(&node, NODE_STREAM)->next_offset, next);
        node_check_records(&node, NODE_STREAM, 1, next, 0);
    }
}

TEST(many_streams_with_a_few_old_records_share_one_file)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    for (uint64_t s = 1; s <= SMALL_STREAMS; s++) {
        catalog_stream_append(&node.changes, NODE_STREAM + s, 1, (struct span){0});
    }
    catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
    node_start(&node);
    for (uint64_t s = 1; s <= SMALL_STREAMS; s++) {
        (void) node_publish(&node, NODE_STREAM + s, 1, 1, 10);
    }
    uint64_t next = fill_files(&node, NODE_STREAM, 4);
    wait_sealed(&node);
    ck_assert_uint_le(chunks_files(node.logd->chunks), 5);
    for (unsigned life = 0; life < 2; life++) {
        for (uint64_t s = 1; s <= SMALL_STREAMS; s++) {
            node_check_records(&node, NODE_STREAM + s, 1, 2, 0);
        }
        node_check_records(&node, NODE_STREAM, 1, next, 0);
        node_stop(&node);
        node_start(&node);
    }
}

TEST(a_small_journal_is_sealed_if_its_extents_take_too_much_memory)
{
    struct node node CLOSED_BY(node_end);
    struct answer answers[SMALL_STREAMS];
    seal_early(&node);
    node.options.seal_above = 4 << 20;
    for (uint64_t s = 0; s < SMALL_STREAMS; s++) {
        catalog_stream_append(&node.changes, NODE_STREAM + s, 1, (struct span){0});
    }
    node_start(&node);
    uint64_t next = 1;
    for (uint64_t upto = node_last_file(&node) + 2; node_last_file(&node) < upto; next++) {
        struct slice batch CLOSED_BY(slice_release) = batch_make("r", next, 1, 300);
        for (uint64_t s = 0; s < SMALL_STREAMS; s++) {
            node_send(&node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM + s, (struct span){0},
                      &batch, &answers[s]);
        }
        for (uint64_t s = 0; s < SMALL_STREAMS; s++) {
            node_wait(&node, &answers[s]);
            answer_clear(&answers[s]);
        }
    }
    wait_sealed(&node);
    node_check_records(&node, NODE_STREAM, 1, next, 0);
}

static bool has_joined(void *ud)
{
    const struct node *node = ud;
    return chunks_disk_bytes(node->logd->chunks) < 10000;
}

TEST(a_slow_stream_does_not_keep_the_removed_records_of_others)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    for (uint64_t s = 0; s <= SMALL_STREAMS; s++) {
        catalog_stream_append(&node.changes, NODE_STREAM + s, 1, (struct span){0});
    }
    node_start(&node);
    for (uint64_t s = 1; s <= SMALL_STREAMS; s++) {
        (void) node_publish(&node, NODE_STREAM + s, 1, 100, 10);
    }
    uint64_t next = fill_files(&node, NODE_STREAM, 4);
    wait_sealed(&node);
    node_purge(&node, NODE_STREAM, next);
    for (uint64_t s = 2; s <= SMALL_STREAMS; s++) {
        node_purge(&node, NODE_STREAM + s, 101);
    }
    node_run_until(&node, has_joined, &node);
    for (unsigned life = 0; life < 2; life++) {
        ck_assert_uint_eq(chunks_files(node.logd->chunks), 1);
        node_check_records(&node, NODE_STREAM + 1, 1, 101, 0);
        node_stop(&node);
        node_start(&node);
    }
}

/* Begin with a stream whose oldest records are only in chunks. Returns its next offset. */
static uint64_t start_sealed(struct node *node)
{
    seal_early(node);
    node_start(node);
    uint64_t next = fill_files(node, NODE_STREAM, 5);
    wait_sealed(node);
    ck_assert_uint_gt(chunks_end(node->logd->chunks, &node_stream(node, NODE_STREAM)->id), 2000);
    tail_shrink(node->logd->tail, 0); /* read from the disk */
    return next;
}

TEST(records_in_chunks_are_found_by_time)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next = start_sealed(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    uint64_t last_ts_us = 0;
    for (uint64_t offset = 1; offset < next; offset += 100) { /* one batch */
        struct stream_page page;
        uint64_t found;
        uint64_t ignored;
        ck_assert_int_eq(stream_read(stream, offset, 1, UINT64_MAX, &page, &ignored), 0);
        ck_assert_int_eq(stream_find_time(stream, page.times[0].ts_us, &found), 0);
        ck_assert_uint_eq(found, page.times[0].ts_us > last_ts_us ? offset : found);
        ck_assert_int_eq(stream_find_time(stream, last_ts_us + 1, &found), 0);
        ck_assert_uint_le(found, offset);
        last_ts_us = page.times[0].ts_us;
        stream_page_release(&page);
    }
}

TEST(sizes_and_purges_count_records_in_chunks)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next = start_sealed(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    uint64_t first = 1;
    while (first < next) {
        uint64_t bytes = trim_live_bytes(stream);
        ck_assert_uint_gt(bytes, (next - first) * 1000);
        ck_assert_uint_lt(bytes, (next - first) * 1030 + 30000);
        /* As retention does: remove some bytes. */
        ck_assert(size_count(stream, &bytes));
        ck_assert_uint_eq(bytes, (next - first) * 1000);
        uint64_t before = size_cut(stream, 300000);
        ck_assert_uint_gt(before, bytes > 300000 ? first + 250 : first);
        ck_assert_uint_le(before, first + 300 < next ? first + 300 : next);
        node_purge(&node, NODE_STREAM, before);
        first = before;
        ck_assert_uint_eq(stream->first_offset, first);
        node_check_records(&node, NODE_STREAM, first, next, 0);
    }
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 0);
    ck_assert_uint_eq(trim_live_bytes(stream), 0);
}

static void move_journal(const struct node *node, const char *from, const char *to)
{
    char old_path[600];
    char new_path[600];
    (void) snprintf(old_path, sizeof(old_path), "%s/%s", node->folder, from);
    (void) snprintf(new_path, sizeof(new_path), "%s/%s", node->folder, to);
    ck_assert_int_eq(rename(old_path, new_path), 0);
}

/* Without its journal, the stream would begin again with offset 1, and old records in chunks would
 * hide the new ones. */
TEST(a_node_with_old_records_does_not_start_without_its_journal)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next = start_sealed(&node);
    node_stop(&node);
    node_remove_db(&node);
    move_journal(&node, "data/journal", "journal");
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(node_open(&node), ERR_NOT_FOUND);
    }
    move_journal(&node, "journal", "data/journal");
    node_start(&node);
    node_check_records(&node, NODE_STREAM, 1, next, 0);
}

TEST(purged_records_do_not_come_back_from_chunks)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next = start_sealed(&node);
    node_purge(&node, NODE_STREAM, 1500);
    node_stop(&node);
    node_remove_db(&node);
    node_start(&node);
    ck_assert_uint_eq(node_stream(&node, NODE_STREAM)->first_offset, 1500);
    node_check_records(&node, NODE_STREAM, 1500, next, 0);
}

TEST(a_deleted_stream_keeps_no_chunks)
{
    struct node node CLOSED_BY(node_end);
    (void) start_sealed(&node);
    struct buf changes = {0};
    pb_append_varint(&changes, 1, ++node.revision);
    pb_append_varint(&changes, 5, NODE_STREAM);
    node_send_changes(&node, &changes);
    buf_release(&changes);
    wait_sealed(&node);
    while (!stream_is_deleted(node_stream(&node, NODE_STREAM))) {
        loop_turn(node.loop);
    }
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 0);
    snapshot_begin(&node.changes, node.revision, false);
}

/* Wait until the stream has damaged records, all in one range. */
static struct range wait_damaged(struct node *node, uint64_t log_group)
{
    struct range range = {0};
    const struct stream *stream = node_stream(node, log_group);
    while (stream->corrupt == NULL) {
        loop_turn(node->loop);
    }
    ck_assert(ranges_find_from(stream->corrupt, 0, &range));
    ck_assert_uint_eq(ranges_count(stream->corrupt), 1);
    return range;
}

static void check_is_lost(struct node *node, uint64_t log_group, struct range range, uint64_t next)
{
    struct stream_page page;
    uint64_t last = 0;
    tail_shrink(node->logd->tail, 0);
    ck_assert_int_eq(stream_read(node_stream(node, log_group), range.first, 1, 1, &page, &last),
                     ERR_CORRUPT);
    ck_assert_uint_eq(last, range.last);
    node_check_records(node, log_group, 1, range.first, 0);
    node_check_records(node, log_group, range.last + 1, next, 0);
}

TEST(damaged_records_do_not_keep_the_journal)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.seals = false;
    node_start(&node);
    (void) fill_files(&node, NODE_STREAM, 5);
    uint64_t position = node_stream(&node, NODE_STREAM)->extents.items[1].position;
    node_stop(&node);
    node_damage(&node, position + 2000);
    node.options.seals = true;
    node_start(&node);
    uint64_t next = fill_files(&node, NODE_STREAM, 2);
    wait_sealed(&node);
    struct range range = wait_damaged(&node, NODE_STREAM);
    ck_assert_uint_eq(range.last - range.first + 1, 100); /* one batch */
    check_is_lost(&node, NODE_STREAM, range, next);
    for (unsigned life = 0; life < 2; life++) {
        node_stop(&node);
        if (life == 1) {
            node_remove_db(&node);
        }
        node_start(&node);
        struct range again = wait_damaged(&node, NODE_STREAM);
        ck_assert(again.first == range.first && again.last == range.last);
        check_is_lost(&node, NODE_STREAM, range, next);
    }
}

/* After the release of the journal file, only a snapshot of the stream shows that there was a
 * record. */
TEST(the_offset_of_a_damaged_last_record_is_not_used_again)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&node.changes, NODE_STREAM + 1, 1, (struct span){0});
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM + 1, 1, 10, 100);
    (void) fill_files(&node, NODE_STREAM, 4);
    wait_sealed(&node); /* writes a snapshot of both streams */
    node.logd->options.seals = false;
    (void) node_publish(&node, NODE_STREAM + 1, 11, 10, 100);
    const struct stream *stream = node_stream(&node, NODE_STREAM + 1);
    const struct extent *last = &stream->extents.items[stream->extents.count - 1];
    uint64_t end = last->position + last->bytes;
    uint64_t file = end >> 32;
    (void) fill_files(&node, NODE_STREAM, 4);
    node_stop(&node);
    node_damage(&node, end - 100);
    char index[500];
    (void) snprintf(index, sizeof(index), "%s/data/journal/%010" PRIu64 ".idx", node.folder, file);
    ck_assert_int_eq(remove(index), 0); /* so that the start finds the damage */
    node_start(&node);
    struct range range = wait_damaged(&node, NODE_STREAM + 1);
    ck_assert(range.first == 11 && range.last == 20);
    (void) fill_files(&node, NODE_STREAM, 2);
    wait_sealed(&node);
    node_stop(&node);
    node_remove_db(&node);
    node_start(&node);
    range = wait_damaged(&node, NODE_STREAM + 1);
    ck_assert(range.first == 11 && range.last == 20);
    check_is_lost(&node, NODE_STREAM + 1, range, 21);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM + 1, 21, 1, 100), 21);
}

TEST(message_ids_of_records_in_chunks_are_known_without_the_database)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    snapshot_begin(&node.changes, 7, false);
    wish_encode(&(struct wish){.mode = OPTIONAL}, 1, &node.changes);
    catalog_stream_append(&node.changes, NODE_STREAM + 1, 1, (struct span){0});
    node_start(&node);
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+3@1");
    for (unsigned life = 0; life < 3; life++) {
        (void) fill_files(&node, NODE_STREAM + 1, 4);
        wait_sealed(&node);
        ck_assert_uint_eq(chunks_end(node.logd->chunks, &node_stream(&node, NODE_STREAM)->id), 4);
        SAYS(wished_publish(&node, "b=2"), "+0@0 0=DUPLICATE@2");
        node_stop(&node);
        if (life != 1) {
            node_remove_db(&node);
        }
        node_start(&node);
        SAYS(wished_publish(&node, "a=1 c=3"), "+0@0 0=DUPLICATE@1 1=DUPLICATE@3");
    }
}

TEST(a_damaged_chunk_makes_only_its_records_unreadable_and_keeps_no_journal_files)
{
    struct node node CLOSED_BY(node_end);
    (void) start_sealed(&node);
    node_damage_chunks(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    struct stream_page page;
    uint64_t last = 0;
    cold_drop(node.logd->cold, NODE_STREAM);
    uint64_t first = 1;
    while (stream_read(stream, first, 1, UINT64_MAX, &page, &last) == 0) {
        stream_page_release(&page);
        first++;
    }
    ck_assert(first > 1 && last >= first && last < first + 300);
    node_check_records(&node, NODE_STREAM, 1, first, 0);
    node_check_records(&node, NODE_STREAM, last + 1, last + 100, 0);
    uint64_t next = fill_files(&node, NODE_STREAM, 4);
    wait_sealed(&node);
    node_check_records(&node, NODE_STREAM, next - 500, next, 0);
}

TEST(records_that_the_journal_has_lost_are_read_from_a_chunk)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.release_ms = 3600000;
    catalog_stream_append(&node.changes, NODE_STREAM + 1, 1, (struct span){0});
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM + 1, 1, 10, 100);
    const struct stream *stream = node_stream(&node, NODE_STREAM + 1);
    uint64_t position = stream->extents.items[stream->extents.count - 1].position;
    uint64_t end = position + stream->extents.items[stream->extents.count - 1].bytes;
    (void) fill_files(&node, NODE_STREAM, 4);
    while (chunks_end(node.logd->chunks, &stream->id) == 0) {
        loop_turn(node.loop);
    }
    node_stop(&node);
    node_damage(&node, end - 300);
    node_remove_db(&node);
    node_start(&node);
    ck_assert_ptr_null(node_stream(&node, NODE_STREAM + 1)->corrupt);
    node_check_records(&node, NODE_STREAM + 1, 1, 11, 0);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM + 1, 11, 1, 100), 11);
}

TEST(a_large_journal_is_sealed_at_the_start_without_a_publish)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.seals = false; /* as in earlier versions */
    node_start(&node);
    uint64_t next = fill_files(&node, NODE_STREAM, 5);
    node_stop(&node);
    node.options.seals = true;
    node_start(&node);
    wait_sealed(&node);
    node_check_records(&node, NODE_STREAM, 1, next, 0);
}

TEST(records_may_be_removed_while_they_are_sealed)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.seals = false;
    node_start(&node);
    uint64_t next = fill_files(&node, NODE_STREAM, 5);
    node_stop(&node);
    node.options.seals = true;
    node_start(&node);
    node_purge(&node, NODE_STREAM, next - 10); /* takes fewer turns than sealing */
    (void) fill_files(&node, NODE_STREAM, 3);
    wait_sealed(&node);
    ck_assert_uint_eq(*node.logd->count.corrupt_ranges, 0);
}

static bool is_pausing(void *ud)
{
    const struct node *node = ud;
    return sealer_waits(node->logd->sealer);
}

TEST(a_journal_that_cannot_be_read_is_tried_again_after_a_pause)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.seals = false;
    struct fs_ops ops = {0};
    node.options.journal.ops = &ops;
    node_start(&node);
    uint64_t next = fill_files(&node, NODE_STREAM, 5);
    ops.pread = node_read_nothing;
    node.logd->options.seals = true;
    sealer_look(node.logd->sealer);
    node_run_until(&node, is_pausing, &node);
    ops.pread = NULL;
    node_check_records(&node, NODE_STREAM, 1, next, 0);
}

/* A disk may fail for a moment, so the record is not lost at once. */
TEST(records_in_a_bad_sector_are_lost_and_do_not_keep_the_journal)
{
    struct node node CLOSED_BY(node_end);
    struct stream_page page;
    uint64_t last = 0;
    seal_early(&node);
    node.options.seals = false;
    node.options.unread_ms = 100;
    struct node_sector bad = {0};
    struct fs_ops ops = {.ud = &bad};
    node.options.journal.ops = &ops;
    node_start(&node);
    uint64_t next = fill_files(&node, NODE_STREAM, 5);
    const struct stream *stream = node_stream(&node, NODE_STREAM);
    const struct extent *extent = &stream->extents.items[3];
    (void) snprintf(bad.file, sizeof(bad.file), "%010" PRIu64 ".jnl", extent->position >> 32);
    bad.position = (extent->position & UINT32_MAX) + 1000;
    ops.pread = node_read_around;
    tail_shrink(node.logd->tail, 0);
    uint64_t offset = extent->base;
    ck_assert_int_eq(stream_read(node_stream(&node, NODE_STREAM), offset, 1, 1, &page, &last),
                     ERR_IO);
    while (stream->corrupt == NULL) {
        loop_wake(node.loop);
        loop_turn(node.loop);
        (void) stream_read(node_stream(&node, NODE_STREAM), offset, 1, 1, &page, &last);
    }
    struct range range = wait_damaged(&node, NODE_STREAM);
    ck_assert(range.first == offset && range.last == offset + 99); /* one batch */
    node.logd->options.seals = true;
    sealer_look(node.logd->sealer);
    wait_sealed(&node);
    check_is_lost(&node, NODE_STREAM, range, next);
}

static bool is_full(void *ud)
{
    return journal_is_full(ud);
}

TEST(a_few_old_records_are_sealed_on_a_full_disk_that_lacks_the_room_of_the_database)
{
    struct node node CLOSED_BY(node_end);
    seal_early(&node);
    node.options.seals = false;
    catalog_stream_append(&node.changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&node.changes, NODE_STREAM + 1, 1, (struct span){0});
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM + 1, 1, 1, 10);
    (void) fill_files(&node, NODE_STREAM, 4);
    node_purge_all(&node, NODE_STREAM);
    node_stop(&node);
    node.options.seals = true;
    node.options.seal_above = 1 << 30; /* no usual copy is due */
    node.options.journal.disk_free_min = UINT64_MAX / 2;
    node_start(&node);
    node_run_until(&node, is_full, node.logd->journal);
    sealer_look(node.logd->sealer);
    wait_sealed(&node);
    node_check_records(&node, NODE_STREAM + 1, 1, 2, 0);
}
