/* Cleaning: a stream's relatives lose their objects with it, unless a live stream uses them. */
#include "logd/ship/clean.h"

#include <string.h>

#include "common/chunk/relatives.h"
#include "common/chunk/stream_head.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { OTHERS = 2, RELATED = 3 }; /* objects */

/* One relative has a head and records, one only records. Two streams that are no relatives come
 * right before and after them. */
static void put_relatives(struct shipping *self, const struct uuid *id)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    for (unsigned i = 0; i < 2; i++) {
        struct chunk_object object = {
            .stream = relatives_new(id), .first = 1, .last = 1, .mark = 1};
        chunk_object_name(&object, name);
        depot_put(&self->depot, name, span_of("record"));
        if (i == 0) {
            stream_head_name(&object.stream, 1, name);
            depot_put(&self->depot, name, span_of("head"));
        }
        uint8_t *last = &object.stream.bytes[RELATIVES_BYTES - 1];
        *last = (uint8_t) (i == 0 ? *last + 1 : *last - 1);
        stream_head_name(&object.stream, 1, name);
        depot_put(&self->depot, name, span_of("head"));
    }
}

/* Delete the stream for good, and wait until the cleaner has finished. */
static void delete_stream(struct shipping *self, bool is_restoring)
{
    static const uint8_t erased[CHUNK_WRAPPED_BYTES];
    struct node *node = &self->node;
    struct buf changes CLOSED_BY(buf_release) = {0};
    struct buf spec CLOSED_BY(buf_release) = {0};
    (void) shipping_fill(self);
    const struct stream *stream = node_stream(node, NODE_STREAM);
    put_relatives(self, &stream->id);
    pb_append_varint(&spec, STREAM_SPEC__RESTORING, is_restoring);
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 2, buf_span(&spec));
    node_send_changes(node, &changes);
    while (stream->version != 2) {
        loop_turn(node->loop);
    }
    buf_reset(&changes);
    snapshot_begin(&changes, ++node->revision, false); /* without the stream */
    node_send_changes(node, &changes);
    while (memcmp(stream->shipped.key, erased, sizeof(erased)) != 0) {
        loop_turn(node->loop);
    }
}

TEST_WITH(shipping, objects_of_relatives_are_deleted_with_a_stream)
{
    delete_stream(shipping, false);
    ck_assert_uint_eq(shipping->depot.count, OTHERS);
}

TEST_WITH(shipping, a_restore_that_is_given_up_leaves_the_objects_of_the_lost_stream)
{
    delete_stream(shipping, true);
    ck_assert_uint_eq(shipping->depot.count, OTHERS + RELATED);
}
