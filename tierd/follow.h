/* follow: learns the address of the store, and the keys for it, from the raftd of this node. While
 * raftd is away, the last ones stay in use. */
#ifndef TIERD_FOLLOW_H
#define TIERD_FOLLOW_H

#include "common/bus/bus.h"
#include "common/run/loop.h"
#include "common/run/owner.h"
#include "tierd/serve.h"

struct follow;

struct follow *follow_new(struct owner *owner, struct loop *loop, struct bus *bus,
                          struct serve *serve);

/* A session begins. */
void follow_on_up(struct follow *self, struct bus_link *link);
/* Ask raftd again, for example after the event BUS_CATALOG_STORE. */
void follow_ask(struct follow *self);

#endif
