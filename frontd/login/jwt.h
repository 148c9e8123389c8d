/* jwt: checks a signed token (RFC 7519, 7515 and 8725) against a set of public keys (RFC 7517).
 * Only signatures with RSA and ECDSA are accepted. @thread any */
#ifndef FRONTD_LOGIN_JWT_H
#define FRONTD_LOGIN_JWT_H

#include <jansson.h>

#include "common/base/buf.h"

#include "frontd/base/settings.h"

enum { JWT_KEYS_MAX = 256 };

struct jwt_keys;

/* Returns NULL if this is no key set, or has more than JWT_KEYS_MAX keys. Keys that are invalid,
 * weak, or meant for something else are left out. */
struct jwt_keys *jwt_keys_new(struct span json);
void jwt_keys_destroy(struct jwt_keys **self);      /* accepts NULL */
size_t jwt_keys_count(const struct jwt_keys *self); /* accepts NULL */

struct jwt_question {
    struct span token;
    const struct jwt_keys *keys; /* may be NULL */
    const struct oidc_settings *settings;
    uint64_t now_us;
};

struct jwt_answer {
    struct buf subject; /* empty unless the signature is right; the caller releases it */
    uint64_t expires_us;
    const char *problem; /* static text; NULL: none */
};

/* Fill an answer that is zero. Returns 0; ERR_NOT_FOUND: the token may be valid, but its key is not
 * in the set; ERR_DIFFERS: the key of that name has not signed it;
 * ERR_AUTH_EXPIRED: it was valid a moment ago; or ERR_AUTH_FAILED. */
int jwt_check(const struct jwt_question *question, struct jwt_answer *answer);

/* Return the claims of a token that jwt_check has accepted. The caller releases them. */
json_t *jwt_claims(struct span token);

#endif
