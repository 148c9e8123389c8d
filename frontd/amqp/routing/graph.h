/* graph: the catalogue's exchanges, streams and bindings, linked for routing. It follows each
 * change, at the cost of the bindings that the change carries. Only routes.c uses it. */
#ifndef FRONTD_AMQP_ROUTING_GRAPH_H
#define FRONTD_AMQP_ROUTING_GRAPH_H

#include "common/gateways/amqp_exchange.h"

#include "frontd/amqp/routing/keys.h"
#include "frontd/amqp/routing/routes.h"

/* A stream, or the first member of a hub. */
struct amqp_end {
    struct amqp_target target; /* its stream is NULL in a hub */
    struct list links;         /* those that lead here */
    uint64_t search;           /* the last one that has reached it */
    uint64_t weighing;         /* the last choice by weights that has seen it */
};

/* An exchange that is stored, or that a binding names. */
struct amqp_hub {
    struct amqp_end end;
    const struct catalog_exchange *stored; /* or NULL */
    struct span name;                      /* the client's */
    struct list links;         /* those that begin here; a destination's in their order */
    struct amqp_keys *keys;    /* of the same */
    struct amqp_hub *next_due; /* in a search */
    struct buf path;
    struct buf alternate;
    struct buf arguments; /* a table */
    enum amqp_matching matching;
    bool exists;
    bool is_internal;
    bool delays;
    bool ends_unbound;
};

/* A binding. */
struct amqp_link {
    struct amqp_key key; /* the first member */
    struct amqp_hub *source;
    struct amqp_end *destination;
    struct list of_source;
    struct list of_destination;
    struct amqp_link *next_equal; /* the same binding, in another spelling */
    struct span identity;         /* the destination's address, then the binding's usual line */
    struct span line;             /* as it is stored */
    struct span arguments;
    double weight; /* its key, as an x-consistent-hash exchange reads it */
};

struct amqp_graph {
    struct catalog *catalog;
    struct hash64 *streams; /* struct amqp_end by log group, without the server's own streams */
    struct hash64 *relays;  /* the same, only for the relays' streams */
    struct hash *hubs;      /* by path */
    struct hash *unused;    /* some of them: see amqp_routes_walk_unused */
    struct hash *links;     /* by identity: the first of the equal ones */
    struct hash64 *strays;  /* a set of addresses: see amqp_routes_know_all */
    struct buf path;        /* only for graph.c */
};

struct amqp_graph *amqp_graph_new(struct catalog *catalog, struct owner *owner);
/* Returns NULL if there is none, also for an implied exchange without bindings. */
struct amqp_hub *amqp_graph_hub(struct amqp_graph *self, struct span namespace_, struct span name);
/* Returns NULL for a stream or an exchange that AMQP cannot use. */
struct amqp_end *amqp_graph_end(struct amqp_graph *self, struct amqp_bound bound);
/* Returns the first of the links that stand for this binding, or NULL. */
struct amqp_link *amqp_graph_link(const struct amqp_graph *self, const struct amqp_end *destination,
                                  const struct amqp_binding *binding);

#endif
