/* graph: see the header. Owns ends, hubs and links. Changes arrive in any order, so a binding must
 * never need its source to exist. */
#include "frontd/amqp/routing/graph.h"

#include "common/base/name.h"
#include "common/base/str.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_hash.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/run/owner.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/observer.h"

/* --- hubs --- */

struct amqp_hub *amqp_graph_hub(struct amqp_graph *self, struct span namespace_, struct span name)
{
    buf_reset(&self->path);
    name_join(&self->path, namespace_, name);
    return hash_get(self->hubs, buf_span(&self->path));
}

static void hub_describe(struct amqp_hub *hub, const struct amqp_declared *exchange)
{
    hub->matching = amqp_exchange_matching(exchange);
    hub->is_internal = exchange->is_internal;
    hub->delays = amqp_exchange_delays(exchange);
    hub->ends_unbound = exchange->is_auto_delete && exchange->binds != 0;
    buf_set(&hub->alternate, amqp_exchange_alternate(exchange));
    buf_set(&hub->arguments, hub->matching == AMQP_BY_HASH ? exchange->arguments : span_of(""));
}

static void hub_describe_unstored(struct amqp_hub *hub)
{
    struct amqp_declared exchange = {0};
    hub->stored = NULL;
    hub->exists = amqp_exchange_implied(hub->name, &exchange);
    hub_describe(hub, &exchange);
}

static struct amqp_hub *hub_ensure(struct amqp_graph *self, struct span namespace_,
                                   struct span name)
{
    struct amqp_hub *hub = amqp_graph_hub(self, namespace_, name);
    if (hub == NULL) {
        hub = MEM_NEW(struct amqp_hub);
        name_join(&hub->path, namespace_, name);
        hub->name = span_after(buf_span(&hub->path), namespace_.size + 1);
        hub->keys = amqp_keys_new();
        list_init(&hub->links);
        list_init(&hub->end.links);
        hub_describe_unstored(hub);
        (void) hash_put(self->hubs, buf_span(&hub->path), hub); /* the key is new */
    }
    return hub;
}

/* Call it after each change. It frees a hub that nothing needs. */
static void hub_settle(struct amqp_graph *self, struct amqp_hub *hub)
{
    bool is_unused = hub->ends_unbound && list_is_empty(&hub->links);
    (void) hash_remove(self->unused, buf_span(&hub->path)); /* it may not be there */
    if (is_unused) {
        (void) hash_put(self->unused, buf_span(&hub->path), hub);
    }
    if (hub->stored != NULL) {
        hub->exists = !is_unused;
    } else if (list_is_empty(&hub->links)) {
        (void) hash_remove(self->hubs, buf_span(&hub->path)); /* returns `hub` */
        amqp_keys_destroy(&hub->keys);
        buf_release(&hub->path);
        buf_release(&hub->alternate);
        buf_release(&hub->arguments);
        mem_free(hub);
    }
}

/* --- links --- */

static struct span identity_put(struct buf *out, const struct amqp_end *destination,
                                const struct amqp_binding *binding)
{
    uintptr_t address = (uintptr_t) destination;
    buf_append(out, span_make(&address, sizeof(address)));
    amqp_binding_put(out, binding);
    return buf_span(out);
}

struct amqp_link *amqp_graph_link(const struct amqp_graph *self, const struct amqp_end *destination,
                                  const struct amqp_binding *binding)
{
    LOCAL_BUF(identity);
    return hash_get(self->links, identity_put(&identity, destination, binding));
}

/* Find the link with this line among `link` and its next equal ones. Returns NULL if there is
 * none. */
static struct amqp_link *link_with_line(struct amqp_link *link, struct span line)
{
    while (link != NULL && !span_equal(link->line, line)) {
        link = link->next_equal;
    }
    return link;
}

/* Copy the bytes to *room, and advance that pointer. */
static struct span room_take(uint8_t **room, struct span bytes)
{
    span_copy(*room, bytes);
    *room += bytes.size;
    return span_make(*room - bytes.size, bytes.size);
}

static struct amqp_link *link_new(struct span identity, struct span line,
                                  const struct amqp_binding *binding)
{
    bool is_usual = span_equal(span_after(identity, sizeof(uintptr_t)), line);
    struct amqp_link *link = mem_new(sizeof(*link) + identity.size + binding->arguments.size +
                                     (is_usual ? 0 : line.size));
    uint8_t *room = (uint8_t *) (link + 1);
    link->identity = room_take(&room, identity);
    link->line = is_usual ? span_after(link->identity, sizeof(uintptr_t)) : room_take(&room, line);
    link->arguments = room_take(&room, binding->arguments);
    link->weight = amqp_hash_weight(binding->key);
    return link;
}

static void links_add(struct amqp_graph *self, struct amqp_end *destination, struct span namespace_,
                      struct span lines)
{
    LOCAL_BUF(room);
    LOCAL_BUF(identity);
    for (struct amqp_binding binding; lines.size != 0; buf_reset(&identity)) {
        struct span line = str_take(&lines, '\n');
        if (!amqp_binding_read(line, &room, &binding)) {
            continue;
        }
        struct amqp_link *equal =
            hash_get(self->links, identity_put(&identity, destination, &binding));
        if (link_with_line(equal, line) != NULL) {
            continue;
        }
        struct amqp_link *link = link_new(buf_span(&identity), line, &binding);
        link->next_equal = equal != NULL ? hash_remove(self->links, link->identity) : NULL;
        (void) hash_put(self->links, link->identity, link); /* the key was just removed */
        link->source = hub_ensure(self, namespace_, binding.source);
        link->destination = destination;
        list_push_back(&link->source->links, &link->of_source);
        list_push_back(&destination->links, &link->of_destination);
        amqp_keys_add(link->source->keys, &link->key, binding.key);
        hub_settle(self, link->source);
    }
}

static void link_remove(struct amqp_graph *self, struct amqp_link *link)
{
    struct amqp_link *first = hash_remove(self->links, link->identity);
    struct amqp_link **place = &first;
    while (*place != link) {
        place = &(*place)->next_equal;
    }
    *place = link->next_equal;
    if (first != NULL) {
        (void) hash_put(self->links, first->identity, first); /* the key was just removed */
    }
    list_remove(&link->of_source);
    list_remove(&link->of_destination);
    amqp_keys_remove(link->source->keys, &link->key);
    hub_settle(self, link->source);
    mem_free(link);
}

static void links_remove(struct amqp_graph *self, struct amqp_end *destination)
{
    LIST_EACH (struct amqp_link, link, &destination->links, of_destination) {
        link_remove(self, link);
    }
}

static void links_remove_lines(struct amqp_graph *self, const struct amqp_end *destination,
                               struct span lines)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; lines.size != 0;) {
        struct span line = str_take(&lines, '\n');
        struct amqp_link *link =
            amqp_binding_read(line, &room, &binding)
                ? link_with_line(amqp_graph_link(self, destination, &binding), line)
                : NULL;
        if (link != NULL) {
            link_remove(self, link);
        }
    }
}

/* --- following the catalogue --- */

static struct amqp_target target_of(const struct catalog_stream *stream)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    bool is_queue = stream_spec_view(stream->spec).queue &&
                    amqp_queue_read(stream->name, stream->spec, &room, &queue);
    return (struct amqp_target){
        .stream = stream,
        .priority_max = is_queue ? amqp_queue_priority_max(&queue) : UINT8_MAX,
        .is_queue = is_queue,
    };
}

/* Note whether a stream or an exchange has bindings that the graph leaves out. */
static void note_stray(struct amqp_graph *self, const void *object, bool is_stray)
{
    (void) hash64_remove(self->strays, (uintptr_t) object); /* it may not be there */
    if (is_stray) {
        (void) hash64_put(self->strays, (uintptr_t) object, self); /* the key is new */
    }
}

static void on_settings(void *ud, const struct catalog_stream *stream)
{
    const struct amqp_graph *self = ud;
    struct amqp_end *end = hash64_get(self->streams, stream->log_group);
    if (end != NULL) {
        end->target = target_of(stream);
    }
}

static void on_stream(void *ud, const struct catalog_stream *stream, bool has_come)
{
    struct amqp_graph *self = ud;
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    bool is_relay = amqp_is_relay(stream->name, spec.gateway);
    struct hash64 *table = is_relay ? self->relays : self->streams;
    struct amqp_end *end = hash64_remove(table, stream->log_group);
    if (end != NULL) {
        links_remove(self, end);
        mem_free(end);
    }
    bool is_servers = amqp_name_is_servers(stream->name) || spec.timers_of.size != 0;
    note_stray(self, stream,
               has_come && (is_relay || is_servers) && line_set_size(stream->bindings) != 0);
    if (has_come && (is_relay || !is_servers)) {
        end = MEM_NEW(struct amqp_end);
        end->target = target_of(stream);
        list_init(&end->links);
        (void) hash64_put(table, stream->log_group, end); /* the key is new */
        links_add(self, end, stream->namespace_, line_set_text(is_relay ? NULL : stream->bindings));
    }
}

static void on_exchange(void *ud, const struct catalog_exchange *stored, bool has_come)
{
    LOCAL_BUF(room);
    LOCAL_BUF(native);
    struct amqp_graph *self = ud;
    struct amqp_declared exchange;
    if (amqp_exchange_read(stored->name, stored->spec, &room, &exchange)) {
        amqp_name_encode(&native, exchange.name);
    }
    /* It is a native exchange, or for clients its name means another exchange. */
    if (native.size == 0 || !span_equal(buf_span(&native), stored->name)) {
        note_stray(self, stored, has_come && line_set_size(stored->bindings) != 0);
        return;
    }
    struct amqp_hub *hub = hub_ensure(self, stored->namespace_, exchange.name);
    if (has_come) {
        hub->stored = stored;
        hub_describe(hub, &exchange);
        links_add(self, &hub->end, stored->namespace_, line_set_text(stored->bindings));
    } else {
        links_remove(self, &hub->end); /* first, because it may be bound to itself */
        hub_describe_unstored(hub);
    }
    hub_settle(self, hub);
}

struct amqp_end *amqp_graph_end(struct amqp_graph *self, struct amqp_bound bound)
{
    LOCAL_BUF(room);
    struct amqp_declared exchange;
    if (bound.stream != NULL) {
        return hash64_get(self->streams, bound.stream->log_group);
    }
    if (bound.exchange == NULL ||
        !amqp_exchange_read(bound.exchange->name, bound.exchange->spec, &room, &exchange)) {
        return NULL;
    }
    struct amqp_hub *hub = amqp_graph_hub(self, bound.exchange->namespace_, exchange.name);
    return hub != NULL && hub->stored == bound.exchange ? &hub->end : NULL;
}

static void on_bindings(void *ud, const struct catalog_stream *stream,
                        const struct catalog_exchange *exchange,
                        const struct binding_change_view *change)
{
    struct amqp_graph *self = ud;
    struct amqp_end *end = amqp_graph_end(self, (struct amqp_bound){stream, exchange});
    if (end == NULL) {
        note_stray(self, stream != NULL ? (const void *) stream : exchange,
                   line_set_size(stream != NULL ? stream->bindings : exchange->bindings) != 0);
        return;
    }
    links_remove_lines(self, end, change->removed);
    links_add(self, end, stream != NULL ? stream->namespace_ : exchange->namespace_, change->added);
}

static void take_all(struct amqp_graph *self, bool have_come)
{
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, self->catalog) {
        on_stream(self, stream, have_come);
    }
    WALK_EACH (const struct catalog_exchange, exchange, catalog_walk_exchanges, self->catalog) {
        on_exchange(self, exchange, have_come);
    }
}

static void graph_end(void *object)
{
    struct amqp_graph *self = object;
    catalog_observe(self->catalog, (struct catalog_observer){0});
    take_all(self, false);
}

struct amqp_graph *amqp_graph_new(struct catalog *catalog, struct owner *owner)
{
    struct amqp_graph *self = OWNER_NEW(owner, struct amqp_graph);
    self->catalog = catalog;
    self->streams = owner_hash64(owner, NULL);
    self->relays = owner_hash64(owner, NULL);
    self->hubs = owner_hash(owner, NULL);
    self->unused = owner_hash(owner, NULL);
    self->links = owner_hash(owner, NULL);
    self->strays = owner_hash64(owner, NULL);
    owner_buf(owner, &self->path);
    owner_on_end(owner, graph_end, self);
    take_all(self, true);
    catalog_observe(
        catalog, (struct catalog_observer){on_stream, on_exchange, on_settings, on_bindings, self});
    return self;
}
