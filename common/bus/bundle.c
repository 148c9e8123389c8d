/* bundle: collects the small messages that a turn has for one link, and sends them as one. ZeroMQ
 * wakes a thread in both processes for each message that it gets alone, which costs more than all
 * other work for a small one. Owns the links' unsent messages. Must never change their order. */
#include "common/bus/private.h"

static size_t bundle_bytes(const struct bus_link *link)
{
    return link->path.is_tcp ? BUS_BUNDLE_BYTES : BUS_LOCAL_BUNDLE_BYTES;
}

bool bus_bundle_takes(const struct bus_link *link, const struct bus_head *head)
{
    size_t size_max = link->path.is_tcp ? BUS_INLINE_MAX : BUS_LOCAL_BUNDLED_MAX;
    return !link->path.is_relayed && bus_kind_is_bundled(head->kind) &&
           head->meta_size + head->body_size <= size_max &&
           link->message_bytes_max / 2 >= bundle_bytes(link);
}

int bus_bundle_add(struct bus_link *link, const struct bus_head *head, struct span meta,
                   struct span body)
{
    struct buf *bundle = &link->bundle;
    if (bundle->size == 0) {
        list_push_back(&link->bus->bundling, &link->bundling);
        bus_sweep_later(link->bus);
    }
    bus_head_write(head, buf_reserve(bundle, BUS_HEAD_SIZE));
    buf_advance(bundle, BUS_HEAD_SIZE);
    buf_append(bundle, meta);
    buf_append(bundle, body);
    link->bus->stats.sent++;
    link->bus->stats.sent_bytes += BUS_HEAD_SIZE + meta.size + body.size;
    return bundle->size >= bundle_bytes(link) ? bus_bundle_send(link) : 0;
}

int bus_bundle_send(struct bus_link *link)
{
    if (link->bundle.size == 0) {
        return 0;
    }
    struct bus_head head = {
        .kind = BUS_KIND_BUNDLE, .session = link->session, .body_size = link->bundle.size};
    int rc = bus_send_inline(&link->path, &head, buf_span(&link->bundle));
    buf_reset(&link->bundle);
    list_remove(&link->bundling);
    return rc;
}

void bus_flush(struct bus *self)
{
    if (self->mesh != NULL) {
        bus_mesh_flush(self->mesh);
    }
    while (!list_is_empty(&self->bundling)) {
        struct bus_link *link = LIST_ENTRY(self->bundling.next, struct bus_link, bundling);
        if (bus_bundle_send(link) < 0) {
            bus_link_close(link);
        }
    }
}
