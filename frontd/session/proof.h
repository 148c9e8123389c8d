/* proof: what a client shows instead of a user's token, such as a password or a signature. A
 * gateway offers it to the session, and then sends a Hello without a token, or an Auth to log in
 * again. Only an issuer's token in a frame becomes a proof, too (frontd/login/bearer.h).
 *
 * A proof only says which binding is proved. auth.c does the rest: it demands TLS, finds
 * the user, logs refusals, and ends the connection when the binding is gone or the time is over. */
#ifndef FRONTD_SESSION_PROOF_H
#define FRONTD_SESSION_PROOF_H

#include "frontd/session/session.h"

/* Empty before each check. The caller releases all of it, whatever the result is. */
struct proved {
    struct buf binding;      /* "KIND:NAME"; it need not be bound. Refusals log it, too */
    struct buf holder;       /* a second such name, which must not be barred; may be empty */
    struct buf person;       /* whom an issuer's token names, for people to read */
    struct buf verifier;     /* of a password: the StoredKey or bcrypt hash that it fits */
    struct buf token_id;     /* instead of `binding`: SCRAM has proved this token */
    uint64_t expires_us;     /* 0: never */
    struct rules *narrowing; /* see struct identity */
    struct buf why;          /* of a refusal, for the audit log; never a secret */
};

/* The first member of a struct with what the client has sent. */
struct proof {
    /* Called only while the users are known and current, and maybe several times. Returns
     *   0                it is proved;
     *   ERR_AGAIN        later: the next call comes after conn_retry or frontd_retry;
     *   ERR_AUTH_FAILED  it is refused;
     *   ERR_OVERLOADED   close without a login error, so that the client tries again. */
    int (*check)(struct proof *self, struct session *session, struct proved *proved);
    void (*destroy)(struct proof *self);
    bool gateway_closes; /* after a refusal, because it has more to say first */
};

/* The session takes the proof, which may be NULL, and destroys the one that it had. */
static inline void proof_offer(struct session *session, struct proof *proof)
{
    if (session->proof != NULL) {
        session->proof->destroy(session->proof);
    }
    session->proof = proof;
}

#endif
