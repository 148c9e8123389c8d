/* Removed records and the object store: their objects are deleted when no restore needs them, and
 * nobody misses them. */
#include "common/chunk/stream_head.h"
#include "common/wire/log.view.h"
#include "logd/chunk/chunks.h"
#include "logd/ship/ship.h"
#include "logd/stream/table.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { OBJECT = 100, END = 3 * OBJECT + 1, CHECK_ALL = 2 };

static struct stream *stream_of(struct shipping *self)
{
    return node_stream(&self->node, NODE_STREAM);
}

static bool is_quiet(void *ud)
{
    const struct stream *stream = ud;
    return !stream->ship.is_checking && !stream->ship.wants_head;
}

static void ship_and_check(struct shipping *self)
{
    shipper_take_request(self->node.logd->shipper, stream_of(self), true, CHECK_ALL);
    node_run_until(&self->node, is_quiet, stream_of(self));
}

/* Upload three objects. Then remove the records of the second one, and some around them. */
static void upload_and_remove(struct shipping *self)
{
    self->node.logd->options.local_bytes = 1 << 30;
    self->node.logd->options.clean_after_ms = UINT64_C(86400) * 1000;
    while (stream_of(self)->next_offset < END) {
        (void) shipping_publish(self, OBJECT);
        ship_and_check(self);
    }
    (void) node_remove(&self->node, NODE_STREAM, 2, END - 2);
    ship_and_check(self);
}

/* Returns depot.count if no object has this record. */
static size_t find_object(const struct shipping *self, uint64_t offset)
{
    struct chunk_object object;
    size_t i = 0;
    while (i < self->depot.count &&
           (chunk_object_parse(span_of(self->depot.objects[i].name), &object) != 0 ||
            offset < object.first || offset > object.last)) {
        i++;
    }
    return i;
}

static bool has_object(const struct shipping *self, uint64_t offset)
{
    return find_object(self, offset) < self->depot.count;
}

/* Store a head of long ago, in which the offsets from 2 to `last` are removed. */
static void put_head(struct shipping *self, uint64_t time_us, uint64_t last, uint64_t next_offset,
                     uint32_t repairs)
{
    const struct stream *stream = stream_of(self);
    char name[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_OFFSET_SET(set);
    LOCAL_BUF(removed);
    LOCAL_BUF(state);
    LOCAL_BUF(object);
    struct entry_config_view config = {.repairs = repairs};
    offset_set_add(&set, 2, last);
    offset_set_write(&set, 0, UINT64_MAX, SIZE_MAX, &removed);
    VIEW_WRITE(&state, state_content,
               WITH_MESSAGE(stream, stream_state, .config_view = &config,
                            .next_offset = next_offset, .removed = buf_span(&removed)));
    ck_assert_int_eq(stream_head_write(span_make(SHIPPING_KEY, CHUNK_KEY_BYTES),
                                       &stream->shipped.key_id,
                                       span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES),
                                       buf_span(&state), &object),
                     0);
    stream_head_name(&stream->id, time_us, name);
    depot_put(&self->depot, name, buf_span(&object));
}

static bool is_decoy_gone(void *ud)
{
    return ((const struct depot *) ud)->objects[0].content.size != 1;
}

/* A round deletes the oldest head first. When the second round does so, the first one is over. */
static void clean(struct shipping *self)
{
    for (unsigned i = 0; i < 2; i++) {
        char name[CHUNK_OBJECT_NAME_BYTES];
        stream_head_name(&stream_of(self)->id, 1, name);
        depot_put(&self->depot, name, span_of("x"));
        shipper_begin_round(self->node.logd->shipper);
        node_run_until(&self->node, is_decoy_gone, &self->depot);
    }
    ship_and_check(self);
}

TEST_WITH(shipping, an_object_is_deleted_only_by_an_old_set_that_counts)
{
    upload_and_remove(shipping);
    put_head(shipping, 10, 2, END, 0);
    clean(shipping);
    ck_assert_msg(has_object(shipping, OBJECT + 1), "the set is too young");
    put_head(shipping, 11, END - 2, END + 1, 0);
    size_t count = shipping->depot.count;
    clean(shipping);
    ck_assert_msg(has_object(shipping, OBJECT + 1), "the set is ahead of the uploads");
    ck_assert_uint_ge(shipping->depot.count, count); /* the head before it stays, too */
    put_head(shipping, 12, END - 2, END, 1);
    clean(shipping);
    ck_assert_msg(has_object(shipping, OBJECT + 1), "the set is of another history");

    put_head(shipping, 13, END - 1, END, 0); /* the stream itself keeps its last record */
    unsigned puts = shipping->depot.puts;
    clean(shipping);
    ck_assert(has_object(shipping, 1) && has_object(shipping, END - 1));
    ck_assert(!has_object(shipping, OBJECT + 1));
    ck_assert_uint_eq(shipping->depot.puts, puts);
    ck_assert_ptr_null(stream_of(shipping)->ship.missing);
}

TEST_WITH(shipping, only_kept_records_are_uploaded_again)
{
    upload_and_remove(shipping);
    depot_drop(&shipping->depot, find_object(shipping, OBJECT + 1));
    depot_drop(&shipping->depot, find_object(shipping, END - 1));
    ship_and_check(shipping);
    ck_assert(has_object(shipping, END - 1) && !has_object(shipping, OBJECT + 1));
    ck_assert_ptr_null(stream_of(shipping)->ship.missing);
}

TEST_WITH(shipping, a_removal_alone_makes_a_new_head)
{
    const struct depot_object *heads;
    upload_and_remove(shipping);
    heads = shipping->depot.objects;
    size_t newest = find_object(shipping, 1) - 1;
    ck_assert_uint_gt(newest, 0);
    ck_assert(stream_head_view(buf_span(&heads[newest].content)).has_state);
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return chunks_end(stream->logd->chunks, &stream->id) == stream->next_offset;
}

TEST_WITH(shipping, uploads_go_on_after_damaged_records_that_are_removed)
{
    struct stream *stream = stream_of(shipping);
    shipping->depot.is_down = true;
    uint64_t next = shipping_publish(shipping, 900);
    shipper_ship(shipping->node.logd->shipper, stream);
    node_run_until(&shipping->node, is_sealed, stream);
    node_damage_chunks(&shipping->node);
    (void) node_remove(&shipping->node, NODE_STREAM, 301, 700);
    shipping->depot.is_down = false;
    ship_and_check(shipping);
    ck_assert(has_object(shipping, 300) && has_object(shipping, 701));
    ck_assert_uint_eq(stream->shipped.end, next);
}

static bool is_scanned(void *ud)
{
    return !table_is_scanning(stream_of(ud));
}

static bool is_all_local(void *ud)
{
    bool is_local = true;
    for (uint64_t offset = 1; offset < stream_of(ud)->next_offset && is_local; offset++) {
        is_local = !shipping_is_away(ud, offset);
    }
    return is_local;
}

TEST_WITH(shipping, a_table_gets_its_evicted_records_back_and_then_needs_no_store)
{
    LOCAL_BUF(spec);
    struct node *node = &shipping->node;
    uint64_t end = shipping_fill(shipping);
    (void) node_remove(node, NODE_STREAM, 2, 2);
    node->options.local_bytes = 1 << 30;
    VIEW_WRITE(&spec, stream_spec, .table = true);
    snapshot_begin(&node->changes, ++node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 2, buf_span(&spec));
    shipping_restart(shipping);
    node_run_until(node, is_all_local, shipping);
    shipping->depot.is_down = true;
    shipping_restart(shipping);
    node_run_until(node, is_scanned, shipping);
    node_check_records(node, NODE_STREAM, 3, end, 0);
}
