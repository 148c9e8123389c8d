/* feed: gives committed entries of the catalogue to the raftds outside its Raft group
 * (follower.h). Every raftd answers them, but they prefer the supernodes. @thread loop */
#ifndef RAFTD_CLUSTER_FEED_H
#define RAFTD_CLUSTER_FEED_H

#include "common/bus/bus.h"

enum { FEED_WAIT_MS = 400 }; /* so long a request waits for news */

struct feed;
struct raftd;

struct feed *feed_new(struct raftd *raftd, struct loop *loop);
void feed_destroy(struct feed **self); /* accepts NULL */

/* Answer BUS_CATALOG_FOLLOW, now or later. */
void feed_on_request(struct feed *self, const struct bus_link *link,
                     const struct bus_message *message);
/* Answer those for which there are news. Call it at the end of each turn. */
void feed_turn(struct feed *self);

#endif
