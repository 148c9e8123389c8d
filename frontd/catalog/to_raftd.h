/* to_raftd: sends requests to raftd and keeps the catalogue up to date. */
#ifndef FRONTD_CATALOG_TO_RAFTD_H
#define FRONTD_CATALOG_TO_RAFTD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/bus/bus.h"

#include "frontd/base/frontd.h"

struct to_raftd_events {
    void (*on_end)(void *frontd, struct request *request); /* the request has its outcome */
    /* These changes of the catalogue may contain the nodes of the cluster. */
    void (*on_nodes)(struct frontd *frontd, struct span changes);
    void (*on_change)(struct frontd *frontd); /* the catalogue has changed */
};

struct to_raftd;
struct to_raftd *to_raftd_new(struct frontd *frontd, struct to_raftd_events events);
/* Call it after the bus was closed. */
void to_raftd_destroy(struct to_raftd **self);

/* The raftd in use. */
struct upstream *to_raftd_upstream(const struct to_raftd *self);
/* The raftd of this node, for questions about this node. */
struct upstream *to_raftd_own(const struct to_raftd *self);
bool to_raftd_has_room(struct to_raftd *self);
/* When the list of nodes last arrived, by the loop's clock; 0: never. */
uint64_t to_raftd_nodes_ms(const struct to_raftd *self);

/* Ask raftd, as line_ask does. A request that is bound to the session is sent only once. */
void to_raftd_ask(struct to_raftd *self, struct request *request, uint16_t type, struct span meta);

/* Wait until a client's change is in effect on this frontd, before the client gets its answer.
 * Takes the held request. Calls its `resume` when the catalogue has reached `revision`, or when
 * that takes too long, but never during this call. */
void to_raftd_when(struct to_raftd *self, struct request *request, uint64_t revision);

/* Handle bus events. They return false if the link does not lead to a raftd. */
bool to_raftd_on_up(struct to_raftd *self, const struct bus_link *link);
bool to_raftd_on_down(struct to_raftd *self, const struct bus_link *link);
/* Handle a BUS_CATALOG_CHANGES message. */
void to_raftd_on_changes(struct to_raftd *self, struct span changes);

#endif
