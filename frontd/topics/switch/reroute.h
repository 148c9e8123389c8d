/* reroute: messages that a member of a group has not taken, because it has left or is full. Other
 * frontds send it messages until they learn of that. These go to other members, on any frontd. A
 * request goes back to its requester's frontd first, which must know where it is. @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_REROUTE_H
#define FRONTD_TOPICS_SWITCH_REROUTE_H

#include "common/run/owner.h"
#include "frontd/topics/switch/subscription.h"

/* Members that may not get a message pass it on more often, until each member was tried. */
enum { REROUTE_DETOURS_MAX = 8 };

struct reroute;
struct reroute *reroute_new(struct owner *owner, struct frontd *frontd);

/* Remember the group of a member for some seconds. */
void reroute_add(struct frontd *frontd, uint64_t member, struct exchange *exchange,
                 struct span group);
/* Copy a run that was meant for this member, and pass it on soon. `was_delivered`: its client has
 * returned it. A request of this frontd must count as being with a local receiver. Returns false if
 * the member is not known, too much waits, or the run has made too many detours. */
bool reroute_take(struct frontd *frontd, uint64_t member, const struct run *run,
                  bool was_delivered);

#endif
