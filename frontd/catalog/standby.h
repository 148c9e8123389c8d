/* standby: finds a working raftd for a frontd whose own raftd hangs, is down, or does not reach the
 * catalogue's leader. So the frontd's clients do not notice that fault. */
#ifndef FRONTD_CATALOG_STANDBY_H
#define FRONTD_CATALOG_STANDBY_H

#include "frontd/base/frontd.h"
#include "frontd/base/upstream.h"

struct standby;

/* Use this raftd from now on. It may be the one in use. */
typedef void standby_use_fn(void *ud, struct upstream *raftd);

/* `options` are those of `own`, which is borrowed. */
struct standby *standby_new(struct frontd *frontd, struct upstream *own,
                            const struct upstream_options *options, standby_use_fn *use, void *ud);
/* Call it after the bus was closed. Accepts NULL. */
void standby_destroy(struct standby **self);

/* Handle bus events. Return true if the link leads to the raftd of another node. */
bool standby_on_up(struct standby *self, const struct bus_link *link);
bool standby_on_down(struct standby *self, const struct bus_link *link);

#endif
