/* discovery: fetches an issuer's key set, from oidc.keys or else from the address in its discovery
 * document (OpenID Connect Discovery 1.0, section 4). @thread any */
#ifndef FRONTD_LOGIN_DISCOVERY_H
#define FRONTD_LOGIN_DISCOVERY_H

#include <stdatomic.h>

#include "common/base/buf.h"

#include "frontd/base/settings.h"

enum { DISCOVERY_BYTES_MAX = 1 << 20 }; /* of each answer */

/* Returns 0, or ERR_BAD_CONFIG with the reason in `problem`. */
int discovery_check(const struct oidc_settings *settings, struct buf *problem);

/* The path in oidc.keys; NULL if that names no file. */
const char *discovery_file(const struct oidc_settings *settings);

/* Append the address of the key set, or else the problem. */
bool discovery_read(const char *issuer, struct span document, struct buf *url, struct buf *problem);

/* Append the key set as it came, or else the problem. Blocks for up to 20 s, but only for a second
 * after *is_stopping is set. Needs curl_global_init. */
bool discovery_fetch(const struct oidc_settings *settings, const atomic_bool *is_stopping,
                     struct buf *key_set, struct buf *problem);

#endif
