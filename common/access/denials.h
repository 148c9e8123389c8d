/* denials: what is denied to a user stays denied, until a request lifts it by name. The catalogue's
 * leader uses this before it proposes a change, so the log has the user's whole new rules. */
#ifndef COMMON_ACCESS_DENIALS_H
#define COMMON_ACCESS_DENIALS_H

#include "common/access/users.h"

/* Add the user's deny rules to a SET_ROLES, except those that it lifts. The request then borrows
 * from `users`, and from `room`, which is empty at first. Refuse a BIND that would lift a bar, or
 * drop the restrictions of a NATS account. Returns 0, or an error with its reason in `problem`. */
int denials_keep(const struct users *users, Railgun__Access *request, struct buf *room,
                 struct buf *problem);

#endif
