/* authority: the cluster's own certificate authority (CA). It is only a key: it makes a new
 * certificate for itself whenever it signs, so the authority never expires. Clients know it by its
 * pin, the SHA-256 of its public key. @thread any */
#ifndef COMMON_TLS_AUTHORITY_H
#define COMMON_TLS_AUTHORITY_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum {
    PIN_SIZE = 52 + 1,               /* base32, with a NUL */
    AUTHORITY_PUBLIC_KEY_MAX = 1024, /* bytes */
};

#define AUTHORITY_NODE_NAME "Railgun node" /* the subject of the certificates that it signs */

struct authority;

/* Make a new authority, and append its secret key (DER). Returns 0 or ERR_INTERNAL. */
int authority_make(struct buf *ret_secret);
/* Open an authority that was made before. Returns 0 or ERR_BAD_FORMAT. */
int authority_open(struct span secret, struct authority **ret_authority);
void authority_close(struct authority **self); /* accepts NULL */

const char *authority_pin(const struct authority *self);
/* Append its certificate, as PEM, valid for ten years from now. Returns 0 or ERR_INTERNAL. */
int authority_certificate(const struct authority *self, struct buf *out);

/* Sign a server's public key (DER). The certificate is for PIN.railgun.internal, and for those of
 * `names` that are host names or IP addresses. It is valid from 1970, because clocks differ.
 * Appends this certificate and that of the authority, as PEM. Returns 0; ERR_BAD_REQUEST if
 * `public_key` is no key; or ERR_INTERNAL. */
int authority_sign(const struct authority *self, struct span public_key, const char *const *names,
                   size_t name_count, uint64_t life_ms, struct buf *out);

#endif
