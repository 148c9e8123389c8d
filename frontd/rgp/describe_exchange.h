/* describe_exchange: one answer from what all frontds and a routerd know about an exchange. */
#ifndef FRONTD_RGP_DESCRIBE_EXCHANGE_H
#define FRONTD_RGP_DESCRIBE_EXCHANGE_H

#include "frontd/session/session.h"

/* Answer a Describe of an exchange when all daemons have answered, or after half a second.
 * Returns a frame result. */
MUST_USE int describe_exchange(struct session *self, const struct frame_view *view,
                               struct span name);

/* Append our counters of some exchanges that are in use, as pairs of fields 1: NAMESPACE/NAME, and
 * an ExchangeInfo. */
void describe_exchange_append_all(struct buf *out, const struct frontd *frontd);
/* Another frontd asks for our counters (BUS_ES_INFO). An empty question is for those of all. */
void describe_exchange_on_info(struct frontd *frontd, const struct bus_message *message);

#endif
