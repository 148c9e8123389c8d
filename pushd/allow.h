/* allow: the addresses to which pushd may connect. Public ones are allowed. Loopback, link-local,
 * private and other special ones are allowed only if `push.allow` lists them. */
#ifndef PUSHD_ALLOW_H
#define PUSHD_ALLOW_H

#include "common/run/address.h"

/* `with_loopback`: loopback is allowed even if it is not listed. */
bool allow_address(const char *list, bool with_loopback, const union address *address);

#endif
