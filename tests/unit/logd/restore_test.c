/* Restoring: a stream gets old records with their offsets and times, continues after a restart, and
 * is closed to everybody else until it is complete. */
#include "common/base/err.h"
#include "common/chunk/writer.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/stream/trim.h"

#include "tests/lib/test.h"
#include "tests/unit/common/packed/sample.h"
#include "tests/unit/logd/cluster_lib.h"

enum { FIRST = 1000, OLD_US = 5000000 };

/* Configure the stream. Ages are limited, and all restored records are older. */
static void configure(struct node *node, uint64_t version, bool restoring)
{
    struct buf changes CLOSED_BY(buf_release) = {0};
    struct buf spec CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, STREAM_SPEC__MAX_AGE_MS, 3600000);
    pb_append_varint(&spec, STREAM_SPEC__RESTORING, restoring);
    snapshot_begin(&changes, version, false);
    catalog_stream_append(&changes, NODE_STREAM, version, buf_span(&spec));
    buf_release(&node->changes);
    node->revision = version;
    node->changes = changes;
    changes = (struct buf){0};
}

/* Restore `count` records from `base` on, with the times OLD_US + offset / 10. Returns the status,
 * and the next offset if that is 0. */
static int restore_in(struct node *node, uint64_t log_group, uint64_t base, uint32_t count,
                      uint64_t *ret_next)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch = batch_make("r", base, count > 0 ? count : 1, 0);
    pb_append_varint(&meta, RESTORE__BASE_OFFSET, base);
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || (base + i) % 10 == 0) {
            size_t mark = pb_begin(&meta, RESTORE__TIMES);
            pb_append_varint(&meta, TIME_MARK__AFTER, i);
            pb_append_fixed64(&meta, TIME_MARK__TS_US, OLD_US + (base + i) / 10);
            pb_end(&meta, mark);
        }
    }
    if (count > 0) {
        pb_append_bytes(&meta, RESTORE__BATCH, batch.bytes);
    }
    slice_release(&batch);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_RESTORE, log_group, buf_span(&meta), NULL, &answer);
    *ret_next = meta_number(buf_span(&answer.meta), RESTORE_OK__NEXT_OFFSET);
    return answer.status;
}

/* Repeat it while a configuration is in flight. */
static int restore(struct node *node, uint64_t base, uint32_t count, uint64_t *ret_next)
{
    int status;
    do {
        status = restore_in(node, NODE_STREAM, base, count, ret_next);
    } while (status == ERR_OVERLOADED);
    return status;
}

static void expect_next(struct node *node, uint64_t base, uint32_t count, uint64_t wanted)
{
    uint64_t next;
    ck_assert_int_eq(restore(node, base, count, &next), 0);
    ck_assert_uint_eq(next, wanted);
}

static int status_of(struct node *node, uint16_t type)
{
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch = batch_make("r", 1, 1, 0);
    node_ask(node, type, NODE_STREAM, (struct span){0}, &batch, &answer);
    slice_release(&batch);
    return answer.status;
}

static void check_times(struct node *node, uint64_t log_group)
{
    struct stream *stream = node_stream(node, log_group);
    for (uint64_t offset = FIRST; offset < FIRST + 300; offset += 10) {
        uint64_t found = 0;
        ck_assert_int_eq(stream_find_time(stream, OLD_US + offset / 10, &found), 0);
        ck_assert_uint_eq(found, offset);
    }
}

TEST(a_backup_is_restored_in_pieces_and_the_stream_is_closed_until_the_end)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next;
    node_init(&node);
    node.options.limits.batch_bytes_max = 60; /* six records: the requests have more */
    configure(&node, 1, true);
    node_start(&node);
    expect_next(&node, FIRST, 100, FIRST + 100);
    expect_next(&node, FIRST, 100, FIRST + 100);      /* repeated after a lost answer */
    expect_next(&node, FIRST + 150, 10, FIRST + 100); /* a gap: nothing is stored */
    ck_assert_int_eq(restore(&node, 0, 10, &next), ERR_BAD_REQUEST);
    ck_assert_int_eq(status_of(&node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH), ERR_READ_ONLY);
    ck_assert_int_eq(status_of(&node, RAILGUN__BUS_TYPE__BUS_LOG_READ), ERR_READ_ONLY);
    ck_assert_int_eq(status_of(&node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE), ERR_READ_ONLY);
    ck_assert_int_eq(status_of(&node, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO), 0);

    node_close(&node); /* like kill -9 */
    node_start(&node);
    expect_next(&node, FIRST + 100, 100, FIRST + 200);
    node_close(&node);
    node_remove_db(&node);
    node_start(&node);
    expect_next(&node, FIRST + 200, 100, FIRST + 300);
    check_times(&node, NODE_STREAM);
    ck_assert_uint_eq(stream_first_offset(node_stream(&node, NODE_STREAM)), FIRST);

    configure(&node, 2, false);
    node_close(&node);
    node_start(&node);
    ck_assert_int_eq(restore(&node, FIRST + 300, 10, &next), ERR_BAD_REQUEST);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM, FIRST + 300, 5, 0), FIRST + 300);
    const struct stream *stream = node_stream(&node, NODE_STREAM);
    ck_assert_uint_gt(stream->last_ts_us, 100 * (uint64_t) OLD_US); /* the time now */
    node_check_records(&node, NODE_STREAM, stream->first_offset, FIRST + 305, 0);
}

TEST(an_empty_stream_is_restored_with_its_next_offset)
{
    struct node node CLOSED_BY(node_end);
    uint64_t next;
    node_init(&node);
    configure(&node, 1, true);
    node_start(&node);
    expect_next(&node, FIRST, 0, FIRST);
    expect_next(&node, FIRST, 0, FIRST);
    configure(&node, 2, false);
    node_close(&node);
    node_start(&node);
    ck_assert_int_eq(restore(&node, FIRST, 1, &next), ERR_BAD_REQUEST);
    ck_assert_uint_eq(node_publish(&node, NODE_STREAM, 1, 1, 0), FIRST);
}

/* Restore two records, with `skip` offsets before and after each one. Returns the status. */
static int restore_skips(struct node *node, uint64_t base, uint64_t skip)
{
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch = batch_make("r", base + skip, 2, 0);
    VIEW_WRITE(&meta, restore, .base_offset = base, .batch = batch.bytes,
               WITH_MESSAGE(times, time_mark, .ts_us = OLD_US));
    for (unsigned i = 0; i < 3; i++) {
        pb_append_varint(&meta, RESTORE__SKIPS, skip);
    }
    slice_release(&batch);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_RESTORE, NODE_STREAM, buf_span(&meta), NULL, &answer);
    return answer.status;
}

TEST(skipped_offsets_are_removed_ones_also_after_the_database_is_lost)
{
    const uint64_t skip = 100000000;
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    configure(&node, 1, true);
    node_start(&node);
    expect_next(&node, 1, 0, 1);
    ck_assert_int_eq(restore_skips(&node, 1, skip), 0);
    ck_assert_int_eq(restore_skips(&node, 1, skip), 0);                  /* repeated */
    ck_assert_int_eq(restore_skips(&node, 3 * skip + 3, UINT64_MAX), 0); /* only a part is taken */
    struct stream *restored = node_stream(&node, NODE_STREAM);
    ck_assert_uint_gt(size_shown(restored), 0);
    ck_assert_uint_eq(size_shown(restored), size_at_most(restored));
    for (unsigned life = 0; life < 3; life++) {
        const struct stream *stream = node_stream(&node, NODE_STREAM);
        ck_assert_uint_eq(stream->next_offset, 3 * skip + 3 + CHUNK_BLANK_MAX);
        ck_assert_uint_eq(removal_kept(stream, 0, UINT64_MAX), 2);
        ck_assert_uint_eq(offset_set_pass(&stream->removal.removed, 1, 1), 2 * skip + 2);
        node_close(&node);
        if (life == 1) {
            node_remove_db(&node);
        }
        node_start(&node);
    }
}

/* Give the stream the records of an object in the store, whose last time may be that of a later
 * record. Returns the next offset. */
static uint64_t restore_stored(struct node *node, uint64_t base, uint64_t first, uint64_t last)
{
    static const uint8_t KEY[CHUNK_WRAPPED_BYTES];
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct buf head CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    const struct uuid lost = {{7}};
    const struct chunk_object object = {
        .first = first, .last = last, .last_ts_us = OLD_US + last / 10 + 2, .raw_bytes = 1000};
    ck_assert_int_eq(
        chunk_guess_head(&object, &node_stream(node, NODE_STREAM)->id, UINT64_MAX, &head), 0);
    pb_append_varint(&meta, RESTORE__BASE_OFFSET, base);
    size_t stored = pb_begin(&meta, RESTORE__STORED);
    pb_append_bytes(&meta, STORED_RECORDS__STREAM_ID, uuid_span(&lost));
    pb_append_fixed64(&meta, STORED_RECORDS__MARK, first);
    pb_append_bytes(&meta, STORED_RECORDS__KEY_ID, uuid_span(&lost));
    pb_append_bytes(&meta, STORED_RECORDS__WRAPPED_KEY, span_make(KEY, sizeof(KEY)));
    pb_append_bytes(&meta, STORED_RECORDS__HEAD, buf_span(&head));
    pb_end(&meta, stored);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_RESTORE, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    return meta_number(buf_span(&answer.meta), RESTORE_OK__NEXT_OFFSET);
}

TEST(the_store_has_also_the_records_that_were_copied_from_it)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    configure(&node, 1, true);
    node_start(&node);
    expect_next(&node, FIRST, 100, FIRST + 100); /* a whole object */
    ck_assert_uint_eq(restore_stored(&node, FIRST, FIRST, FIRST + 99), FIRST + 100);
    ck_assert_uint_eq(restore_stored(&node, FIRST, FIRST, FIRST + 99), FIRST + 100);
    expect_next(&node, FIRST + 100, 10, FIRST + 110); /* a part of the next one */
    ck_assert_uint_eq(restore_stored(&node, FIRST + 110, FIRST + 100, FIRST + 199), FIRST + 200);
    node_close(&node);
    node_start(&node);
    const struct shipped *shipped = &node_stream(&node, NODE_STREAM)->shipped;
    ck_assert_uint_eq(shipped->end, FIRST + 200);
    ck_assert_uint_eq(shipped_find(shipped, FIRST)->mark, FIRST);
    ck_assert_uint_eq(shipped_find(shipped, FIRST + 99)->mark, FIRST);
    ck_assert_uint_eq(shipped_find(shipped, FIRST + 100)->mark, FIRST + 100);
    ck_assert_uint_eq(shipped_find(shipped, FIRST + 199)->mark, FIRST + 100);
}

TEST(objects_with_packed_batches_are_taken)
{
    static const uint8_t KEY[CHUNK_WRAPPED_BYTES];
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    configure(&node, 1, true);
    node_start(&node);
    struct prng lot;
    prng_init(&lot, test_seed());
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, 50, 500, SAMPLE_MS);
    const struct chunk_options lost = {.stream = {{7}}, .key = KEY, .key_id = {{7}}};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&lost);
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    LOCAL_BUF(object);
    LOCAL_BUF(head);
    LOCAL_BUF(meta);
    ck_assert_int_eq(chunk_writer_add(writer, 1, 50, OLD_US, buf_span(&sample.packed)), 0);
    ck_assert_int_eq(chunk_writer_finish(writer, &object), 0);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&object), KEY), 0);
    ck_assert_int_eq(chunk_copy_head(&chunk, &node_stream(&node, NODE_STREAM)->id, 51, &head), 0);
    VIEW_WRITE(&meta, restore, .base_offset = 1,
               WITH_MESSAGE(stored, stored_records, .stream_id = uuid_span(&lost.stream), .mark = 1,
                            .key_id = uuid_span(&lost.key_id),
                            .wrapped_key = span_make(KEY, sizeof(KEY)), .head = buf_span(&head)));
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(&node, RAILGUN__BUS_TYPE__BUS_LOG_RESTORE, NODE_STREAM, buf_span(&meta), NULL,
             &answer);
    ck_assert_int_eq(answer.status, 0);
}

/* Restore records at whoever leads, until all below `to` are stored. */
static void restore_to(struct trio *trio, uint64_t to)
{
    uint64_t next = FIRST;
    while (next < to) {
        uint64_t found = 0;
        int status =
            restore_in(&trio->nodes[trio_leader(trio)].node, TRIO_STREAM, next, 50, &found);
        ck_assert_msg(status == 0 || status == ERR_NOT_LEADER || status == ERR_OVERLOADED,
                      "status %d", status);
        next = status == 0 ? found : next;
        trio_turn(trio);
    }
}

TEST_WITHIN(a_stream_with_replicas_is_restored_though_its_leader_is_killed, 60)
{
    struct trio trio CLOSED_BY(trio_end) = {0};
    trio_init(&trio);
    trio.restoring = 1;
    trio.has_ids = true;
    trio_open(&trio);
    restore_to(&trio, FIRST + 100);
    unsigned killed = trio_leader(&trio);
    trio_kill(&trio, killed, 0);
    restore_to(&trio, FIRST + 200);
    trio_start(&trio, killed);
    restore_to(&trio, FIRST + 300);
    trio_agree(&trio);
    trio.version = 2;
    for (unsigned i = 0; i < TRIO; i++) {
        check_times(&trio.nodes[i].node, TRIO_STREAM);
        trio_tell(&trio, i);
    }
    while (node_stream(&trio.nodes[trio_leader(&trio)].node, TRIO_STREAM)->is_restoring) {
        trio_turn(&trio);
    }
    ck_assert_uint_eq(trio_publish(&trio, FIRST + 300, 10), FIRST + 300);
    trio_agree(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        const struct stream *stream = node_stream(&trio.nodes[i].node, TRIO_STREAM);
        ck_assert_uint_eq(stream->first_offset, FIRST);
        ck_assert_uint_eq(stream->next_offset, FIRST + 310);
        ck_assert(!stream->is_restoring);
    }
}
