/* graph: see the header. Owns ends, hubs and links. Changes arrive in any order, so a binding must
 * never need its source to exist. */
#include "frontd/amqp/routing/graph.h"

#include "common/base/name.h"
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
    buf_set(&hub->arguments, exchange->arguments);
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

static void links_add(struct amqp_graph *self, struct amqp_end *destination, struct span namespace_,
                      struct span lines)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; amqp_binding_next(&lines, &room, &binding);) {
        struct amqp_link *link = mem_new(sizeof(*link) + binding.arguments.size);
        span_copy(link + 1, binding.arguments);
        link->arguments = span_make(link + 1, binding.arguments.size);
        link->weight = amqp_hash_weight(binding.key);
        link->source = hub_ensure(self, namespace_, binding.source);
        link->destination = destination;
        list_push_back(&link->source->links, &link->of_source);
        list_push_back(&destination->links, &link->of_destination);
        amqp_keys_add(link->source->keys, &link->key, binding.key);
        hub_settle(self, link->source);
    }
}

static void links_remove(struct amqp_graph *self, struct amqp_end *destination)
{
    LIST_EACH (struct amqp_link, link, &destination->links, of_destination) {
        list_remove(&link->of_source);
        amqp_keys_remove(link->source->keys, &link->key);
        hub_settle(self, link->source);
        mem_free(link);
    }
    list_init(&destination->links);
}

/* --- following the catalogue --- */

static struct amqp_end *end_new(const struct catalog_stream *stream,
                                const struct stream_spec_view *spec)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    struct amqp_end *end = MEM_NEW(struct amqp_end);
    bool is_queue = spec->queue && amqp_queue_read(stream->name, stream->spec, &room, &queue);
    end->target = (struct amqp_target){
        .stream = stream,
        .priority_max = is_queue ? amqp_queue_priority_max(&queue) : UINT8_MAX,
        .is_queue = is_queue,
    };
    list_init(&end->links);
    return end;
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
    if (has_come && (is_relay || !is_servers)) {
        end = end_new(stream, &spec);
        (void) hash64_put(table, stream->log_group, end); /* the key is new */
        links_add(self, end, stream->namespace_, is_relay ? span_of("") : spec.bindings);
    }
}

static void on_exchange(void *ud, const struct catalog_exchange *stored, bool has_come)
{
    LOCAL_BUF(room);
    LOCAL_BUF(native);
    struct amqp_graph *self = ud;
    struct amqp_declared exchange;
    if (!amqp_exchange_read(stored->name, stored->spec, &room, &exchange)) {
        return;
    }
    amqp_name_encode(&native, exchange.name);
    if (!span_equal(buf_span(&native), stored->name)) {
        return; /* for clients, its name means another exchange */
    }
    struct amqp_hub *hub = hub_ensure(self, stored->namespace_, exchange.name);
    if (has_come) {
        hub->stored = stored;
        hub_describe(hub, &exchange);
        links_add(self, &hub->end, stored->namespace_, exchange_spec_view(stored->spec).bindings);
    } else {
        links_remove(self, &hub->end); /* first, because it may be bound to itself */
        hub_describe_unstored(hub);
    }
    hub_settle(self, hub);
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
    owner_buf(owner, &self->path);
    owner_on_end(owner, graph_end, self);
    take_all(self, true);
    catalog_observe(catalog, (struct catalog_observer){on_stream, on_exchange, self});
    return self;
}
