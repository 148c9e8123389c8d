/* switch: sends runs of messages along a route: to local subscriptions, to other frontds, and to
 * one member of each group.
 *
 * A group's messages are split evenly among its best members (rank_of in group.c), on any node.
 * Frontds tell each other the load of members that are not idle (EsLoad). @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_SWITCH_H
#define FRONTD_TOPICS_SWITCH_SWITCH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/span.h"

#include "common/run/owner.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/switch/subscription.h"

enum { ROUTE_LOCAL = UINT32_MAX };

struct switch_result {
    uint32_t receivers; /* local subscriptions that took the run, and remote ones it was sent to */
    uint32_t outputs;   /* copies that were sent, which count towards the publisher's es.turn */
    bool is_forwarded;  /* another frontd got it */
};

/* Can a run be sent along this route now? If not, a neighbour has no room and the publisher
 * waits. */
bool switch_has_room(struct frontd *frontd, const struct route *route);
/* Send a run whose messages all have this route. For each group, a member is picked for each
 * message. The messages that match a subscription are counted by the frontd to which its client is
 * connected. */
void switch_run(struct frontd *frontd, struct exchange *exchange, const struct route *route,
                struct run *run, struct switch_result *ret_result);

/* Send the run only to this group. Does nothing if the route does not contain the group. */
void switch_to_group(struct frontd *frontd, struct exchange *exchange, const struct route *route,
                     struct span name, struct run *run, struct switch_result *ret_result);

/* Handle BUS_ES_FORWARD and BUS_ES_LOAD messages from a neighbour. */
void switch_on_forward(struct frontd *frontd, unsigned from, const struct bus_message *message);
void switch_on_load(struct frontd *frontd, unsigned from, const struct bus_message *message);

struct switch_state; /* the load of group members on all frontds */
struct switch_state *switch_new(struct owner *owner, struct frontd *frontd);
/* A local member of a group has become idle (empty queue, and credit), or is not idle any more. */
void switch_load_changed(struct frontd *frontd, struct subscription *member);
/* The member is being removed. */
void switch_member_gone(struct frontd *frontd, struct subscription *member);
/* A session to a neighbour began: tell it the loads of our members, because it knows none yet. */
void switch_neighbour_up(struct frontd *frontd, unsigned neighbour);
void switch_neighbour_lost(struct frontd *frontd, unsigned neighbour);
/* Send changed loads to other frontds now. A timer calls this 50 ms after the first change; public
 * for tests. */
void switch_tell_loads(struct frontd *frontd);

/* A buffer for use while a frame is processed; empty between uses. */
struct buf *switch_scratch(struct frontd *frontd);

#endif
