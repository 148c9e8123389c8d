/* Cleaning: objects that no stream needs are deleted in the object store, and no others. */
#include "logd/ship/clean.h"

#include <string.h>

#include "common/chunk/key.h"
#include "common/chunk/object.h"
#include "common/chunk/stream_head.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "logd/ship/ship.h"
#include "logd/stream/trim.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

/* --- deleting in the store --- */

/* From now on, a day has 10 ms, and there are many. */
static void run_fast(struct shipping *self)
{
    depot_close(&self->depot);
    node_stop(&self->node);
    self->node.options.ship_ms = 100;
    self->node.options.clean_after_ms = 10;
    node_start(&self->node);
    depot_open(&self->depot, &self->node);
}

/* Is every object with records still needed, and are there at most two heads? */
static bool is_clean(void *ud)
{
    const struct shipping *self = ud;
    const struct stream *stream = streams_find(self->node.logd, NODE_STREAM);
    unsigned heads = 0;
    for (size_t i = 0; i < self->depot.count; i++) {
        struct chunk_object object;
        const char *name = self->depot.objects[i].name;
        heads += name[0] == 'h';
        if (chunk_object_parse(span_of(name), &object) == 0 && object.last < stream->first_offset) {
            return false;
        }
    }
    return heads <= 2;
}

/* Let a limit remove the first records. */
static void shorten(struct shipping *self)
{
    struct node *node = &self->node;
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct buf changes CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, STREAM_SPEC__MAX_BYTES, 5000 * 1000);
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 2, buf_span(&spec));
    node_send_changes(node, &changes);
    struct stream *stream = node_stream(node, NODE_STREAM);
    while (stream->first_offset < 3000) {
        loop_turn(node->loop);
    }
}

TEST_WITH(shipping, removed_records_are_deleted_in_the_store)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    size_t count = shipping->depot.count;
    run_fast(shipping);
    shorten(shipping);
    node_run_until(node, is_clean, shipping);
    ck_assert_uint_gt(shipping->depot.deletes, 0);
    ck_assert_uint_lt(shipping->depot.count, count);
    node_check_kept(node, NODE_STREAM, next);
}

static bool has_cleaned(void *ud)
{
    return !shipper_is_cleaning(ud);
}

TEST_WITH(shipping, a_round_misses_no_stream_while_many_others_are_forgotten)
{
    enum { STREAMS = 4, FORGOTTEN = 10000 };
    struct node *node = &shipping->node;
    struct logd *logd = node->logd;
    char name[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_BUF(changes);
    snapshot_begin(&changes, ++node->revision, false);
    for (uint64_t i = 0; i < STREAMS; i++) {
        catalog_stream_append(&changes, NODE_STREAM + i, 1, (struct span){0});
    }
    node_send_changes(node, &changes);
    while (logd->catalog_progress.revision != node->revision) {
        loop_turn(node->loop);
    }
    STREAM_EACH (logd, stream) {
        (void) node_publish(node, stream->log_group, 1, 1, 10);
        shipper_take_request(logd->shipper, stream, true, 0);
        while (stream->ship.wants_head || stream->ship.head_index == 0) {
            loop_turn(node->loop);
        }
        const struct depot_object *head = shipping->depot.objects;
        while (strcmp(head->name, stream->ship.head) != 0) {
            head++;
        }
        stream_head_name(&stream->id, 2, name);
        depot_put(&shipping->depot, name, buf_span(&head->content));
        stream_head_name(&stream->id, 1, name);
        depot_put(&shipping->depot, name, span_of("outdated"));
    }
    for (uint64_t i = 0; i < FORGOTTEN; i++) {
        (void) hash64_put(logd->streams, UINT32_MAX + i, node);
    }
    for (uint64_t i = 0; i < FORGOTTEN; i++) {
        (void) hash64_remove(logd->streams, UINT32_MAX + i);
    }
    shipper_begin_round(logd->shipper);
    shipper_turn(logd->shipper);
    ck_assert(hash64_shrink(logd->streams));
    node_run_until(node, has_cleaned, logd->shipper);
    for (size_t i = 0; i < shipping->depot.count; i++) {
        ck_assert(!span_equal(buf_span(&shipping->depot.objects[i].content), span_of("outdated")));
    }
}

/* Copies of the data directory that are less than a day old need them. */
TEST_WITH(shipping, objects_stay_for_older_copies_of_the_data)
{
    struct node *node = &shipping->node;
    struct depot *depot = &shipping->depot;
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct chunk_object object;
    size_t heads = 0;
    (void) shipping_fill(shipping);
    run_fast(shipping);
    node->logd->options.clean_after_ms = UINT64_C(86400) * 1000;
    const struct uuid *id = &node_stream(node, NODE_STREAM)->id;
    stream_head_name(id, 3, name); /* long ago, no record was removed */
    depot_put(depot, name, buf_span(&depot->objects[0].content));
    shorten(shipping);
    for (unsigned i = 1; i <= 2; i++) { /* when the second one goes, the first round is over */
        stream_head_name(id, i, name);
        depot_put(depot, name, span_of("x"));
        while (depot->deletes < i) {
            loop_turn(node->loop);
        }
    }
    while (depot->objects[heads].name[0] == 'h') {
        heads++;
    }
    ck_assert_int_eq(chunk_object_parse(span_of(depot->objects[heads].name), &object), 0);
    ck_assert_uint_eq(object.first, 1);
}

static bool has_deleted(void *ud)
{
    return ((const struct shipping *) ud)->depot.deletes != 0;
}

/* Many deletions would take all connections of tierd, and readers would wait. */
TEST_WITH(shipping, few_objects_are_deleted_at_the_same_time)
{
    struct node *node = &shipping->node;
    uint64_t next = shipping_fill(shipping);
    for (unsigned i = 1; i <= 20; i++) { /* old states of the stream */
        char name[CHUNK_OBJECT_NAME_BYTES];
        chunk_object_before(&node_stream(node, NODE_STREAM)->id, i, name);
        name[0] = 'h';
        depot_put(&shipping->depot, name, span_of("x"));
    }
    run_fast(shipping);
    shipping->depot.keeps_quiet = true;
    shorten(shipping);
    node_run_until(node, has_deleted, shipping);
    node_check_kept(node, NODE_STREAM, next);
    ck_assert_uint_le(shipping->depot.deletes, 2);
}

static bool is_empty(void *ud)
{
    const struct shipping *self = ud;
    const struct stream *stream = streams_find(self->node.logd, NODE_STREAM);
    return self->depot.count == 0 && uuid_is_nil(&stream->shipped.key_id);
}

TEST_WITH(shipping, deleted_streams_are_deleted_in_the_store)
{
    struct node *node = &shipping->node;
    struct buf changes CLOSED_BY(buf_release) = {0};
    (void) shipping_fill(shipping);
    snapshot_begin(&changes, ++node->revision, false); /* without the stream */
    node_send_changes(node, &changes);
    while (!stream_is_deleted(node_stream(node, NODE_STREAM))) {
        loop_turn(node->loop);
    }
    buf_reset(&node->changes);
    snapshot_begin(&node->changes, node->revision, false);
    run_fast(shipping); /* a restart forgets nothing */
    node_run_until(node, is_empty, shipping);
    ck_assert_uint_ne(shipping->depot.uncaches, 0);
}

/* --- restored streams --- */

static const struct uuid SOURCE = {{1}};

/* Store what another stream has uploaded: a head, and two records. */
static void put_source(struct shipping *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    stream_head_name(&SOURCE, 1, name);
    depot_put(&self->depot, name, span_of("head"));
    for (uint64_t i = 1; i <= 2; i++) {
        struct chunk_object object = {.stream = SOURCE, .first = i, .last = i, .mark = 1};
        chunk_object_name(&object, name);
        depot_put(&self->depot, name, span_of("record"));
    }
}

static size_t count_source(const struct shipping *self)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    size_t count = 0;
    chunk_object_folder(&SOURCE, folder);
    for (size_t i = 0; i < self->depot.count; i++) {
        count += strstr(self->depot.objects[i].name, folder + 1) != NULL;
    }
    return count;
}

/* Make the state of a stream whose first record is in an object of the other stream. */
static void restore_from_source(struct shipped *shipped, const struct uuid *id)
{
    struct buf entry CLOSED_BY(buf_release) = {0};
    shipped_put_entry(
        &(struct shipped_upload){
            .from = 1, .end = 2, .mark = 1, .stream = &SOURCE, .head = span_of("")},
        &entry);
    ck_assert_int_eq(shipped_apply(shipped, id, buf_span(&entry)), 0);
}

static bool has_one_of_source(void *ud)
{
    return count_source(ud) == 1;
}

TEST_WITH(shipping, objects_of_another_stream_are_deleted_with_the_records_of_the_restored_one)
{
    struct node *node = &shipping->node;
    run_fast(shipping);
    struct stream *stream = node_stream(node, NODE_STREAM);
    restore_from_source(&stream->shipped, &stream->id);
    (void) shipping_publish(shipping, 100);
    put_source(shipping);
    ck_assert_uint_eq(count_source(shipping), 3);
    ck_assert_int_eq(
        trim_propose(stream, &(struct entry_trim_view){.first_offset = 2}, &(uint64_t){0}), 0);
    node_run_until(node, has_one_of_source, shipping);
}

/* Store a head of another stream, which was restored from this one or not. */
static void put_successor(struct shipping *self, const struct uuid *successor,
                          const struct uuid *source)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    struct shipped shipped CLOSED_BY(shipped_release) = {0};
    struct buf entry CLOSED_BY(buf_release) = {0};
    struct buf state CLOSED_BY(buf_release) = {0};
    struct buf head CLOSED_BY(buf_release) = {0};
    shipped_put_entry(
        &(struct shipped_upload){.end = 2, .mark = 1, .stream = source, .head = span_of("")},
        &entry);
    ck_assert_int_eq(shipped_apply(&shipped, successor, buf_span(&entry)), 0);
    size_t stream = pb_begin(&state, STATE_CONTENT__STREAM);
    shipped_write(&shipped, &state);
    pb_end(&state, stream);
    ck_assert_int_eq(chunk_key_wrap(SHIPPING_KEY, successor, SHIPPING_KEY, wrapped), 0);
    ck_assert_int_eq(stream_head_write(span_make(SHIPPING_KEY, sizeof(SHIPPING_KEY)), successor,
                                       span_make(wrapped, sizeof(wrapped)), buf_span(&state),
                                       &head),
                     0);
    stream_head_name(successor, self->depot.count, name); /* newer than the one before */
    depot_put(&self->depot, name, buf_span(&head));
}

struct looks {
    const struct depot *depot;
    unsigned gets;
    size_t count; /* of the objects, which must stay */
};

static bool has_looked(void *ud)
{
    const struct looks *looks = ud;
    ck_assert_uint_eq(looks->depot->count, looks->count);
    return looks->depot->gets >= looks->gets;
}

/* Append a stream with the name of this one, whose only replica is on another node. */
static void append_successor(struct buf *changes, const struct stream *stream,
                             const struct uuid *successor, uint64_t deleted_us)
{
    size_t told = pb_begin(changes, CATALOG_CHANGES__STREAMS);
    pb_append_bytes(changes, CATALOG_STREAM__NAME, stream_name(stream));
    pb_append_bytes(changes, CATALOG_STREAM__STREAM_ID, uuid_span(successor));
    pb_append_varint(changes, CATALOG_STREAM__LOG_GROUP, NODE_STREAM + 1);
    size_t founder = pb_begin(changes, CATALOG_STREAM__FOUNDERS);
    pb_append_varint(changes, CATALOG_REPLICA__NODE, 7);
    pb_append_varint(changes, CATALOG_REPLICA__INCARNATION, 1);
    pb_end(changes, founder);
    if (deleted_us != 0) {
        pb_append_fixed64(changes, CATALOG_STREAM__DELETED_US, deleted_us);
    }
    pb_end(changes, told);
}

/* Delete a stream from which another one was restored, and see its objects stay until the other
 * one does not need them. */
static void check_heir(struct shipping *shipping, uint64_t deleted_us)
{
    const struct uuid successor = {{2}};
    struct node *node = &shipping->node;
    struct depot *depot = &shipping->depot;
    struct buf changes CLOSED_BY(buf_release) = {0};
    (void) shipping_fill(shipping);
    run_fast(shipping);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    put_successor(shipping, &successor, &stream->id);
    shipping->depot.is_down = true;
    snapshot_begin(&changes, ++node->revision, false); /* without the stream */
    append_successor(&changes, stream, &successor, deleted_us);
    node_send_changes(node, &changes);
    while (!stream_is_deleted(stream)) {
        loop_turn(node->loop);
    }
    shipping->depot.is_down = false;
    node_run_until(node, has_looked, &(struct looks){depot, depot->gets + 3, depot->count});
    put_successor(shipping, &successor, &successor);
    while (depot->count > 2) { /* wait until only the heads of the other stream are left */
        loop_turn(node->loop);
    }
}

TEST_WITH(shipping, objects_of_a_deleted_stream_stay_if_another_one_was_restored_from_it)
{
    check_heir(shipping, 0);
}

TEST_WITH(shipping, objects_of_a_deleted_stream_stay_if_the_restored_one_can_be_undeleted)
{
    check_heir(shipping, 1);
}

/* The key is not kept until the next round, because it would open copies of the objects. */
TEST_WITH(shipping, the_key_of_a_deleted_stream_is_erased_at_once)
{
    static const uint8_t erased[CHUNK_WRAPPED_BYTES];
    struct node *node = &shipping->node;
    struct buf changes CLOSED_BY(buf_release) = {0};
    (void) shipping_fill(shipping);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    snapshot_begin(&changes, ++node->revision, false); /* without the stream */
    node_send_changes(node, &changes);
    while (memcmp(stream->shipped.key, erased, sizeof(erased)) != 0) {
        loop_turn(node->loop);
    }
    ck_assert_uint_eq(shipping->depot.count, 0);
}
