/* neighbours: sessions with the other frontds, of this node and of others. Each frontd has a number
 * (common/bus/numbers.h). Messages for subscriptions on another frontd are gathered during a turn
 * and sent together. */
#ifndef FRONTD_TOPICS_NEIGHBOURS_NEIGHBOURS_H
#define FRONTD_TOPICS_NEIGHBOURS_NEIGHBOURS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/bus/bus.h"
#include "common/wire/es.h"

#include "common/run/owner.h"
#include "frontd/base/frontd.h"

struct neighbours;

struct neighbours_events {
    /* A session began. The neighbour knows nothing about us yet. */
    void (*on_up)(void *ud, unsigned frontd);
    /* The neighbour's process or the session to it ended: whatever it held is lost. */
    void (*on_lost)(void *ud, unsigned frontd);
    /* There is room again after neighbours_has_room returned false. */
    void (*on_room)(void *ud);
    void *ud;
};

struct neighbours *neighbours_new(struct owner *owner, struct frontd *frontd,
                                  const struct neighbours_events *events);
/* Call when the nodes of the cluster may have changed. */
void neighbours_nodes_changed(struct neighbours *self);
void neighbours_bus_closed(struct neighbours *self);

/* Is there a session with this frontd? */
bool neighbours_is_up(const struct neighbours *self, unsigned frontd);
/* Can more be forwarded to this frontd now? If not, publishers wait. Without a session, they wait
 * while the frontd's process runs, but no longer than ROUTE_LEASE_MS. After this time the answer is
 * true, and forwarding fails. */
bool neighbours_has_room(struct neighbours *self, unsigned frontd);
unsigned neighbours_count(const struct neighbours *self); /* neighbours with a session */

/* Forward a run of messages to subscriptions on another frontd. Copies the bytes; they are sent at
 * the end of the turn. Returns false without a session, and for a request if the frontd stops. */
bool neighbours_forward(struct neighbours *self, unsigned frontd, const uint64_t *ids,
                        uint32_t id_count, const struct es_block_view *block);
/* Send a one-way message after the messages forwarded so far. Returns false if there is no
 * session. */
bool neighbours_tell(struct neighbours *self, unsigned frontd, uint16_t type, struct span meta);
/* Send a request. Takes it; it ends with BUS_FAILED if there is no session. */
void neighbours_ask(struct neighbours *self, unsigned frontd, struct request *request,
                    uint16_t type, struct span meta, const struct slice *body, uint64_t timeout_ms);
/* The same for a neighbour that has a session now. The request is repeated if that session breaks
 * and another begins in a moment (frontd/base/line.h). */
void neighbours_ask_patiently(struct neighbours *self, unsigned frontd, struct request *request,
                              const struct bus_outgoing *out, uint64_t timeout_ms);
/* Iterate over the neighbours with a session: start with *cursor = 0; returns -1 at the end. */
int neighbours_next(const struct neighbours *self, unsigned *cursor);

/* A frontd with subscribers announces its stop by an empty RsLost. That frontd then
 * gets no more requests. Its clients answer those that they have, there or at their next frontd. */
void neighbours_tell_stop(struct neighbours *self);
void neighbours_on_stop(struct neighbours *self, const struct bus_link *link);
/* Has it announced that? Also valid during on_lost. */
bool neighbours_is_stopping(const struct neighbours *self, unsigned frontd);
/* May subscribers be on their way from a frontd that stops, also this one, to another? */
bool neighbours_expect_subscribers(const struct neighbours *self);

/* Handle bus events. Return true if the event was about one of these sessions. */
bool neighbours_on_up(struct neighbours *self, struct bus_link *link);
bool neighbours_on_down(struct neighbours *self, struct bus_link *link);
bool neighbours_on_credit(struct neighbours *self, struct bus_link *link);
/* The neighbour at the other end of a link, whoever opened it; -1: none. */
int neighbours_of_link(const struct neighbours *self, const struct bus_link *link);

#endif
