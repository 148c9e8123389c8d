/* traffic: counts what AMQP's clients publish to each exchange. Those messages go to streams, and
 * never pass the routes of exchange.h. The counters last until the exchange is deleted.
 * @thread loop */
#ifndef FRONTD_TOPICS_ROUTES_TRAFFIC_H
#define FRONTD_TOPICS_ROUTES_TRAFFIC_H

#include "common/base/buf.h"
#include "common/run/owner.h"

struct catalog;
struct traffic;

struct traffic_counts {
    uint64_t published;
    uint64_t unroutable;
    uint64_t last_unroutable_us;
    struct buf last_unroutable_key;
};

struct traffic *traffic_new(struct owner *owner);

/* In these functions, `exchange` is the name that AMQP's clients use. */
void traffic_count(struct traffic *self, struct span namespace_, struct span exchange,
                   struct span key, bool is_unroutable);
/* Returns NULL if nothing was counted. */
const struct traffic_counts *traffic_find(const struct traffic *self, struct span namespace_,
                                          struct span exchange);
/* Forget the exchanges that the catalogue no longer has. */
void traffic_forget_deleted(struct traffic *self, const struct catalog *catalog);

#endif
