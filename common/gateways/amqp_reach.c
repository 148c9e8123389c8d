/* amqp_reach: see the header. Owns a node for each exchange. Must visit each only once. */
#include "common/gateways/amqp_reach.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"

struct node {
    struct span bindings;
    struct node *first_feeder; /* of the exchanges whose alternate this one is */
    struct node *next_feeder;
    struct node *next_open;
    bool is_reached;
    uint8_t name[];
};

struct amqp_reach {
    struct hash *nodes; /* by native name; amq.direct and its like need not be in the list */
    struct node *open;  /* reached, but not followed yet */
};

static struct node *node_of(struct amqp_reach *self, struct span native)
{
    struct node *node = hash_get(self->nodes, native);
    if (node == NULL) {
        node = mem_new_array(1, sizeof(*node) + native.size);
        memcpy(node->name, native.data, native.size);
        (void) hash_put(self->nodes, span_make(node->name, native.size), node); /* it is new */
    }
    return node;
}

static struct node *node_named(struct amqp_reach *self, struct span exchange)
{
    LOCAL_BUF(native);
    amqp_name_encode(&native, exchange);
    return node_of(self, buf_span(&native));
}

struct amqp_reach *amqp_reach_new(struct span exchanges)
{
    struct amqp_reach *self = MEM_NEW(struct amqp_reach);
    LOCAL_BUF(room);
    self->nodes = hash_new();
    VIEW_EACH (list_item, item, list_ok_view(exchanges).items) {
        struct stream_spec_view spec = stream_spec_view(item.spec);
        struct amqp_declared declared = amqp_declared_read(item.name, spec.gateway, &room);
        struct node *node = node_of(self, item.name);
        node->bindings = spec.bindings;
        if (amqp_exchange_alternate(&declared).size != 0) {
            struct node *alternate = node_named(self, amqp_exchange_alternate(&declared));
            node->next_feeder = alternate->first_feeder;
            alternate->first_feeder = node;
        }
    }
    return self;
}

void amqp_reach_destroy(struct amqp_reach **self)
{
    if (*self != NULL) {
        hash_destroy_all(&(*self)->nodes);
        MEM_FREE(*self);
    }
}

static void open_node(struct amqp_reach *self, struct node *node)
{
    if (!node->is_reached) {
        node->is_reached = true;
        node->next_open = self->open;
        self->open = node;
    }
}

static void open_sources(struct amqp_reach *self, struct span bindings)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; amqp_binding_next(&bindings, &room, &binding);) {
        if (binding.source.size != 0) {
            open_node(self, node_named(self, binding.source));
        }
    }
}

static void follow(struct amqp_reach *self)
{
    while (self->open != NULL) {
        const struct node *node = self->open;
        self->open = node->next_open;
        open_sources(self, node->bindings);
        for (struct node *each = node->first_feeder; each != NULL; each = each->next_feeder) {
            open_node(self, each);
        }
    }
}

void amqp_reach_add_queue(struct amqp_reach *self, struct span bindings)
{
    open_sources(self, bindings);
    follow(self);
}

void amqp_reach_add_exchange(struct amqp_reach *self, struct span exchange)
{
    if (exchange.size != 0) {
        open_node(self, node_named(self, exchange));
        follow(self);
    }
}

bool amqp_reach_has(const struct amqp_reach *self, struct span native)
{
    const struct node *node = hash_get(self->nodes, native);
    return node != NULL && node->is_reached;
}
