/* readers: NATS libraries read a stream, watch a bucket or download an object through a consumer
 * whose name they draw. Such a *reader* has no durable name. Unless its stream removes what is
 * read, the right `sub` is enough for it.
 *
 * That right must not open the consumers of others. So a reader that is made without `consume` has
 * a label with its user's name. */
#ifndef FRONTD_SESSION_READERS_H
#define FRONTD_SESSION_READERS_H

#include "frontd/session/session.h"

/* Append the label to the GroupSpec of a new consumer, if the client needs it. */
void readers_mark(const struct session *session, struct span stream, struct span group,
                  struct buf *spec);
/* Is it the client's own reader, and may it read? `spec` counts if no such group is stored. */
bool readers_allow(const struct session *session, struct span stream, struct span group,
                   struct span spec);
/* Would the client join a reader with that label, although it does not speak NATS? */
bool readers_exclude(const struct session *session, struct span spec);

#endif
