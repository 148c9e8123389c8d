/* departed: members with the policy WAIT that have left their group lately. Other frontds send them
 * messages until they learn of it. These go to other members, on any frontd, so that a worker can
 * leave without a loss. @thread loop */
#ifndef FRONTD_SWITCH_DEPARTED_H
#define FRONTD_SWITCH_DEPARTED_H

#include "common/run/owner.h"
#include "frontd/switch/subscription.h"

struct departed;
struct departed *departed_new(struct owner *owner, struct frontd *frontd);

void departed_add(struct departed *self, const struct registration *member);
/* Copy a run that was sent to this member, and pass it on soon. If too much waits, it is counted as
 * dropped. Returns false if the member is not known. */
bool departed_take(struct departed *self, uint64_t id, const struct run *run);

#endif
