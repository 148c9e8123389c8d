/* parking: keeps requests for streams that the sender knows from the catalogue, but that logd does
 * not know yet, and requests that arrive while logd's catalogue is outdated. Limited in number and
 * time.
 *
 * A change is answered without a logd that stands still. So shortly after a stall, a request also
 * waits if its sender has a newer catalogue. A queue lets requests wait, too (queue_holds). Changes
 * wait during a hand-over, so that they are either carried out or refused with NOT_LEADER. */
#ifndef LOGD_CATALOG_PARKING_H
#define LOGD_CATALOG_PARKING_H

#include "common/bus/bus.h"

struct logd;
struct parking;
struct stream;

struct parking *parking_new(struct logd *logd);

/* Returns the revision of the catalogue in which the sender found the stream, or 0 if it is not
 * given. */
uint64_t parking_revision_of(const struct bus_message *message);

/* Keep a request for an unknown stream until logd has seen its sender's catalogue, then pass the
 * request to logd_dispatch again. If it names no revision, it is only kept if the stream may be
 * new. Returns 0 if the request is kept, together with its credit; else the error to answer
 * with. */
int parking_take(struct parking *self, struct bus_link *link, struct bus_message *message);
/* Keep a request for this stream if it would be carried out with an outdated catalogue. It is
 * dispatched again when the catalogue is updated, or another replica leads. Returns false if the
 * request need not wait. */
bool parking_hold(struct parking *self, struct bus_link *link, struct bus_message *message,
                  const struct stream *stream, bool is_change);
/* Streams were added, or a new revision was seen: dispatch requests that waited for it. */
void parking_wake(struct parking *self);
/* Answer all waiting requests with this error. */
void parking_refuse(struct parking *self, int error);
/* Drop the requests of a lost link. */
void parking_link_down(struct parking *self, const struct bus_link *link);

#endif
