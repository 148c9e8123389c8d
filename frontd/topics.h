/* topics: creates, connects, measures and destroys the parts for ephemeral messages and requests,
 * and forwards bus messages to them. */
#ifndef FRONTD_TOPICS_H
#define FRONTD_TOPICS_H

#include <stdbool.h>

#include "common/bus/bus.h"

#include "frontd/base/frontd.h"

/* Call after the connections were created. */
void topics_build(struct frontd *frontd);
/* Call when all sessions are closed. */
void topics_destroy(struct frontd *frontd);

void topics_add_metrics(struct frontd *frontd);

/* Returns true if the message was for one of these parts. */
bool topics_on_message(struct frontd *frontd, struct bus_link *link, struct bus_message *message);

#endif
