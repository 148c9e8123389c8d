/* bearer: the proof of SASL OAUTHBEARER (RFC 7628): a token of oidc.issuer proves oidc:SUBJECT. */
#ifndef FRONTD_LOGIN_BEARER_H
#define FRONTD_LOGIN_BEARER_H

#include "frontd/session/proof.h"

/* Read the client's first message. Appends whom it wants to act as, if it says so. Returns the
 * token, which is empty if the message is invalid. */
struct span bearer_read(struct span message, struct buf *acts_as);

/* Copies the message. Only for a frontd that has an issuer. */
struct proof *bearer_proof(struct span message);

#endif
