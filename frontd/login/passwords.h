/* passwords: the proofs of PLAIN, SCRAM and NATS's user and password.
 *
 * After failures, all passwords from that address pause before they are looked at. If only wrong
 * ones did, a guesser would not wait for the answer. Tokens never pause. */
#ifndef FRONTD_LOGIN_PASSWORDS_H
#define FRONTD_LOGIN_PASSWORDS_H

#include "common/access/binding.h"

#include "frontd/session/proof.h"

struct passwords *passwords_new(struct frontd *frontd);
void passwords_catalog_changed(struct passwords *self);
/* Has any user a binding of this kind? All are looked at only once after a change. */
bool passwords_kind_is_bound(struct passwords *self, enum binding_kind kind);
/* How many logins have timed out or were turned away lately; 0 unless that keeps happening. */
uint64_t passwords_lost_logins(const struct passwords *self);

/* Do this name and password of a RabbitMQ client count as no login? `guest`, `guest` does. If
 * logins are off (insecure_listen), any name and password do, except a token. A bound name never
 * does. */
bool passwords_are_no_login(const struct session *session, struct span name, struct span password);

/* Offer the session a name and a password. Returns false instead if they cannot be that, such as a
 * token: then the password belongs into Hello. */
bool passwords_offer(struct session *session, struct span name, struct span password);

/* Take a message of SCRAM. The first one offers a proof to the session, which must have none.
 * Returns true if `answer` has got a challenge. Otherwise the exchange is over, or malformed. */
bool passwords_take_scram(struct session *session, uint32_t bits, struct span message,
                          struct buf *answer);
/* The server's last message, after that proof was accepted. */
struct span passwords_scram_signature(const struct session *session);

#endif
