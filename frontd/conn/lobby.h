/* lobby: new connections wait here, unread, while their address has as many logins in progress as
 * limits.connections_per_address allows. Behind a TCP proxy, all clients have one address.
 *
 * A waiting connection has no session, counts for no limit, and has no deadline. It only holds a
 * descriptor, which it loses if others need one. Each address has its own line. */
#ifndef FRONTD_CONN_LOBBY_H
#define FRONTD_CONN_LOBBY_H

#include "common/run/address.h"

#include "frontd/base/frontd.h"

/* Takes the socket back. `result` is that of limits_enter; ERR_QUOTA if it is turned away. */
typedef void lobby_leave_fn(void *ud, int fd, const union address *address, int result);

/* All connections must have left before the owner ends. */
struct lobby *lobby_new(struct frontd *frontd, struct owner *owner);
/* Take a new socket. `on_leave` follows when it need not wait any more, usually at once. */
void lobby_enter(struct lobby *self, int fd, const union address *address, lobby_leave_fn *on_leave,
                 void *ud);
/* Turn away the last connection of the longest line. Returns false if none waits. */
bool lobby_shed(struct lobby *self);
/* Turn away the connections that have entered with this `ud`. */
void lobby_shed_all(struct lobby *self, const void *ud);

#endif
