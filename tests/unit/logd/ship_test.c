/* Shipping: records are uploaded to an object store, deleted from this disk, and can still be
 * read. */
#include "logd/ship/ship.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/chunk/key.h"
#include "common/chunk/object.h"
#include "common/chunk/stream_head.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/trim.h"
#include "logd/stream/wants.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

struct wanted {
    struct shipping *shipping;
    uint64_t end;
};

TEST_WITH(shipping, records_can_be_read_after_they_were_deleted_from_the_disk)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    unsigned parts = shipping->depot.parts;
    node_check_records(node, NODE_STREAM, 1, next, 0);
    ck_assert_uint_gt(shipping->depot.parts, parts);
    shipping_restart(shipping);
    node_check_records(node, NODE_STREAM, 1, next, 0);
    ck_assert_ptr_null(node_stream(node, NODE_STREAM)->corrupt);
    ck_assert_uint_eq(shipping->depot.deletes, 0);
}

TEST_WITH(shipping, the_state_is_in_snapshots_and_in_the_database)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    for (unsigned life = 0; life < 2; life++) {
        uint64_t end = node_stream(node, NODE_STREAM)->shipped.end;
        depot_close(&shipping->depot);
        node_stop(node);
        if (life == 0) {
            node_remove_db(node);
        }
        node_start(node);
        depot_open(&shipping->depot, node);
        ck_assert_uint_ge(node_stream(node, NODE_STREAM)->shipped.end, end);
        node_check_records(node, NODE_STREAM, 1, next, 0);
    }
}

TEST_WITH(shipping, records_stay_on_the_disk_until_they_are_in_the_store)
{
    struct logd *logd = shipping->node.logd;
    const struct stream *stream = node_stream(&shipping->node, NODE_STREAM);
    shipping->depot.is_down = true;
    (void) shipping_publish(shipping, 8000);
    while (chunks_end(logd->chunks, &stream->id) < 4000) {
        loop_turn(shipping->node.loop);
    }
    struct chunk_part *parts = NULL;
    ck_assert_uint_eq(
        chunks_find_stored(logd->chunks, trim_stored_below, logd, "", UINT64_MAX, &parts), 0);
    ck_assert(!shipping_is_away(shipping, 1));
}

/* Somebody has set another store, or a rule of the bucket has deleted objects. */
TEST_WITH(shipping, records_are_uploaded_again_if_the_store_has_lost_all)
{
    struct node *node = &shipping->node;
    struct depot empty = {0};
    node->options.local_bytes = 1 << 30;
    shipping_restart(shipping);
    uint64_t next = shipping_publish(shipping, 10000);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    while (stream->shipped.end < next - 4000) {
        loop_turn(node->loop);
    }
    node->options.local_bytes = 1;
    depot_close(&shipping->depot);
    node_stop(node);
    node_start(node);
    depot_open(&empty, node);
    uint64_t end = shipping_publish(shipping, 10000);
    shipping_wait(shipping, end - 4000);
    node_check_records(node, NODE_STREAM, 1, end, 0);
    depot_close(&empty);
    depot_end(&empty);
    depot_open(&shipping->depot, node);
}

/* The objects were copied to another store, but some were uploaded to the old one meanwhile. */
TEST_WITH(shipping, records_are_uploaded_again_if_the_store_lacks_some_in_the_middle)
{
    struct node *node = &shipping->node;
    struct depot *depot = &shipping->depot;
    node->options.local_bytes = 1 << 30;
    shipping_restart(shipping);
    uint64_t next = shipping_publish(shipping, 10000);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    while (stream->shipped.end < next - 4000) {
        loop_turn(node->loop);
    }
    depot_drop(depot, depot->count - 2);
    node->options.local_bytes = 1;
    shipping_restart(shipping);
    /* The file with the last record is never evicted, and it may be large. */
    uint64_t end = shipping_publish(shipping, 5000);
    shipping_wait(shipping, next - 4000);
    node_check_records(node, NODE_STREAM, 1, end, 0);
}

/* Each fault may cost time, but no record. */
static void survives(struct shipping *self, unsigned *fault)
{
    *fault = 2; /* the first object is the stream's head */
    uint64_t next = shipping_fill(self);
    ck_assert_uint_eq(*fault, 0);
    *fault = 1;
    next = shipping_publish(self, 5000);
    shipping_wait(self, next - 4000);
    ck_assert_uint_eq(*fault, 0);
    node_check_records(&self->node, NODE_STREAM, 1, next, 0);
}

TEST_WITH(shipping, an_upload_that_fails_is_tried_again)
{
    survives(shipping, &shipping->depot.fail_put);
}

TEST_WITH(shipping, an_upload_whose_answer_is_lost_is_tried_again)
{
    survives(shipping, &shipping->depot.lose_put);
}

TEST_WITH(shipping, an_object_that_was_damaged_on_its_way_is_not_used)
{
    survives(shipping, &shipping->depot.damage_put);
    /* The upload itself has noticed the damage, not the check before the eviction. */
    struct metrics *metrics = shipping->node.logd->options.metrics;
    ck_assert_uint_eq(*metrics_counter(metrics, "railgun_ship_reuploads_total", ""), 0);
}

TEST_WITH(shipping, a_download_that_fails_is_tried_again)
{
    uint64_t next = shipping_fill(shipping);
    shipping->depot.fail_get = 1;
    node_check_records(&shipping->node, NODE_STREAM, 1, next, 0);
    ck_assert_uint_eq(shipping->depot.fail_get, 0);
}

/* Uploads, deletions on the disk and downloads continue, whichever request fails. */
TEST_WITH(shipping, each_request_to_the_store_may_fail)
{
    uint64_t next = shipping_fill(shipping);
    for (unsigned request = 1; request <= 6; request++) {
        shipping->depot.fail_any = request;
        while (shipping->depot.fail_any != 0) {
            next = shipping_publish(shipping, 2000);
            shipping_wait(shipping, next - 4000);
            node_check_records(&shipping->node, NODE_STREAM, 1, next, 0);
        }
    }
}

/* Uploads that failed may leave objects. Those of another leader have another mark. */
TEST_WITH(shipping, records_are_found_behind_many_useless_objects)
{
    enum { USELESS = 200 };
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    for (unsigned i = 0; i < USELESS; i++) {
        char name[CHUNK_OBJECT_NAME_BYTES];
        struct chunk_object object = {.stream = node_stream(node, NODE_STREAM)->id,
                                      .first = 1,
                                      .last = 1,
                                      .mark = 2 * (uint64_t) i}; /* right ones are odd */
        chunk_object_name(&object, name);
        depot_put(&shipping->depot, name, span_of("x"));
    }
    node_check_records(node, NODE_STREAM, 1, next, 0);
}

static bool wants_nothing(void *ud)
{
    const struct shipping *self = ud;
    return self->node.logd->wants->count == 0;
}

TEST_WITH(shipping, records_that_nobody_needs_any_more_are_not_fetched_again)
{
    struct logd *logd = shipping->node.logd;
    const uint64_t *tries =
        metrics_counter(logd->options.metrics, "railgun_ship_fetch_errors_total", "");
    (void) shipping_fill(shipping);
    shipping->depot.is_down = true;
    wants_add(logd, node_stream(&shipping->node, NODE_STREAM), 1);
    wants_add(logd, node_stream(&shipping->node, NODE_STREAM), 2);
    node_run_until(&shipping->node, wants_nothing, shipping);
    ck_assert_uint_eq(*tries, 2);
}

/* Clients ask for the next pages before they have the first one. */
TEST_WITH(shipping, pages_that_are_read_at_once_are_fetched_once)
{
    struct logd *logd = shipping->node.logd;
    const struct stream *stream = node_stream(&shipping->node, NODE_STREAM);
    (void) shipping_fill(shipping);
    wants_add(logd, stream, 1); /* reads the head of the object */
    node_run_until(&shipping->node, wants_nothing, shipping);
    unsigned parts = shipping->depot.parts; /* whole objects are read back after uploads */
    for (uint64_t offset = 1; offset <= 4; offset++) {
        wants_add(logd, stream, offset);
    }
    node_run_until(&shipping->node, wants_nothing, shipping);
    ck_assert_uint_eq(shipping->depot.parts, parts + 1);
}

TEST_WITH(shipping, the_pauses_between_attempts_to_fetch_records_grow)
{
    struct logd *logd = shipping->node.logd;
    const struct stream *stream = node_stream(&shipping->node, NODE_STREAM);
    depot_close(&shipping->depot); /* nobody answers */
    wants_add(logd, stream, 1);
    const struct want *want = wants_next(logd);
    ck_assert_ptr_nonnull(want);
    ck_assert(wants_fail(logd, NODE_STREAM, 1, 1000));
    uint64_t pause_ms = want->pause_ms;
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(!wants_fail(logd, NODE_STREAM, 1, 1000));
        ck_assert_uint_eq(want->pause_ms, 2 * pause_ms);
        pause_ms = want->pause_ms;
    }
    for (unsigned i = 0; i < 100; i++) {
        ck_assert(!wants_fail(logd, NODE_STREAM, 1, 1000));
    }
    ck_assert_uint_lt(want->pause_ms, 60000);
    ck_assert_ptr_null(wants_next(logd));
}

/* Let the node have a second stream. */
static void add_other(struct shipping *self)
{
    struct node *node = &self->node;
    struct buf changes CLOSED_BY(buf_release) = {0};
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&changes, NODE_STREAM + 1, 1, (struct span){0});
    node_send_changes(node, &changes);
}

static bool is_other_shipped(void *ud)
{
    const struct shipping *self = ud;
    return streams_find(self->node.logd, NODE_STREAM + 1)->shipped.end > 1;
}

TEST_WITH(shipping, a_stream_with_damaged_chunks_does_not_delay_the_others)
{
    struct node *node = &shipping->node;
    add_other(shipping);
    shipping->depot.is_down = true;
    (void) shipping_publish(shipping, 8000);
    while (chunks_end(node->logd->chunks, &node_stream(node, NODE_STREAM)->id) < 4000) {
        loop_turn(node->loop);
    }
    node_damage_chunks(node);
    for (uint64_t i = 0; i < 40; i++) {
        (void) node_publish(node, NODE_STREAM + 1, 1 + 100 * i, 100, 1000);
    }
    shipping->depot.is_down = false;
    node_run_until(node, is_other_shipped, shipping);
}

/* So `adminctl restore` still finds the state from before the loss. */
TEST_WITH(shipping, a_stream_whose_disk_was_lost_does_not_replace_its_state_in_the_store)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct node *node = &shipping->node;
    stream_head_name(&node_stream(node, NODE_STREAM)->id, 1, name);
    depot_put(&shipping->depot, name, span_of("head"));
    add_other(shipping);
    (void) shipping_publish(shipping, 4000);
    for (uint64_t i = 0; i < 40; i++) {
        (void) node_publish(node, NODE_STREAM + 1, 1 + 100 * i, 100, 1000);
    }
    node_run_until(node, is_other_shipped, shipping);
    size_t folder = strlen("h/") + 2 * sizeof(struct uuid);
    for (size_t i = 0; i < shipping->depot.count; i++) {
        const char *found = shipping->depot.objects[i].name;
        ck_assert(strcmp(found, name) == 0 || strncmp(found + 2, name + 2, folder - 2) != 0);
    }
}

/* Many streams may have a few records each, and fill the disk together. */
TEST_WITH(shipping, records_are_uploaded_earlier_if_the_disk_needs_room)
{
    shipping->node.logd->options.ship_above = LOGD_SHIP_ABOVE; /* more than there is */
    (void) shipping_fill(shipping);
}

TEST_WITH(shipping, a_read_waits_for_the_store)
{
    struct node *node = &shipping->node;
    struct answer answer CLOSED_BY(answer_clear);
    struct buf meta CLOSED_BY(buf_release) = {0};
    (void) shipping_fill(shipping);
    shipping->depot.is_down = true;
    depot_tell(&shipping->depot, false);
    size_t start = pb_begin(&meta, READ__START);
    pb_append_varint(&meta, START__AT, RAILGUN__START__AT__AT_FIRST);
    pb_end(&meta, start);
    node_send(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, buf_span(&meta), NULL, &answer);
    (void) shipping_publish(shipping, 100); /* goes on */
    ck_assert(!answer.done);
    shipping->depot.is_down = false;
    node_wait(node, &answer);
    ck_assert_int_eq(answer.status, 0);
    ck_assert_uint_gt(answer.body.bytes.size, 0);
}

TEST_WITH(shipping, records_in_the_store_are_found_by_time)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_publish(shipping, 3000);
    struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t ts_us = stream->last_ts_us + 1;
    while (stream_now_us(stream) <= ts_us) {
        loop_turn(node->loop);
    }
    (void) shipping_fill(shipping);
    struct answer answer CLOSED_BY(answer_clear);
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t start = pb_begin(&meta, READ__START);
    pb_append_varint(&meta, START__AT, RAILGUN__START__AT__AT_TIMESTAMP);
    pb_append_fixed64(&meta, START__TS_US, ts_us);
    pb_end(&meta, start);
    ck_assert(shipping_is_away(shipping, next));
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), READ_OK__BASE_OFFSET), next);
}

/* The limits need no download: the heads of the chunks are still here. */
TEST_WITH(shipping, retention_counts_and_removes_records_in_the_store)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    struct stream *stream = node_stream(node, NODE_STREAM);
    unsigned parts = shipping->depot.parts;
    ck_assert_uint_gt(trim_live_bytes(stream), next * 1000);
    uint64_t offset;
    uint64_t first_us = stream_first_ts_us(stream);
    ck_assert_uint_lt(first_us, stream->last_ts_us);
    ck_assert_int_eq(stream_find_expired(stream, first_us + 1, &offset), 0);
    ck_assert_uint_lt(offset, 200);
    ck_assert_int_eq(stream_find_expired(stream, stream->last_ts_us, &offset), 0);
    ck_assert_uint_gt(offset, next / 2);
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct buf changes CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, STREAM_SPEC__MAX_BYTES, 5000 * 1000);
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 2, buf_span(&spec));
    node_send_changes(node, &changes);
    while (stream->first_offset < 3000) {
        loop_turn(node->loop);
    }
    ck_assert_uint_eq(shipping->depot.parts, parts);
    node_check_kept(node, NODE_STREAM, next);
}

static void shell(const struct node *node, const char *command)
{
    char line[1000];
    (void) snprintf(line, sizeof(line), "cd '%s' && %s", node->folder, command);
    ck_assert_int_eq(system(line), 0); // NOLINT: a path of our own
}

/* The lost records are in the store, at offsets that get other records now. */
TEST_WITHIN(a_data_directory_may_be_set_back_to_an_older_copy, 60)
{
    enum { SHIFT = 7 };
    struct shipping shipping CLOSED_BY(shipping_end);
    shipping_begin(&shipping);
    struct node *node = &shipping.node;
    uint64_t next = shipping_fill(&shipping);
    depot_close(&shipping.depot);
    node_stop(node);
    shell(node, "cp -r data copy");
    node_start(node);
    depot_open(&shipping.depot, node);
    uint64_t lost = shipping_publish(&shipping, 10000);
    shipping_wait(&shipping, lost - 4000);
    depot_close(&shipping.depot);
    node_stop(node);
    shell(node, "rm -r data && mv copy data");
    node_start(node);
    depot_open(&shipping.depot, node);
    struct stream *stream = node_stream(node, NODE_STREAM);
    ck_assert_uint_eq(stream->next_offset, next);
    while (stream->next_offset < lost) {
        (void) node_publish(node, NODE_STREAM, stream->next_offset - SHIFT, 100, 1000);
    }
    shipping_wait(&shipping, lost - 4000);
    node_check_records(node, NODE_STREAM, 1, next, 0);
    node_check_records(node, NODE_STREAM, next, lost, SHIFT);
}

TEST_WITH(shipping, everything_is_uploaded_on_request)
{
    struct node *node = &shipping->node;
    struct stream *stream = node_stream(node, NODE_STREAM);
    (void) shipping_publish(shipping, 300);
    shipper_ship(node->logd->shipper, stream);
    while (stream->ship.wants_head) {
        loop_turn(node->loop);
    }
    ck_assert_uint_eq(stream->shipped.end, 301);
    /* A head before the first object, with its key, and one after the last. */
    ck_assert_uint_eq(shipping->depot.count, 3);
    ck_assert_int_eq(shipping->depot.objects[1].name[0], 'h');
    shipper_ship(node->logd->shipper, stream);
    ck_assert(!stream->ship.wants_head); /* nothing has changed */
    struct buf state CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(stream_head_read(span_make(SHIPPING_KEY, sizeof(SHIPPING_KEY)),
                                      buf_span(&shipping->depot.objects[1].content), &state),
                     0);
    struct span saved = pb_find_bytes(buf_span(&state), STATE_CONTENT__STREAM);
    ck_assert_uint_eq(pb_find_varint(saved, STREAM_STATE__NEXT_OFFSET), 301);
}

/* Else `adminctl restore`, when it is repeated, would take the part that is restored for the newest
 * state, or the stream would have a key that is not that of its objects. */
TEST_WITH(shipping, a_stream_gets_no_state_in_the_store_while_it_is_restored)
{
    struct node *node = &shipping->node;
    struct buf changes CLOSED_BY(buf_release) = {0};
    struct buf spec CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, STREAM_SPEC__RESTORING, 1);
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&changes, NODE_STREAM + 1, 1, buf_span(&spec));
    node_send_changes(node, &changes);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    while (streams_find(node->logd, NODE_STREAM + 1) == NULL) {
        loop_turn(node->loop);
    }
    struct stream *restored = node_stream(node, NODE_STREAM + 1);
    while (!restored->is_restoring || restored->applied_index == 0) {
        loop_turn(node->loop);
    }
    shipper_ship(node->logd->shipper, restored);
    for (unsigned i = 0; i < 5; i++) { /* the streams take turns */
        (void) shipping_publish(shipping, 100);
        shipper_ship(node->logd->shipper, node_stream(node, NODE_STREAM));
        while (stream->ship.wants_head) {
            loop_turn(node->loop);
        }
    }
    ck_assert(uuid_is_nil(&restored->shipped.key_id));
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO, NODE_STREAM + 1, (struct span){0}, NULL,
             &answer);
    ck_assert(restored->ship.wants_head);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), STREAM_INFO__SHIPPING), 0);
}

static uint64_t ahead_us; /* how far the clock of this node is ahead */

static uint64_t wrong_real_us(void *ud)
{
    (void) ud;
    return timesource_real_us(timesource_system()) + ahead_us;
}

static uint64_t right_monotonic_us(void *ud)
{
    (void) ud;
    return timesource_monotonic_us(timesource_system());
}

/* `adminctl restore` uses the last state. */
TEST_WITH(shipping, the_newest_state_is_the_last_one_after_a_clock_was_corrected)
{
    static const struct timesource source = {.real_us = wrong_real_us,
                                             .monotonic_us = right_monotonic_us,
                                             .boot_us = right_monotonic_us};
    struct node *node = &shipping->node;
    const struct depot *depot = &shipping->depot;
    struct buf state CLOSED_BY(buf_release) = {0};
    ahead_us = UINT64_C(86400) * 1000000;
    node->options.time = &source;
    shipping_restart(shipping);
    for (unsigned life = 0; life < 2; life++) {
        struct stream *stream = node_stream(node, NODE_STREAM);
        (void) shipping_publish(shipping, 300);
        shipper_ship(node->logd->shipper, stream);
        while (stream->ship.wants_head) {
            loop_turn(node->loop);
        }
        ahead_us = 0;
    }
    size_t last = 0;
    while (depot->objects[last + 1].name[0] == 'h') {
        last++;
    }
    ck_assert_int_eq(stream_head_read(span_make(SHIPPING_KEY, sizeof(SHIPPING_KEY)),
                                      buf_span(&depot->objects[last].content), &state),
                     0);
    struct span saved = pb_find_bytes(buf_span(&state), STATE_CONTENT__STREAM);
    ck_assert_uint_eq(pb_find_varint(saved, STREAM_STATE__NEXT_OFFSET), 601);
}

static bool is_shipped(void *ud)
{
    const struct wanted *wanted = ud;
    const struct logd *logd = wanted->shipping->node.logd;
    return streams_find(logd, NODE_STREAM)->shipped.end >= wanted->end;
}

TEST_WITH(shipping, damaged_chunks_are_read_from_the_store)
{
    struct node *node = &shipping->node;
    node->logd->options.local_bytes = 1 << 30; /* evict nothing */
    uint64_t next = shipping_publish(shipping, 10000);
    struct wanted wanted = {shipping, next - 4000};
    node_run_until(node, is_shipped, &wanted);
    shell(node, "for f in data/chunks/*.rgc; do printf damage | dd of=$f bs=1 conv=notrunc "
                "seek=$(($(stat -c %s $f) / 2)) 2> /dev/null; done");
    unsigned parts = shipping->depot.parts;
    node_check_records(node, NODE_STREAM, 1, wanted.end, 0);
    ck_assert_uint_gt(shipping->depot.parts, parts);
    const struct ranges *corrupt = node_stream(node, NODE_STREAM)->corrupt;
    struct range range = {0};
    if (corrupt != NULL && ranges_find_from(corrupt, 1, &range)) { /* not uploaded yet */
        ck_assert_uint_ge(range.first, wanted.end);
    }
}

static bool has_new_head(void *ud)
{
    const struct wanted *wanted = ud;
    const struct stream *stream = node_stream(&wanted->shipping->node, NODE_STREAM);
    return stream->ship.head_index >= wanted->end;
}

/* Without a new state, a restored cluster would have old positions of groups. */
TEST_WITH(shipping, the_state_of_a_stream_is_uploaded_while_damaged_records_are_repaired)
{
    struct node *node = &shipping->node;
    struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t next = shipping_fill(shipping);
    stream_note_corrupt(stream, next, next + 99, "for a test");
    ranges_set(stream->corrupt, next, next + 99, CORRUPT_OPEN);
    (void) shipping_publish(shipping, 10000);
    while (stream->shipped.end < next) {
        loop_turn(node->loop);
    }
    uint64_t index = stream->applied_index;
    shipper_ship(node->logd->shipper, stream);
    node_run_until(node, has_new_head, &(struct wanted){shipping, index});
    ck_assert_uint_eq(stream->shipped.end, next);
    unsigned puts = shipping->depot.puts;
    for (unsigned i = 0; i < 100; i++) {
        loop_turn(node->loop);
    }
    ck_assert_uint_eq(shipping->depot.puts, puts);
}

static bool has_only_newest(void *ud)
{
    const struct wanted *wanted = ud;
    return shipping_is_away(wanted->shipping, wanted->end - 2);
}

/* Publishers may ask for the ID of the newest record. */
TEST_WITH(shipping, only_the_newest_record_of_an_idle_stream_stays_on_the_disk)
{
    struct node *node = &shipping->node;
    struct wanted wanted = {shipping, shipping_publish(shipping, 3000)};
    shipper_ship(node->logd->shipper, node_stream(node, NODE_STREAM));
    node_run_until(node, has_only_newest, &wanted);
    ck_assert(!shipping_is_away(shipping, wanted.end - 1));
    ck_assert_uint_lt(chunks_disk_bytes(node->logd->chunks), 10000);
    node_check_records(node, NODE_STREAM, 1, wanted.end, 0);
}

TEST_WITH(shipping, the_record_that_stays_on_the_disk_counts_once_for_the_size)
{
    struct node *node = &shipping->node;
    struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t last = shipping_publish(shipping, 3000);
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, last, 1, 5000), last);
    struct wanted wanted = {shipping, last + 1};
    shipper_ship(node->logd->shipper, stream);
    node_run_until(node, has_only_newest, &wanted);
    size_load(stream, span_of(""));
    ck_assert_uint_eq(size_shown(stream), (last - 1) * 1000 + 5000);
}

/* Let raftd say whether logd may change the store. */
static void allow(struct shipping *self, struct buf *settings, bool may_change)
{
    struct bus_outgoing news = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_STORE};
    buf_reset(settings);
    pb_append_bytes(settings, STORE_SETTINGS__MASTER_KEY,
                    span_make(SHIPPING_KEY, sizeof(SHIPPING_KEY)));
    pb_append_varint(settings, STORE_SETTINGS__MAY_CHANGE, may_change);
    self->node.store = buf_span(settings);
    if (self->node.raft_link != NULL) {
        ck_assert_int_eq(bus_event(self->node.raft_link, &news), 0);
    }
}

static bool has_requests(void *ud)
{
    const struct depot *depot = &((struct shipping *) ud)->depot;
    return depot->cleans != 0 && depot->puts != 0;
}

/* Another cluster may use the same store, for example a copy of this one. */
TEST_WITH(shipping, the_store_is_not_changed_unless_raftd_allows_it)
{
    struct node *node = &shipping->node;
    struct depot *depot = &shipping->depot;
    struct buf settings CLOSED_BY(buf_release) = {0};
    node->options.store_keys = (struct span){0}; /* they come from raftd */
    allow(shipping, &settings, false);
    shipping_restart(shipping);
    for (unsigned i = 0; i < 20; i++) {
        (void) shipping_publish(shipping, 100);
        shipper_ship(node->logd->shipper, node_stream(node, NODE_STREAM));
    }
    ck_assert_uint_eq(depot->lists + depot->puts + depot->deletes, 0);
    allow(shipping, &settings, true);
    node_run_until(node, has_requests, shipping);
    node->store = (struct span){0};
}

static bool has_listed(void *ud)
{
    return ((const struct depot *) ud)->lists != 0;
}

static bool has_failed(void *ud)
{
    const struct wants *wants = ((const struct shipping *) ud)->node.logd->wants;
    return wants->count != 0 && wants->items[wants->count - 1].offset == 2 &&
           wants->items[wants->count - 1].pause_ms != 0;
}

/* Else the operator would look for an object that is there. */
TEST_WITH(shipping, the_log_says_if_the_master_key_is_missing)
{
    static const uint8_t other[CHUNK_KEY_BYTES] = "another";
    struct node *node = &shipping->node;
    char text[4000] = "";
    (void) shipping_fill(shipping);
    node->options.store_keys = span_make(other, sizeof(other));
    shipping_restart(shipping);
    wants_add(node->logd, node_stream(node, NODE_STREAM), 1);
    shipping->depot.lists = 0;
    node_run_until(node, has_listed, &shipping->depot); /* the first attempts may be too early */
    FILE *log = tmpfile();
    ck_assert_ptr_nonnull(log);
    ck_assert_int_ge(dup2(fileno(log), STDERR_FILENO), 0);
    log_setup("logd-test", LOG_LEVEL_ERROR);
    wants_add(node->logd, node_stream(node, NODE_STREAM), 2);
    node_run_until(node, has_failed, shipping);
    rewind(log);
    (void) fread(text, 1, sizeof(text) - 1, log);
    ck_assert_ptr_nonnull(strstr(text, "master key"));
    (void) fclose(log);
}

static void ship_head(struct shipping *self)
{
    struct stream *stream = node_stream(&self->node, NODE_STREAM);
    shipper_ship(self->node.logd->shipper, stream);
    while (stream->ship.wants_head) {
        loop_turn(self->node.loop);
    }
}

/* Read the newest state in the store. Returns false if this key does not open it. */
static bool read_newest_head(const struct depot *depot, struct span key, struct buf *ret_state)
{
    size_t heads = 0;
    while (heads < depot->count && depot->objects[heads].name[0] == 'h') {
        heads++;
    }
    return heads > 0 &&
           stream_head_read(key, buf_span(&depot->objects[heads - 1].content), ret_state) == 0;
}

static bool has_group(const struct shipping *self, const char *name)
{
    struct buf state CLOSED_BY(buf_release) = {0};
    struct pb_field field;
    bool has = false;
    ck_assert(read_newest_head(&self->depot, span_make(SHIPPING_KEY, CHUNK_KEY_BYTES), &state));
    for (struct span rest = buf_span(&state); pb_next(&rest, &field) == 1;) {
        has = has || (field.number == STATE_CONTENT__GROUPS &&
                      span_equal(pb_find_bytes(field.bytes, GROUP_STATE__NAME), span_of(name)));
    }
    return has;
}

static void add_group(struct node *node, uint64_t group_id, const char *name)
{
    struct buf group CLOSED_BY(buf_release) = {0};
    struct buf changes CLOSED_BY(buf_release) = {0};
    pb_append_varint(&group, CATALOG_GROUP__GROUP_ID, group_id);
    pb_append_varint(&group, CATALOG_GROUP__LOG_GROUP, NODE_STREAM);
    pb_append_bytes(&group, CATALOG_GROUP__NAME, span_of(name));
    pb_append_bytes(&group, CATALOG_GROUP__SPEC, (struct span){0});
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, ++node->revision);
    pb_append_bytes(&changes, CATALOG_CHANGES__GROUPS, buf_span(&group));
    node_send_changes(node, &changes);
    while (!node_stream(node, NODE_STREAM)->ship.has_new_groups) {
        loop_turn(node->loop);
    }
}

/* Wait for the next object, and for a head that has it. */
static void expect_head_after_object(struct shipping *self)
{
    const struct stream *stream = node_stream(&self->node, NODE_STREAM);
    for (uint64_t before = stream->shipped.end; stream->shipped.end == before;) {
        loop_turn(self->node.loop);
    }
    for (uint64_t end = stream->shipped.end, saved = 0; saved != end;) {
        LOCAL_BUF(state);
        ck_assert_uint_eq(stream->shipped.end, end); /* no other object comes first */
        loop_turn(self->node.loop);
        ck_assert(read_newest_head(&self->depot, span_make(SHIPPING_KEY, CHUNK_KEY_BYTES), &state));
        saved = shipped_view(stream_state_view(state_content_view(buf_span(&state)).stream).shipped)
                    .end;
    }
}

/* `adminctl restore` looks only for objects with the last mark in the newest state. */
TEST_WITH(shipping, the_state_is_uploaded_after_the_first_object_with_a_new_mark)
{
    shipping->depot.refuses_puts = true;
    (void) shipping_publish(shipping, 20000);
    shipping->depot.refuses_puts = false;
    expect_head_after_object(shipping);
    node_stream(&shipping->node, NODE_STREAM)->repairs = 1; /* then it follows each object */
    expect_head_after_object(shipping);
}

/* No entry of the stream's log tells about these groups. */
TEST_WITH(shipping, new_groups_are_uploaded_although_uploads_fail)
{
    (void) shipping_publish(shipping, 300);
    ship_head(shipping);
    add_group(&shipping->node, 1, "first");
    ship_head(shipping);
    ck_assert(has_group(shipping, "first"));
    add_group(&shipping->node, 2, "second");
    shipping->depot.fail_put = 1;
    ship_head(shipping);
    ck_assert_uint_eq(shipping->depot.fail_put, 0);
    ck_assert(has_group(shipping, "first"));
    ck_assert(has_group(shipping, "second"));
}

/* --- a new master key --- */

/* Does the newest head in the store need only this key? */
static bool opens_newest_head(const struct depot *depot, struct span key)
{
    struct buf state CLOSED_BY(buf_release) = {0};
    return read_newest_head(depot, key, &state);
}

/* The node dies again and again, after a random number of steps. */
TEST_WITHIN(a_new_master_key_encrypts_the_keys_of_streams_again, 60)
{
    uint8_t masters[2 * CHUNK_KEY_BYTES] = "the new master key";
    struct span newest = span_make(masters, CHUNK_KEY_BYTES);
    struct shipping shipping CLOSED_BY(shipping_end);
    struct prng random;
    bool is_wrapped = false;
    shipping_begin(&shipping);
    prng_init(&random, 1);
    memcpy(masters + CHUNK_KEY_BYTES, SHIPPING_KEY, CHUNK_KEY_BYTES);
    uint64_t next = shipping_fill(&shipping);
    add_group(&shipping.node, 1, "unused");
    ship_head(&shipping);
    ck_assert(!opens_newest_head(&shipping.depot, newest));
    shipping.node.options.store_keys = span_make(masters, sizeof(masters));
    for (unsigned lives = 0; !is_wrapped; lives++) {
        shipping_restart(&shipping);
        const struct stream *stream = node_stream(&shipping.node, NODE_STREAM);
        uint8_t key[CHUNK_KEY_BYTES];
        for (uint64_t turns = prng_below(&random, 10 + lives); turns > 0; turns--) {
            loop_turn(shipping.node.loop);
        }
        struct span wrapped = span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES);
        is_wrapped = chunk_key_unwrap(newest, &stream->shipped.key_id, wrapped, key) == 0;
        ck_assert(!is_wrapped || opens_newest_head(&shipping.depot, newest));
    }
    shipping.node.options.store_keys = newest; /* the old one is destroyed */
    shipping_restart(&shipping);
    node_check_records(&shipping.node, NODE_STREAM, 1, next, 0);
}
