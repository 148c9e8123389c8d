/* A replica stores the long bindings of its queue, so that a repair can bring them back. */
#include "common/wire/bindings.h"
#include "common/wire/catalog.view.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

struct expected {
    struct node *node;
    struct span lines;
};

static bool is_stored(void *ud)
{
    const struct expected *self = ud;
    const struct stream *stream = streams_find(self->node->logd, NODE_STREAM);
    struct entry_config_view config = entry_config_view(buf_span(&stream->config));
    return config.version == 2 && span_equal(stream_spec_view(config.spec).bindings, self->lines);
}

static void await_stored(struct node *node, struct span lines)
{
    node_run_until(node, is_stored, &(struct expected){node, lines});
}

/* Append a line of this size. */
static struct span put_line(struct buf *out, int size)
{
    buf_printf(out, "%0*d", size, size);
    return buf_span(out);
}

static void send_whole(struct node *node, struct span lines)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(changes);
    VIEW_WRITE(&changes, catalog_changes, .revision = ++node->revision);
    catalog_stream_append(&changes, NODE_STREAM, 2,
                          VIEW_WRITE(&spec, stream_spec, .bindings = lines));
    node_send_changes(node, &changes);
}

static void send_change(struct node *node, struct span removed, struct span added)
{
    LOCAL_BUF(changes);
    struct binding_change_view change = {.removed = removed, .added = added};
    struct catalog_bindings_view item = {.log_group = NODE_STREAM, .change_view = &change};
    VIEW_WRITE(&changes, catalog_changes, .revision = ++node->revision, .bindings_view = &item);
    node_send_changes(node, &changes);
}

TEST_WITH(node, changes_of_long_bindings_reach_the_log)
{
    LOCAL_BUF(lines);
    send_whole(node, put_line(&lines, BINDINGS_SHORT_MAX + 1));
    await_stored(node, buf_span(&lines));
    send_change(node, span_of(""), span_of("a\nb"));
    send_change(node, span_of("a"), span_of("c"));
    buf_append_text(&lines, "\nb\nc");
    await_stored(node, buf_span(&lines));
}

TEST_WITH(node, a_replica_stores_all_bindings_or_none)
{
    LOCAL_BUF(lines);
    LOCAL_BUF(large);
    send_whole(node, put_line(&lines, BINDINGS_SHORT_MAX + 1));
    await_stored(node, buf_span(&lines));
    send_change(node, span_of(""), put_line(&large, BINDINGS_REQUEST_MAX - BINDINGS_SHORT_MAX));
    await_stored(node, span_of(""));
    send_change(node, buf_span(&large), span_of(""));
    await_stored(node, buf_span(&lines));
    buf_append_byte(&large, '\n');
    buf_append(&large, buf_span(&lines));
    send_whole(node, buf_span(&large));
    await_stored(node, span_of(""));
}
