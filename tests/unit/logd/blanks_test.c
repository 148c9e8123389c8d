/* Blanks: removed records give their space back, and are never damage. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#include "common/base/str.h"
#include "common/base/err.h"
#include "common/chunk/writer.h"
#include "common/run/loop_chores.h"
#include "common/store/bdb.h"
#include "common/wire/batch.h"
#include "logd/base/kinds.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fill.h"
#include "logd/cluster/piece.h"
#include "logd/recovery/database.h"
#include "logd/records/cold.h"
#include "logd/recovery/seal.h"
#include "logd/repair/entries.h"
#include "logd/stream/pick.h"
#include "logd/stream/restore.h"
#include "logd/stream/retention.h"
#include "logd/stream/trim.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"
#include "tests/unit/logd/shipping.h"
#include "tests/unit/logd/wished.h"

struct wanted {
    const struct stream *stream;
    uint64_t value;
};

static void hurry(struct logd_options *options)
{
    node_seal_early(options);
    options->save_ms = 5;
    options->tail_bytes = 1;
}

static bool knows_store(void *ud)
{
    const struct node *node = ud;
    return node->logd->lacks_store;
}

static struct stream *start(struct node *node)
{
    node_start(node);
    node_run_until(node, knows_store, node);
    return node_stream(node, NODE_STREAM);
}

static struct stream *begin(struct node *node)
{
    node_init(node);
    hurry(&node->options);
    return start(node);
}

static void publish(struct node *node, uint32_t count, size_t size)
{
    (void) node_publish(node, NODE_STREAM, node_stream(node, NODE_STREAM)->next_offset, count,
                        size);
}

static bool is_applied(void *ud)
{
    return !removal_is_in_flight(ud);
}

/* Remove all records except those whose offset is a multiple of `every`. */
static void keep_every(struct node *node, struct stream *stream, uint64_t every)
{
    LOCAL_OFFSET_SET(set);
    LOCAL_BUF(bytes);
    uint64_t index;
    for (uint64_t first = 1; first < stream->next_offset; first += every) {
        offset_set_add(&set, first, first + every - 2);
    }
    offset_set_write(&set, 0, stream->next_offset, SIZE_MAX, &bytes);
    ck_assert_int_eq(
        removal_propose(stream, (struct entry_remove_view){.offsets = buf_span(&bytes)}, &index),
        0);
    node_run_until(node, is_applied, stream);
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset == stream->next_offset;
}

static void seal(struct node *node, struct stream *stream)
{
    stream->ship.upto = stream->next_offset;
    sealer_look(node->logd->sealer);
    node_run_until(node, is_sealed, stream);
    cold_drop(node->logd->cold, stream->log_group);
    tail_drop(node->logd->tail, &stream->tail);
}

static uint64_t sealed_bytes(const struct stream *stream)
{
    return chunks_bytes(stream->logd->chunks, &stream->id);
}

static bool has_shrunk(void *ud)
{
    const struct wanted *wanted = ud;
    return sealed_bytes(wanted->stream) <= wanted->value;
}

static void shrink(struct node *node, const struct stream *stream, uint64_t bytes)
{
    node_run_until(node, has_shrunk, &(struct wanted){stream, bytes});
    cold_drop(node->logd->cold, stream->log_group);
}

/* A scan must return exactly the kept records. Returns the number of its pages. */
static unsigned check_kept(struct stream *stream)
{
    const struct offset_set *removed = &stream->removal.removed;
    unsigned pages = 0;
    for (uint64_t offset = offset_set_skip(removed, 1); offset < stream->next_offset; pages++) {
        struct stream_page page;
        struct batch_record record;
        uint64_t last;
        char text[32];
        ck_assert_int_eq(stream_scan(stream, offset, UINT32_MAX, 1 << 20, &page, &last), 0);
        for (struct page_walk walk = page_walk_begin(&page); page_walk_next(&walk);) {
            size_t size = (size_t) snprintf(text, sizeof(text), "r-%" PRIu64 ".", offset);
            if (walk.offset != offset || walk.ts_us != stream_ts_us(stream, offset) ||
                batch_next(&walk.bytes, &record) != 1 ||
                memcmp(record.payload.data, text, size) != 0) {
                ck_abort_msg("record %" PRIu64 " is wrong", offset);
            }
            offset = offset_set_skip(removed, offset + 1);
        }
        stream_page_release(&page);
    }
    ck_assert_ptr_null(stream->corrupt);
    return pages;
}

static int read_one(struct stream *stream, uint64_t offset, uint64_t *ret_last)
{
    struct stream_page page CLOSED_BY(stream_page_release) = {0};
    return stream_read(stream, offset, 1, 1, &page, ret_last);
}

TEST(removed_records_are_sealed_as_blanks_and_scans_still_get_large_pages)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    for (unsigned i = 0; i < 10; i++) {
        publish(&node, 1001, 20);
    }
    keep_every(&node, stream, 10);
    (void) check_kept(stream);
    ck_assert_uint_eq(size_shown(stream), 1001 * 20);
    seal(&node, stream);
    ck_assert_uint_lt(sealed_bytes(stream), 30000);
    ck_assert_uint_le(check_kept(stream), 2);
    (void) node_remove(&node, NODE_STREAM, 500, 700); /* some of them have bytes */
    ck_assert_uint_le(check_kept(stream), 2);
}

static bool has_released(void *ud)
{
    const struct stream *stream = ud;
    struct journal_stats stats = journal_stats_read(stream->logd->journal);
    return stats.first_seq > 1;
}

TEST(blanks_outlive_a_crash_and_the_loss_of_the_database)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    publish(&node, 1000, 20);
    keep_every(&node, stream, 10);
    while (node_last_file(&node) < 2) {
        publish(&node, 100, 2000);
    }
    (void) node_remove(&node, NODE_STREAM, 1001, stream->next_offset - 1);
    seal(&node, stream);
    node_run_until(&node, has_released, stream);
    uint64_t next = stream->next_offset;
    for (unsigned life = 0; life < 2; life++) {
        node_close(&node);
        if (life == 1) {
            node_remove_db(&node);
        }
        stream = start(&node);
        ck_assert_uint_eq(stream->next_offset, next);
        ck_assert_uint_eq(removal_kept(stream, 1, next), 100);
        (void) check_kept(stream);
    }
}

static bool is_measured(void *ud)
{
    const struct stream *stream = ud;
    return chunks_find(stream->logd->chunks, &stream->id, 1)->waste.bytes != 0;
}

TEST(a_few_large_records_give_their_space_back_in_an_idle_stream)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    publish(&node, 1000, 20);
    publish(&node, 2, 100000);
    publish(&node, 1000, 20);
    seal(&node, stream);
    (void) node_remove(&node, NODE_STREAM, 5, 5);
    node_run_until(&node, is_measured, stream);
    (void) node_remove(&node, NODE_STREAM, 1001, 1002);
    shrink(&node, stream, 50000);
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 1);
    (void) check_kept(stream);
}

static _Atomic uint64_t pretended_free_bytes; /* 0: the real number */

/* Replaces the function of the C library in this program. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int fstatvfs(int fd, struct statvfs *info)
{
    char path[32];
    (void) snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    int result = statvfs(path, info);
    uint64_t bytes = atomic_load(&pretended_free_bytes);
    if (result == 0 && bytes != 0) {
        info->f_bavail = bytes / info->f_frsize;
    }
    return result;
}

TEST(only_an_urgent_save_goes_on_when_the_disk_has_become_full)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    struct database *database = node.logd->database;
    struct bdb *bdb = database_bdb(database);
    for (unsigned is_urgent = 0; is_urgent < 2; is_urgent++) {
        ck_assert_int_eq(database_save_all(database), 0);
        uint64_t checkpoints = *node.logd->count.checkpoints;
        stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS);
        if (is_urgent) {
            (void) database_hurry(database);
        }
        uint64_t due_ms = loop_now_ms(node.loop) + node.logd->options.checkpoint_ms;
        ck_assert_int_eq(database_save(database, due_ms), 0);
        ck_assert(bdb_is_lent(bdb));
        atomic_store(&pretended_free_bytes, 1);
        for (bdb_take_back(bdb); chores_are_waiting(loop_chores(node.loop)); bdb_take_back(bdb)) {
            chores_step(loop_chores(node.loop));
        }
        atomic_store(&pretended_free_bytes, 0);
        ck_assert_uint_eq(*node.logd->count.checkpoints, checkpoints + is_urgent);
        ck_assert(database_is_dirty(database) == !is_urgent);
    }
}

TEST(removed_records_leave_a_disk_that_is_almost_full)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    publish(&node, 100, 1000);
    seal(&node, stream);
    publish(&node, 100, 1000);
    /* Only the sealer sees this limit, so the journal cannot become full. */
    node.logd->options.journal.disk_free_min = 32 << 20;
    atomic_store(&pretended_free_bytes, (32 << 20) + (512 << 10));
    keep_every(&node, stream, 100);
    seal(&node, stream);
    shrink(&node, stream, 10000);
    ck_assert(!journal_is_full(node.logd->journal));
    (void) check_kept(stream);
    atomic_store(&pretended_free_bytes, 0);
}

TEST(a_restore_goes_on_when_only_the_reserve_for_publishers_is_free)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) =
        chunk_writer_new(&(struct chunk_options){.stream = stream->id});
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, 4, 20);
    LOCAL_BUF(chunk);
    LOCAL_BUF(entry);
    ck_assert_int_eq(chunk_writer_add(writer, 1, 4, 1, batch.bytes), 0);
    ck_assert_int_eq(chunk_writer_finish(writer, &chunk), 0);
    VIEW_WRITE(&entry, entry_shipped, .end = 5, .head = buf_span(&chunk));
    atomic_store(&pretended_free_bytes, chunks_reserve(node.logd->chunks));
    int error = restore_apply(stream, &(struct journal_entry){.payload.bytes = buf_span(&entry)});
    atomic_store(&pretended_free_bytes, 0);
    ck_assert(error == 0 && !node.logd->failed);
    ck_assert_uint_eq(chunks_end(node.logd->chunks, &stream->id), 5);
}

static bool has_few_files(void *ud)
{
    return chunks_files(ud) < 4;
}

TEST(small_files_with_blanks_are_joined)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    for (unsigned i = 0; i < 12; i++) {
        publish(&node, 100, 20);
        keep_every(&node, stream, 250); /* some files have only a blank */
        seal(&node, stream);
    }
    node_run_until(&node, has_few_files, node.logd->chunks);
    cold_drop(node.logd->cold, NODE_STREAM);
    (void) check_kept(stream);
}

TEST(times_are_found_between_blanks)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    uint64_t found;
    for (unsigned i = 0; i < 3; i++) {
        publish(&node, 10, 20);
        if (i == 1) {
            (void) node_remove(&node, NODE_STREAM, 11, 20);
        }
        seal(&node, stream);
    }
    ck_assert_int_eq(stream_find_time(stream, stream_ts_us(stream, 1), &found), 0);
    ck_assert_uint_eq(found, 1);
    ck_assert_int_eq(stream_find_time(stream, stream_ts_us(stream, 1) + 1, &found), 0);
    ck_assert_uint_eq(found, 21);
    ck_assert_int_eq(stream_find_expired(stream, stream_ts_us(stream, 1) + 1, &found), 0);
    ck_assert_uint_eq(found, 11);
}

TEST(message_ids_are_saved_before_their_records_become_blanks)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    hurry(&node.options);
    snapshot_begin(&node.changes, 7, false);
    wish_encode(&(struct wish){.mode = OPTIONAL}, 1, &node.changes);
    struct stream *stream = start(&node);
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+3@1");
    while (node_last_file(&node) < 2) {
        publish(&node, 100, 2000);
    }
    seal(&node, stream);
    node_run_until(&node, has_released, stream);
    node_stop(&node);
    node_remove_db(&node); /* without their files, too, only the chunk has the IDs */
    ck_assert_int_eq(system(STR_FORMAT(500, "rm -r '%s/data/ids'", node.folder)), 0);
    stream = start(&node);
    (void) node_remove(&node, NODE_STREAM, 1, stream->next_offset - 1);
    shrink(&node, stream, 100);
    node_close(&node);
    (void) start(&node);
    SAYS(wished_publish(&node, "b=2"), "+0@0 0=DUPLICATE@2");
}

TEST(only_uploaded_records_become_blanks)
{
    struct shipping shipping CLOSED_BY(shipping_end);
    struct node *node = &shipping.node;
    shipping_begin(&shipping);
    node->logd->options.local_bytes = 1 << 30;
    node->logd->options.save_ms = 5;
    struct stream *stream = node_stream(node, NODE_STREAM);
    publish(node, 1000, 100);
    keep_every(node, stream, 10);
    seal(node, stream);
    ck_assert_uint_gt(sealed_bytes(stream), 100000);
    shrink(node, stream, 20000);
    ck_assert_uint_eq(stream->shipped.end, 1001);
    (void) check_kept(stream);

    ck_assert_uint_eq(trim_stored_below(node->logd, &stream->id), 1000);
    stream->spec.per_key = 1; /* then it is evicted only for lack of room */
    ck_assert_uint_eq(trim_stored_below(node->logd, &stream->id), 0);
}

TEST(a_blank_in_the_place_of_kept_records_is_damage)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    LOCAL_BUF(file);
    uint64_t last;
    publish(&node, 100, 20);
    seal(&node, stream);
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) =
        chunk_writer_new(&(struct chunk_options){.stream = stream->id});
    ck_assert_int_eq(chunk_writer_add(writer, 10, 10, 0, (struct span){0}), 0);
    ck_assert_int_eq(chunk_writer_finish(writer, &file), 0);
    ck_assert_int_eq(chunks_add(node.logd->chunks, buf_span(&file), 0), 0);
    (void) node_remove(&node, NODE_STREAM, 18, 19);
    ck_assert_int_eq(read_one(stream, 10, &last), ERR_CORRUPT);
    ck_assert_uint_eq(last, 17);
    ck_assert_uint_eq(streams_lost_records(node.logd), 8);
    (void) node_remove(&node, NODE_STREAM, 10, 17);
    (void) check_kept(stream);
}

TEST(removed_records_are_never_damage_and_keep_no_journal_file)
{
    for (unsigned is_known = 0; is_known < 2; is_known++) {
        struct node node CLOSED_BY(node_end);
        struct stream *stream = begin(&node);
        publish(&node, 10, 20);
        publish(&node, 10, 2000);
        publish(&node, 10, 20);
        uint64_t position = extents_find_offset(&stream->extents, 11)->position + 10000;
        if (!is_known) {
            (void) node_remove(&node, NODE_STREAM, 11, 20);
        }
        node_stop(&node);
        node_damage(&node, position);
        stream = start(&node);
        ck_assert_uint_eq(streams_lost_records(node.logd), is_known ? 10 : 0);
        (void) node_remove(&node, NODE_STREAM, 11, 20);
        ck_assert_ptr_null(stream->corrupt);
        node.logd->lacks_store = false; /* uploads need a chunk for each offset */
        seal(&node, stream);
        ck_assert_uint_eq(chunks_covered(node.logd->chunks, &stream->id, 1), 31);
        (void) check_kept(stream);
    }
}

TEST(new_records_do_not_get_the_offsets_of_lost_records_that_were_removed)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    uint64_t position;
    publish(&node, 10, 200000 / 10);
    publish(&node, 10, 200000 / 10); /* it has an extent of its own */
    position = extents_find_offset(&stream->extents, 11)->position;
    (void) node_remove(&node, NODE_STREAM, 1, 20);
    node_stop(&node);
    node_damage(&node, position + 20);
    node_remove_db(&node);
    ck_assert_uint_ge(start(&node)->next_offset, 21);
}

static bool is_trimmed(void *ud)
{
    return stream_first_offset(ud) > 1;
}

TEST(max_bytes_trims_only_the_excess_before_a_long_blank)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    publish(&node, 100, 1000);
    publish(&node, 5000, 20);
    publish(&node, 1, 20);
    (void) node_remove(&node, NODE_STREAM, 101, 5100);
    seal(&node, stream);
    retention_configure(node.logd->retention, stream,
                        &(struct retention_limits){.max_bytes = 95000});
    retention_look(stream);
    node_run_until(&node, is_trimmed, stream);
    ck_assert_uint_eq(removal_kept(stream, 0, UINT64_MAX), 95);
}

/* --- replicas --- */

static struct stream *stream_of(struct trio *trio, unsigned number)
{
    return node_stream(&trio->nodes[number].node, TRIO_STREAM);
}

static bool is_repaired(void *ud)
{
    const struct stream *stream = ud;
    return stream->corrupt == NULL;
}

TEST_WITHIN(replicas_copy_and_repair_records_between_blanks, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_init(&trio);
    trio.is_single = true;
    for (unsigned i = 0; i < TRIO; i++) {
        hurry(&trio.nodes[i].node.options);
    }
    trio_open(&trio);
    struct node *first = &trio.nodes[trio_leader(&trio)].node;
    struct stream *stream = stream_of(&trio, 0);
    while (node_last_file(first) < 2) {
        (void) trio_publish(&trio, stream->next_offset, 1000);
    }
    keep_every(first, stream, 5);
    seal(first, stream);
    node_run_until(first, has_released, stream);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    trio_settle(&trio);
    trio_agree(&trio);
    unsigned leader = trio_leader(&trio);
    unsigned number = leader == 2 ? 1 : 2;
    struct node *node = &trio.nodes[number].node;
    struct stream *copy = stream_of(&trio, number);
    uint64_t bytes = sealed_bytes(copy);
    ck_assert_uint_eq(copy->removal.removed.total, stream->removal.removed.total);
    ck_assert_uint_le(bytes, sealed_bytes(stream) + 1000);
    (void) check_kept(copy);

    /* The others get more blanks than this replica. */
    node->logd->lacks_store = false;
    keep_every(&trio.nodes[leader].node, stream_of(&trio, leader), 50);
    shrink(first, stream, bytes / 2);
    trio_agree(&trio);
    node_damage_chunks(node);
    cold_drop(node->logd->cold, TRIO_STREAM);
    uint64_t last;
    for (uint64_t offset = 50; read_one(copy, offset, &last) == 0; offset += 50) {
    }
    ck_assert_ptr_nonnull(copy->corrupt);
    trio_run_until(&trio, is_repaired, copy);
    (void) check_kept(copy);
}

TEST(a_repair_takes_no_blank_whose_removal_is_not_known_here)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    struct fill fill CLOSED_BY(fill_release) = {.stream = stream->id, .is_repair = true};
    LOCAL_BUF(piece);
    uint64_t last;
    publish(&node, 30, 20);
    (void) node_remove(&node, NODE_STREAM, 11, 20);
    seal(&node, stream);
    ck_assert_int_eq(piece_read_records(stream, 1, 1 << 20, &piece, &last), 0);
    removal_release(stream); /* as on a replica that is behind */
    struct filler *filler = filler_new(node.logd);
    ck_assert(filler_begin(filler, &fill));
    ck_assert_int_eq(
        filler_add(filler, &fill, NODE_STREAM, &(struct slice){NULL, buf_span(&piece)}), 0);
    ck_assert_uint_eq(ranges_total(fill.has), 10);
}

TEST_WITHIN(a_replica_that_was_away_gets_the_removals_and_blanks_that_it_has_missed, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        hurry(&trio.nodes[i].node.options);
    }
    trio_open(&trio);
    (void) trio_publish(&trio, 1, 1000);
    trio_agree(&trio);
    unsigned away = (trio_leader(&trio) + 1) % TRIO;
    trio_kill(&trio, away, 0);
    struct node *node = &trio.nodes[trio_leader(&trio)].node;
    struct stream *stream = node_stream(node, TRIO_STREAM);
    while (node_last_file(node) < 2) {
        (void) trio_publish(&trio, stream->next_offset, 1000);
    }
    uint64_t bytes = trim_live_bytes(stream);
    unsigned leader = trio_leader(&trio);
    keep_every(&trio.nodes[leader].node, stream_of(&trio, leader), 5);
    seal(node, stream);
    shrink(node, stream, bytes / 2);
    node_run_until(node, has_released, stream);
    for (unsigned life = 0; life < 2; life++) {
        trio_start(&trio, away);
        trio_agree(&trio);
        ck_assert_uint_eq(stream_of(&trio, away)->removal.removed.total,
                          stream->removal.removed.total);
        (void) check_kept(stream_of(&trio, away));
        trio_kill(&trio, away, 0);
        node_remove_db(&trio.nodes[away].node);
    }
}

/* --- stream repair --- */

TEST(a_set_from_before_an_earlier_repair_removes_no_record_of_the_replica)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    struct stored_stream stored = {.removed.end = 11};
    publish(&node, 10, 20);
    offset_set_add(&stored.removed.chosen, 5, 5);
    for (uint32_t count = 1; count <= 2; count++) {
        struct repair_entries entries CLOSED_BY(repair_entries_release) = {0};
        struct placed placed = {.own = {1, 1}, .repair.count = count};
        bool removes = false;
        ck_assert_int_eq(repair_entries_make(&entries, stream, &placed, &stored, false, false), 0);
        for (size_t i = 0; i < entries.count; i++) {
            removes = removes || entries.items[i].kind == LOG_KIND_REMOVE;
        }
        ck_assert_int_eq(removes, count == 1);
    }
    saved_set_release(&stored.removed);
}

TEST(a_repair_takes_the_settings_of_a_newer_head)
{
    struct node node CLOSED_BY(node_end);
    struct stream *stream = begin(&node);
    struct stored_stream stored = {0};
    struct entry_config_view config = {.version = stream->version + 1};
    struct repair_entries entries CLOSED_BY(repair_entries_release) = {0};
    struct placed placed = {.own = {1, 1}, .repair.count = 1};
    VIEW_WRITE(&stored.state, state_content,
               WITH_MESSAGE(stream, stream_state, .config_view = &config));
    ck_assert_int_eq(repair_entries_make(&entries, stream, &placed, &stored, true, false), 0);
    ck_assert_uint_eq(entry_config_view(buf_span(&entries.items[0].payload)).version,
                      config.version);
    buf_release(&stored.state);
}

static bool has_own_records(void *ud)
{
    return stored_own_end(ud) > 1;
}

/* The others went on without this leader. They uploaded other records, and removed the last one. */
TEST_WITHIN(a_repair_prefers_uploaded_records_to_uncommitted_ones_despite_a_removal, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, 10, 0);
    uint64_t index;
    trio_begin(&trio);
    unsigned leader = trio_leader(&trio);
    struct stream *stream = stream_of(&trio, leader);
    uint64_t ts_us = stream_stamp_us(stream);
    ck_assert_int_eq(replica_propose(stream->replica, LOG_KIND_BATCH, 1, 10, ts_us, &batch, &index),
                     0);
    trio_kill(&trio, (leader + 1) % TRIO, 0);
    trio_kill(&trio, (leader + 2) % TRIO, 0);
    trio_run_until(&trio, has_own_records, stream);
    struct stored_piece piece = {.saved = {.object = {.first = 1, .last = 5, .last_ts_us = ts_us},
                                           .from = 1,
                                           .end = 6,
                                           .state = SAVED_OPEN}};
    struct stored_stream stored = {.next_offset = 6, .pieces = &piece, .count = 1};
    VIEW_WRITE(&stored.state, state_content, .log_group = TRIO_STREAM);
    offset_set_add(&stored.removed.newest, 5, 5);
    ck_assert_int_eq(stored_compare(&stored, stream), RAILGUN__STORE_VERDICT__KIND__CONTAINED);
    piece.saved.object.last_ts_us++;
    ck_assert_int_eq(stored_compare(&stored, stream), RAILGUN__STORE_VERDICT__KIND__AHEAD);
    saved_set_release(&stored.removed);
    buf_release(&stored.state);
}

TEST_WITHIN(a_repair_compares_removed_records_that_are_still_stored, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    unsigned leader = trio_leader(&trio);
    struct stream *stream = stream_of(&trio, leader);
    struct stored_piece piece = {
        .saved = {.object = {.first = 1, .last = 5, .last_ts_us = stream->last_ts_us},
                  .from = 1,
                  .end = 6,
                  .state = SAVED_OPEN}};
    struct stored_stream stored = {.next_offset = 6, .pieces = &piece, .count = 1};
    VIEW_WRITE(&stored.state, state_content, .log_group = TRIO_STREAM);
    (void) node_remove(&trio.nodes[leader].node, TRIO_STREAM, 1, 9);
    ck_assert_int_eq(stored_compare(&stored, stream), RAILGUN__STORE_VERDICT__KIND__CONTAINED);
    piece.saved.object.last_ts_us--; /* the object may end with a blank */
    ck_assert_int_eq(stored_compare(&stored, stream), RAILGUN__STORE_VERDICT__KIND__CONTAINED);
    piece.saved.object.last_ts_us += 2;
    ck_assert_int_eq(stored_compare(&stored, stream), RAILGUN__STORE_VERDICT__KIND__DIFFERENT);
    buf_release(&stored.state);
}
