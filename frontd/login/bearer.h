/* bearer: the proof for a token of oidc.issuer, in every protocol. The token proves oidc:SUBJECT if
 * that is bound, and otherwise one of its claims (claims.h). It comes by SASL OAUTHBEARER
 * (RFC 7628), or in the place of a user's token. */
#ifndef FRONTD_LOGIN_BEARER_H
#define FRONTD_LOGIN_BEARER_H

#include "common/wire/client.pb-c.h"

#include "frontd/session/proof.h"

/* Read OAUTHBEARER's first message. Appends whom it wants to act as, if it says so. Returns the
 * token, which is empty if the message is invalid. */
struct span bearer_read(struct span message, struct buf *acts_as);

/* Copies the message. Only for a frontd that has an issuer. */
struct proof *bearer_proof(struct span message);

/* The largest frame before Hello is answered. A token of an issuer may list many groups. */
static inline uint32_t bearer_hello_bytes_max(const struct settings *settings)
{
    return settings->oidc.issuer[0] != '\0' ? 16 << 10 : FRAME_SIZE_MAX_PRE_AUTH;
}

/* Does this frontd have an issuer, and does the text have the form of a JWT? */
bool bearer_is_token(const struct frontd *frontd, struct span text);

/* Call this before the credential of a Hello or Auth is checked. If it is a JWT, the session is
 * offered its proof. `auth` may be NULL. */
void bearer_offer(struct session *session, const Railgun__Auth *auth);
/* Call this after that check, unless the frame must wait. */
void bearer_withdraw(struct session *session);

#endif
