/* deliver: passes logd's events for consumers on to their clients. */
#ifndef FRONTD_STREAM_DELIVER_H
#define FRONTD_STREAM_DELIVER_H

#include "common/bus/bus.h"

#include "frontd/base/frontd.h"

/* Handle an event from this logd. Events for consumers that are gone, or at another logd now, are
 * ignored. */
void deliver_message(struct frontd *frontd, struct upstream *logd, struct bus_message *message);

#endif
