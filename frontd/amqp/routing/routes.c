/* routes: see the header. Owns the last result. Bindings may form cycles, so a search must never
 * pass an exchange twice. */
#include "frontd/amqp/routing/routes.h"

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_hash.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_text.h"
#include "common/run/owner.h"

#include "frontd/amqp/routing/graph.h"

#define DELAY_MS_MAX UINT64_C(315360000000) /* ten years */

struct amqp_routes {
    struct amqp_graph *graph;
    uint64_t search_count;
    uint64_t weighing_count;
    uint64_t lot;        /* of the message */
    struct buf targets;  /* struct amqp_target */
    struct buf delayers; /* struct span */
    struct buf keys;     /* struct span: the message's key, CC and BCC */
    struct buf fields;   /* its headers for amqp_binding_matches, once they are needed */
    struct buf native;
    struct amqp_hub *due; /* the exchanges that the message has reached, but not passed */
    bool has_match;       /* at the exchange that it is passing */
};

struct amqp_routes *amqp_routes_new(struct frontd *frontd, struct owner *owner)
{
    struct amqp_routes *self = OWNER_NEW(owner, struct amqp_routes);
    self->graph = amqp_graph_new(frontd->catalog, owner);
    owner_buf(owner, &self->targets);
    owner_buf(owner, &self->delayers);
    owner_buf(owner, &self->keys);
    owner_buf(owner, &self->fields);
    owner_buf(owner, &self->native);
    return self;
}

/* --- looking up --- */

static struct amqp_end *end_named(struct amqp_routes *self, struct span namespace_,
                                  struct span name)
{
    const struct catalog *catalog = self->graph->catalog;
    if (name.size == 0 || name.size > AMQP_SHORT_MAX) {
        return NULL;
    }
    buf_reset(&self->native);
    amqp_name_encode(&self->native, name);
    const struct catalog_stream *stream =
        catalog_find_stream(catalog, namespace_, buf_span(&self->native));
    if (stream == NULL && amqp_name_is_derived(name)) {
        stream = catalog_find_stream(catalog, namespace_, name); /* such as a partition */
    }
    return stream != NULL ? hash64_get(self->graph->streams, stream->log_group) : NULL;
}

const struct catalog_stream *amqp_routes_stream(struct amqp_routes *self, struct span namespace_,
                                                struct span name)
{
    const struct amqp_end *end = end_named(self, namespace_, name);
    return end != NULL ? end->target.stream : NULL;
}

static struct amqp_hub *hub_of(struct amqp_end *end)
{
    return end->target.stream == NULL ? (struct amqp_hub *) end : NULL;
}

bool amqp_routes_know_all(const struct amqp_routes *self)
{
    return hash64_count(self->graph->strays) == 0;
}

size_t amqp_routes_bound(struct amqp_routes *self, struct span namespace_, struct span exchange,
                         struct amqp_bound *ret_bound, size_t max)
{
    const struct amqp_hub *source = amqp_graph_hub(self->graph, namespace_, exchange);
    uint64_t search = ++self->search_count;
    size_t count = 0;
    if (source == NULL) {
        return 0;
    }
    LIST_EACH (const struct amqp_link, link, &source->links, of_source) {
        struct amqp_end *end = link->destination;
        if (count == max) {
            break;
        }
        if (end->search != search) {
            const struct amqp_hub *hub = hub_of(end);
            end->search = search;
            ret_bound[count++] =
                (struct amqp_bound){end->target.stream, hub != NULL ? hub->stored : NULL};
        }
    }
    return count;
}

static void put_line(struct buf *out, const struct amqp_link *link)
{
    buf_append(out, link->line);
    buf_append_byte(out, '\n');
}

void amqp_routes_put_lines(struct amqp_routes *self, struct amqp_bound bound,
                           const struct amqp_binding *binding, struct buf *out)
{
    for (const struct amqp_link *link =
             amqp_graph_link(self->graph, amqp_graph_end(self->graph, bound), binding);
         link != NULL; link = link->next_equal) {
        put_line(out, link);
    }
}

void amqp_routes_put_lines_from(struct amqp_routes *self, struct amqp_bound bound,
                                struct span exchange, size_t bytes_max, struct buf *out)
{
    const struct amqp_end *end = amqp_graph_end(self->graph, bound);
    if (end == NULL) {
        return;
    }
    LIST_EACH (const struct amqp_link, link, &end->links, of_destination) {
        if (out->size >= bytes_max) {
            break;
        }
        if (span_equal(link->source->name, exchange)) {
            put_line(out, link);
        }
    }
}

const struct catalog_exchange *amqp_routes_walk_unused(struct amqp_routes *self, size_t *cursor)
{
    const struct hash *unused = self->graph->unused;
    const struct amqp_hub *hub = hash_count(unused) != 0 ? hash_next(unused, cursor) : NULL;
    return hub != NULL ? hub->stored : NULL;
}

const struct catalog_stream *amqp_routes_walk_relays(struct amqp_routes *self, size_t *cursor)
{
    const struct amqp_end *end = hash64_next(self->graph->relays, cursor);
    return end != NULL ? end->target.stream : NULL;
}

/* --- what a message is routed by --- */

static void spans_add(struct buf *spans, struct span one)
{
    buf_append(spans, span_make(&one, sizeof(one)));
}

static void keys_collect(struct amqp_routes *self, const struct amqp_message *message)
{
    struct span rest = message->properties[AMQP_HEADERS];
    struct amqp_value value;
    struct amqp_value item;
    buf_reset(&self->keys);
    spans_add(&self->keys, message->key);
    for (struct span name; amqp_table_next(&rest, &name, &value);) {
        bool has_keys = value.type == 'A' &&
                        (span_is(name, "BCC") || (span_is(name, "CC") && !message->ignores_cc));
        while (has_keys && amqp_array_next(&value.bytes, &item)) {
            if (item.type == 'S') {
                spans_add(&self->keys, item.bytes);
            }
        }
    }
}

/* Clients send it as a number of any type, or as a text. 0: the message does not wait. */
static uint64_t delay_ms_of(struct span headers)
{
    LOCAL_BUF(shown);
    uint64_t ms = 0;
    amqp_value_show(&shown, amqp_table_find(headers, span_of("x-delay")));
    struct span text = buf_span(&shown);
    return str_to_u64(str_take(&text, '.'), &ms) == 0 && span_find(text, 'e') == text.size
               ? min_u64(ms, DELAY_MS_MAX)
               : 0;
}

/* --- the search --- */

static void arrive(struct amqp_routes *self, struct amqp_end *end)
{
    struct amqp_hub *hub = hub_of(end);
    if (hub != NULL && !hub->exists) {
        return;
    }
    self->has_match = true;
    if (end->search == self->search_count) {
        return;
    }
    end->search = self->search_count;
    if (hub != NULL) {
        hub->next_due = self->due;
        self->due = hub;
    } else {
        buf_append(&self->targets, span_make(&end->target, sizeof(end->target)));
    }
}

static void on_key(void *ud, struct amqp_key *key)
{
    arrive(ud, ((struct amqp_link *) key)->destination);
}

/* As on RabbitMQ, only the first binding to a destination gives it a weight. */
static void follow_one(struct amqp_routes *self, const struct amqp_hub *hub,
                       const struct amqp_message *message)
{
    uint64_t hash = hub->matching == AMQP_BY_CHANCE
                        ? hash_bytes(hub->name, self->lot)
                        : amqp_hash_message(buf_span(&hub->arguments), message);
    uint64_t weighing = ++self->weighing_count;
    struct amqp_end *best = NULL;
    double best_score = 0;
    LIST_EACH (const struct amqp_link, link, &hub->links, of_source) {
        struct amqp_end *end = link->destination;
        const struct amqp_hub *next = hub_of(end);
        double weight = hub->matching == AMQP_BY_HASH ? link->weight : 1;
        if (end->weighing == weighing || weight <= 0 || (next != NULL && !next->exists)) {
            continue;
        }
        struct span name = next != NULL ? next->stored->name : end->target.stream->name;
        double score = amqp_hash_score(hash, name, next != NULL, weight, best_score);
        if (score > best_score) {
            best = end;
            best_score = score;
        }
        end->weighing = weighing;
    }
    if (best != NULL) {
        arrive(self, best);
    }
}

static void follow_links(struct amqp_routes *self, struct amqp_hub *hub,
                         const struct amqp_message *message)
{
    const struct amqp_search search = {self->search_count, on_key, self};
    const struct span *keys = (const void *) self->keys.data;
    if (amqp_matching_chooses_one(hub->matching)) {
        follow_one(self, hub, message);
        return;
    }
    if (hub->matching == AMQP_BY_KEY || hub->matching == AMQP_BY_TOPIC) {
        for (size_t i = 0; i < self->keys.size / sizeof(*keys); i++) {
            if (hub->matching == AMQP_BY_KEY) {
                amqp_keys_find_equal(hub->keys, keys[i], &search);
            } else {
                amqp_keys_find_topic(hub->keys, keys[i], &search);
            }
        }
        return;
    }
    if (hub->matching == AMQP_BY_HEADERS && self->fields.size == 0) {
        amqp_binding_sort_fields(&self->fields, message->properties[AMQP_HEADERS]);
    }
    LIST_EACH (const struct amqp_link, link, &hub->links, of_source) {
        if (hub->matching == AMQP_BY_FANOUT ||
            (hub->matching == AMQP_BY_HEADERS &&
             amqp_binding_matches(link->arguments, &self->fields))) {
            arrive(self, link->destination);
        }
    }
}

static struct amqp_route route_by_exchanges(struct amqp_routes *self, struct span namespace_,
                                            struct span exchange,
                                            const struct amqp_message *message)
{
    struct amqp_hub *hub = amqp_graph_hub(self->graph, namespace_, exchange);
    if (hub == NULL) {
        struct amqp_declared implied = {0};
        bool exists = amqp_exchange_implied(exchange, &implied);
        return (struct amqp_route){.has_exchange = exists, .is_internal = implied.is_internal};
    }
    struct amqp_route route = {.has_exchange = hub->exists, .is_internal = hub->is_internal};
    for (arrive(self, &hub->end); self->due != NULL;) {
        hub = self->due;
        self->due = hub->next_due;
        if (hub->delays && (route.delay_ms = delay_ms_of(message->properties[AMQP_HEADERS])) != 0) {
            spans_add(&self->delayers, hub->name);
            continue;
        }
        self->has_match = false;
        follow_links(self, hub, message);
        hub = self->has_match ? NULL
                              : amqp_graph_hub(self->graph, namespace_, buf_span(&hub->alternate));
        if (hub != NULL) {
            arrive(self, &hub->end);
        }
    }
    return route;
}

static struct amqp_route route_by_names(struct amqp_routes *self, struct span namespace_)
{
    struct amqp_route route = {.has_exchange = true, .is_complete = true};
    const struct span *keys = (const void *) self->keys.data;
    for (size_t i = 0; i < self->keys.size / sizeof(*keys); i++) {
        struct amqp_end *end = end_named(self, namespace_, keys[i]);
        if (end != NULL) {
            arrive(self, end);
        } else {
            route.is_complete = false;
        }
    }
    return route;
}

struct amqp_route amqp_routes_find(struct amqp_routes *self, struct span namespace_,
                                   struct span exchange, const struct amqp_message *message,
                                   uint64_t lot)
{
    self->search_count++;
    self->lot = lot;
    buf_reset(&self->targets);
    buf_reset(&self->delayers);
    buf_reset(&self->fields);
    keys_collect(self, message);
    struct amqp_route route = exchange.size == 0
                                  ? route_by_names(self, namespace_)
                                  : route_by_exchanges(self, namespace_, exchange, message);
    route.targets = (const void *) self->targets.data;
    route.target_count = self->targets.size / sizeof(*route.targets);
    route.delayers = (const void *) self->delayers.data;
    route.delayer_count = self->delayers.size / sizeof(*route.delayers);
    return route;
}
