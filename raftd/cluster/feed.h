/* feed: gives committed entries of the catalogue to the raftds outside its Raft group
 * (follower.h). Every raftd answers them, but they prefer the supernodes. @thread loop */
#ifndef RAFTD_CLUSTER_FEED_H
#define RAFTD_CLUSTER_FEED_H

#include "common/bus/bus.h"
#include "common/run/owner.h"

enum { FEED_WAIT_MS = 400 }; /* so long a request waits for news */

struct feed;
struct raftd;

struct feed *feed_new(struct owner *owner, struct raftd *raftd, struct loop *loop);

/* Answer BUS_CATALOG_FOLLOW, now or later. */
void feed_on_request(struct feed *self, const struct bus_link *link,
                     const struct bus_message *message);
/* Answer those for which there are news. Call it at the end of each turn. */
void feed_turn(struct feed *self);

#endif
