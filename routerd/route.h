/* route: computes who gets a topic, as an encoded Route. Owns only buffers. @thread loop */
#ifndef ROUTERD_ROUTE_H
#define ROUTERD_ROUTE_H

#include "common/bus/numbers.h"

#include "routerd/exchange.h"
#include "routerd/table.h"

struct route_maker;
struct route_maker *route_maker_new(const struct table *table, const struct numbers *numbers);
void route_maker_destroy(struct route_maker **self);

/* Append the `routes` field of RouteRoutes for a valid topic. `exchange` NULL: there are no
 * subscriptions. If there are more than `entities_max` receivers, the field has an error code
 * instead. Returns how many subscriptions were checked. */
uint64_t route_make(struct route_maker *self, struct exchange *exchange, struct span topic,
                    uint64_t entities_max, struct buf *out);

#endif
