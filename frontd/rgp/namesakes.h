/* namesakes: makes a name mean one timer in a whole Kafka topic. Each partition has its own table
 * of timers, and producers choose the partition. So after a table has stored a timer or its cancel,
 * the other tables remove their older timers of that name, and only then the client is answered.
 * Of two concurrent settings, the later setting stays. In a tie, the higher partition wins.
 * A transaction removes its namesakes itself (stream/partitions/commit.c). */
#ifndef FRONTD_RGP_NAMESAKES_H
#define FRONTD_RGP_NAMESAKES_H

#include "frontd/base/request.h"
#include "frontd/catalog/catalog.h"

/* Call it before this batch is published to the stream. If other tables may have its names, this
 * sets `number` and `keep` of the request. */
void namesakes_note(struct request *request, const struct catalog_stream *stream,
                    struct span batch);
/* The publish has got this PublishOk. If that needs removals, this returns true, and sends `body`
 * as the request's `answer` after them, or an error. It must not point into `keep`. */
bool namesakes_remove(struct request *request, struct span publish_ok, struct span body);

#endif
