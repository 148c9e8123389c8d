/* certificate: the login with a client certificate. */
#ifndef FRONTD_LOGIN_CERTIFICATE_H
#define FRONTD_LOGIN_CERTIFICATE_H

#include "frontd/session/proof.h"

/* For a client that has sent no other credential. Returns NULL if it has shown no certificate. */
struct proof *certificate_proof_new(const struct session *session);

#endif
