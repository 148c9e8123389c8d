/* issuer: has the keys of oidc.issuer. It fetches them at the start, after oidc.refresh, and when a
 * token names an unknown one. While the issuer is away, the last keys serve for oidc.keep. */
#ifndef FRONTD_LOGIN_ISSUER_H
#define FRONTD_LOGIN_ISSUER_H

#include "frontd/base/frontd.h"
#include "frontd/login/jwt.h"

/* Set frontd->issuer if this frontd needs one. Returns 0, or ERR_IO if it lacks a descriptor. */
int issuer_start(struct frontd *frontd);

/* NULL if there are none, or they are too old. Valid until the caller returns to the loop. */
const struct jwt_keys *issuer_keys(const struct issuer *self);

/* The fetches that one login waits for, by their numbers. Zero at first. */
struct issuer_wait {
    uint64_t next;     /* it may bring the key */
    uint64_t deciding; /* the first that began after the login */
};

/* A login misses a key. Returns
 *   ERR_AGAIN        the issuer will be asked; frontd_retry follows;
 *   ERR_AUTH_FAILED  it was asked after the first call, so it does not have that key;
 *   ERR_OVERLOADED   it is away. */
int issuer_miss_key(struct issuer *self, struct issuer_wait *wait);
/* A signature does not fit its key, which the issuer may have replaced. Returns ERR_AGAIN as above
 * if the issuer can be asked at once, else ERR_AUTH_FAILED. */
int issuer_doubt_key(struct issuer *self, struct issuer_wait *wait);
/* Did one of these return ERR_AGAIN, and has no fetch ended since? */
bool issuer_is_awaited(const struct issuer *self, const struct issuer_wait *wait);

/* Why the last fetch has failed, or "". Accepts NULL. */
const char *issuer_problem(const struct issuer *self);

#endif
