/* cut_off: tells clients when they wait for a stream whose leader this node does not reach.
 *
 * This node cannot know whether it is cut off or the others are down. So it sends nobody away. It
 * names the streams (Peers.cut_off), and the library asks the other nodes whether they reach them
 * (Hello.streams). Consumers that have waited for long also get a Cancel with the reason, and attach
 * again. */
#ifndef FRONTD_STREAM_CUT_OFF_H
#define FRONTD_STREAM_CUT_OFF_H

#include <stddef.h>
#include <stdint.h>

#include "frontd/session/session.h"

struct cut_off;
struct cut_off *cut_off_new(struct frontd *frontd);

/* A logd of the cluster may be out of reach: look at the clients until all are reached again. */
void cut_off_watch(struct cut_off *self);

/* How many of these streams can this node serve now? Counts only those that the client may see. */
uint32_t cut_off_count_reached(const struct session *session, char *const *names, size_t count);

#endif
