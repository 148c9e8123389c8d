/* list_bound: see the header. Owns nothing. It passes over all streams of the namespace, so it must
 * decode only those lines that may name the exchange. */
#include "frontd/rgp/list_bound.h"

#include "common/gateways/amqp_binding.h"

#include "frontd/catalog/sorted.h"

/* People write lines, too: a name may follow spaces, or be in quotes with any escapes. */
static bool may_begin_with(struct span line, struct span source)
{
    return line.size != 0 && (line.data[0] <= ' ' || line.data[0] == '"' ||
                              (line.data[0] == source.data[0] && span_begins_with(line, source)));
}

static void put_lines(struct buf *out, struct span rest, struct span source, struct buf *room)
{
    while (rest.size != 0) {
        const uint8_t *end = memchr(rest.data, '\n', rest.size);
        struct span line =
            span_make(rest.data, end != NULL ? (size_t) (end - rest.data) : rest.size);
        struct amqp_binding binding;
        rest = span_after(rest, line.size + (end != NULL));
        if (may_begin_with(line, source) && amqp_binding_read(line, room, &binding) &&
            span_equal(binding.source, source)) {
            buf_append_text(out, out->size != 0 ? "\n" : "");
            buf_append(out, line);
        }
    }
}

const struct catalog_stream *list_bound_next(const struct list_items *items, struct span after,
                                             struct buf *lines)
{
    LOCAL_BUF(room);
    struct span source = span_of(items->list->bound_to);
    struct span prefix = span_or_empty(items->list->prefix);
    struct catalog_places places =
        catalog_places(items->topics.catalog, items->topics.namespace_, after);
    buf_reset(lines);
    for (size_t at = places.first; source.size != 0 && at < places.end; at++) {
        const struct catalog_stream *stream = catalog_stream_at(items->topics.catalog, at);
        if (stream->bindings != NULL && span_begins_with(stream->name, prefix)) {
            put_lines(lines, line_set_text(stream->bindings), source, &room);
        }
        if (lines->size != 0) {
            return stream;
        }
    }
    return NULL;
}
