/* claims: what the claims of a checked token say about its person: the name, and the binding
 * claim:NAME=VALUE with which the person logs in. */
#ifndef FRONTD_LOGIN_CLAIMS_H
#define FRONTD_LOGIN_CLAIMS_H

#include <jansson.h>

#include "common/access/users.h"

/* Return a name that people can read, or else `subject`. It is only shown, and gives no rights. */
struct span claims_person(const json_t *claims, struct span subject);

/* Append the binding that a claim of the token has for this issuer. If the claims are bound to
 * several users, the user that has the rights of all others wins. Returns 0; ERR_NOT_FOUND: no
 * claim is bound; or ERR_DIFFERS: no user wins, and `why` names two of them. */
int claims_find_binding(const struct users *users, const char *issuer, json_t *claims,
                        struct buf *binding, struct buf *why);

#endif
