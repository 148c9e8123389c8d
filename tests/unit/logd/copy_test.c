/* A mirror's copy on a real disk: it is sealed and uploaded, and survives the loss of its
 * database. */
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"

#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { COPY = NODE_STREAM + 1, OLD_US = 5000000, LATER = 900000, COUNT = 2500 };

static void configure(struct shipping *self, const char *mirror)
{
    struct node *node = &self->node;
    LOCAL_BUF(spec);
    VIEW_WRITE(&spec, stream_spec, .copy_of = span_of(mirror),
               WITH_MESSAGE(dedup, dedup_spec, .mode = 1));
    buf_reset(&node->changes);
    snapshot_begin(&node->changes, ++node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, span_of(""));
    catalog_stream_append(&node->changes, COPY, 1, buf_span(&spec));
    shipping_restart(self);
    while (node_stream(node, COPY)->wanted.size != 0) {
        loop_turn(node->loop);
    }
}

static void send_copy(struct node *node, struct copy_view copy)
{
    LOCAL_BUF(meta);
    copy.epoch = 1;
    copy_view_write(&meta, &copy);
    for (int status = ERR_OVERLOADED; status != 0;) {
        struct answer answer CLOSED_BY(answer_clear);
        ck_assert_int_eq(status, ERR_OVERLOADED);
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_COPY, COPY, buf_span(&meta), NULL, &answer);
        status = answer.status;
    }
}

/* Copy records up to `end`, and wait until some of them are uploaded. */
static void fill(struct node *node, uint64_t end)
{
    const struct stream *stream = node_stream(node, COPY);
    while (stream->next_offset < end) {
        struct slice batch CLOSED_BY(slice_release) =
            batch_make("r", stream->next_offset, 100, 1000);
        struct restore_view page = {
            .base_offset = stream->next_offset,
            .batch = batch.bytes,
            WITH_MESSAGE(times, time_mark, .ts_us = OLD_US + stream->next_offset)};
        send_copy(node, (struct copy_view){.page_view = &page});
        ck_assert_uint_eq(stream->last_ts_us, OLD_US + page.base_offset);
    }
    while (stream->shipped.end <= end - COUNT) {
        loop_turn(node->loop);
    }
}

static void lose_database(struct shipping *self)
{
    depot_close(&self->depot);
    node_close(&self->node);
    node_remove_db(&self->node);
    node_start(&self->node);
    depot_open(&self->depot, &self->node);
}

TEST_WITH(shipping, a_mirrored_stream_is_uploaded_with_its_times_and_keeps_its_fork)
{
    struct node *node = &shipping->node;
    configure(shipping, "east");
    send_copy(node, (struct copy_view){.begins = true, .source_id = span_of("one")});
    fill(node, 1 + COUNT);
    send_copy(node, (struct copy_view){WITH_MESSAGE(state, source_state, .first_offset = LATER)});
    fill(node, LATER + COUNT);
    lose_database(shipping);
    fill(node, LATER + 2 * COUNT);
    configure(shipping, "");
    ck_assert_uint_eq(node_publish(node, COPY, LATER + 2 * COUNT, 5, 0), LATER + 2 * COUNT);
    lose_database(shipping);
    struct copy_info_view info = copy_info(node_stream(node, COPY));
    ck_assert(info.fork == LATER + 2 * COUNT && span_is(info.source_id, "one"));
    ck_assert_ptr_null(node_stream(node, COPY)->corrupt);
    node_check_records(node, COPY, LATER, LATER + 2 * COUNT + 5, 0);
}
