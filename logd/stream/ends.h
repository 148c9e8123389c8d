/* ends: tells a frontd, once, when a stream no longer has the offsets that the frontd knows. Unlike
 * a waiting read, this takes no credit of the bus and no timer, so it suits any number of streams. */
#ifndef LOGD_STREAM_ENDS_H
#define LOGD_STREAM_ENDS_H

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct logd;
struct stream;

/* Handle a BUS_LOG_WATCH_END. */
void ends_watch(const struct request *request);
/* The stream's offsets have changed, or this node stops serving the stream. */
void ends_note(const struct stream *stream);
/* Send what the links can take. Call it at the end of each turn. */
void ends_flush(struct logd *logd);
void ends_link_down(struct logd *logd, const struct bus_link *link);

#endif
