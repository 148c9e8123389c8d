/* role: the temporary keys of this process's role at AWS (see role_source.h). All threads share
 * them. The first request after half of their life renews them. If that fails, they are used until
 * they expire, and later requests try again. @thread any */
#ifndef TIERD_STORE_ROLE_H
#define TIERD_STORE_ROLE_H

#include <stdatomic.h>

#include "common/run/credentials.h"

/* Does the environment name a role? */
bool role_is_named(void);

struct role_call {
    uint64_t now_ms;                /* of a clock that never jumps */
    uint64_t time_ms;               /* how long the caller can wait */
    const atomic_bool *is_stopping; /* may be NULL */
};

/* Get keys that have not expired. Returns 0; ERR_TIER_UNAVAILABLE if it may work soon; or
 * ERR_BAD_CONFIG. After an error, `problem` says why. */
int role_get(const struct role_call *call, struct buf *problem,
             struct credentials *ret_credentials);

/* The store has refused these keys, so renew them early. `have_expired`: do not use them again. */
void role_doubt(const struct credentials *credentials, bool have_expired);

#endif
