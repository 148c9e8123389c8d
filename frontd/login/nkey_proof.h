/* nkey_proof: the login of a NATS client with an NKey or a credentials file. */
#ifndef FRONTD_LOGIN_NKEY_PROOF_H
#define FRONTD_LOGIN_NKEY_PROOF_H

#include "frontd/login/creds.h"
#include "frontd/session/session.h"

enum { NKEY_NONCE_SIZE = 24 };

/* Make the text that a client must sign. */
void nkey_make_nonce(char ret_nonce[NKEY_NONCE_SIZE + 1]);

struct nkey_login {
    struct span nonce;
    struct span signature;
    struct span key;
    struct span jwt; /* if it is not empty, `key` does not count */
    struct creds_use use;
    struct creds_responses *responses; /* gets those of the file; must outlive the proof */
    uint64_t *payload_max;             /* is lowered to that of the file; must outlive it, too */
};

/* Offer the session a proof with copies of these texts (proof.h). */
void nkey_offer(struct session *session, const struct nkey_login *login);

#endif
