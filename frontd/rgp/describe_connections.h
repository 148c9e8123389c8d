/* describe_connections: lists the clients of all frontds of the cluster, and closes one. */
#ifndef FRONTD_RGP_DESCRIBE_CONNECTIONS_H
#define FRONTD_RGP_DESCRIBE_CONNECTIONS_H

#include "frontd/session/session.h"

/* Answer a Describe when all frontds have answered, or after a second. Returns a frame result. */
MUST_USE int describe_connections(struct session *self, const struct frame_view *view);
/* The same for Cluster.CLOSE_CONNECTION. */
MUST_USE int describe_connections_close(struct session *self, const struct frame_view *view);
/* Another frontd asks for the clients of this one. */
void describe_connections_on_ask(struct frontd *frontd, const struct bus_message *message);

#endif
