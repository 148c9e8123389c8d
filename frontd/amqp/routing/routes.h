/* routes: finds the streams that get a message, by this frontd's catalogue. */
#ifndef FRONTD_AMQP_ROUTING_ROUTES_H
#define FRONTD_AMQP_ROUTING_ROUTES_H

#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_message.h"

#include "frontd/base/frontd.h"
#include "frontd/catalog/catalog.h"

struct amqp_routes *amqp_routes_new(struct frontd *frontd, struct owner *owner);

struct amqp_target {
    const struct catalog_stream *stream;
    uint8_t priority_max; /* 255 for a stream that is no queue */
    bool is_queue;
};

/* Valid until the next call, or until the catalogue changes. */
struct amqp_route {
    const struct amqp_target *targets; /* each stream once */
    size_t target_count;
    /* The clients' names of the x-delayed-message exchanges at which the message has to wait. */
    const struct span *delayers;
    size_t delayer_count;
    uint64_t delay_ms;
    bool has_exchange;
    bool is_internal;
    /* It is the default exchange, and each key names a stream. A newer catalogue would add none. */
    bool is_complete;
};

/* Route by the message's key, CC, BCC and headers, beginning at `exchange`. Random
 * exchanges choose by `lot`, so a message that is routed again gets the same queue. */
struct amqp_route amqp_routes_find(struct amqp_routes *self, struct span namespace_,
                                   struct span exchange, const struct amqp_message *message,
                                   uint64_t lot);

/* The queue of this name, or else the native stream, unless that is the server's own; or NULL. */
const struct catalog_stream *amqp_routes_stream(struct amqp_routes *self, struct span namespace_,
                                                struct span name);

/* One of the two has bindings. */
struct amqp_bound {
    const struct catalog_stream *stream;
    const struct catalog_exchange *exchange;
};
/* Do the next three functions know all stored bindings? They leave out those of a stream or an
 * exchange that AMQP cannot use. Only a native client can store such bindings. */
bool amqp_routes_know_all(const struct amqp_routes *self);
/* Find up to `max` destinations of the bindings from an exchange. Returns their number. */
size_t amqp_routes_bound(struct amqp_routes *self, struct span namespace_, struct span exchange,
                         struct amqp_bound *ret_bound, size_t max);
/* Append the stored lines of a destination that stand for this binding, each with a newline. There
 * may be several, because people write lines, too. */
void amqp_routes_put_lines(struct amqp_routes *self, struct amqp_bound bound,
                           const struct amqp_binding *binding, struct buf *out);
/* The same for the bindings from an exchange. It stops when `out` has `bytes_max` or more. */
void amqp_routes_put_lines_from(struct amqp_routes *self, struct amqp_bound bound,
                                struct span exchange, size_t bytes_max, struct buf *out);

/* These two are for WALK_EACH, and cover all namespaces. */
/* The auto-delete exchanges that have lost their last binding. Routing treats them as gone. Delete
 * them with Delete.unchanged_since. */
const struct catalog_exchange *amqp_routes_walk_unused(struct amqp_routes *self, size_t *cursor);
/* The streams AMQP_RELAY_STREAM. */
const struct catalog_stream *amqp_routes_walk_relays(struct amqp_routes *self, size_t *cursor);

#endif
