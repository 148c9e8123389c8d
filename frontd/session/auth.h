/* auth: decides who a client is, and ends connections whose credential is no longer valid. Wrong,
 * unknown, expired and revoked tokens get the same answer. */
#ifndef FRONTD_SESSION_AUTH_H
#define FRONTD_SESSION_AUTH_H

#include <stdbool.h>

#include "common/access/roles.h"
#include "common/wire/client.pb-c.h"

#include "frontd/session/session.h"

struct auth;
struct auth *auth_new(struct frontd *frontd);

/* Returns 0 if the users are known, ERR_AGAIN if not yet, or ERR_NO_QUORUM if raftd is too late. */
int auth_users_known(const struct frontd *frontd);

/* Does this node refuse all credentials, because it has started without a majority? */
bool auth_is_unconfirmed(const struct frontd *frontd);
#define AUTH_UNCONFIRMED                                                                           \
    "this node has not reached a majority since its start, so it cannot check logins: use "        \
    "another node"

/* Is the connection safe from eavesdropping? Otherwise every credential is refused. */
bool auth_is_private(const struct session *session);
/* Would this client be refused unless it shows a token or another credential? */
bool auth_needs_token(const struct session *session);
/* The role of a client that needs no token and has sent none. */
const char *auth_local_role(const struct session *session);
/* Decide who sent this Hello, and set session->who and its namespace. Returns 0, an error of
 * auth_users_known or of the session's proof, ERR_GOING_AWAY if the users here may be outdated, or
 * ERR_AUTH_FAILED. Then only clients without a credential are told the reason: for others
 * *ret_detail is NULL. */
int auth_greet(struct session *session, const Railgun__Hello *hello, const char **ret_detail);
/* Replace the token by another one of the same user, or take a new proof of the same identity.
 * Returns like auth_greet. */
int auth_renew(struct session *session, const Railgun__Auth *auth);
/* For protocols with `checks_expiry` (outlet.h). Other connections end at that moment. */
bool auth_has_expired(const struct session *session);
/* Free the identity and the proof of a session that ends. */
void auth_release(struct session *session);

/* Require that the client's roles have this verb. Returns 0, or refuses the frame with DENIED. */
MUST_USE int auth_require_verb(struct session *session, const struct frame_view *view,
                               enum access_verb verb);
/* Require that the client's roles and its user's rules allow the wish. Returns 0, or refuses the
 * frame with DENIED. */
MUST_USE int auth_require(struct session *session, const struct frame_view *view,
                          const struct rules_wish *wish);
/* Refuse the frame with DENIED, and write that to the audit log. Returns FRAME_ANSWERED. */
MUST_USE int auth_refuse(struct session *session, const struct frame_view *view,
                         const struct rules_wish *wish, const char *reason);
/* Do the client's roles and its user's rules allow the wish? Nothing is logged. */
bool auth_may(const struct session *session, const struct rules_wish *wish);
/* May the client go on with this, after its rights have changed? If not, that is logged. */
bool auth_still_allows(const struct session *session, enum access_verb verb, struct span stream,
                       struct span group);
#define AUTH_RIGHT_LOST "the user's rights no longer allow it"
/* May the client publish to this topic, or subscribe to this matcher? If not, that is logged, but
 * the caller must answer. */
bool auth_allows_topic(const struct session *session, enum access_verb verb, struct span matcher);
/* The same for a topic in a frame. If the NATS gateway has folded it, that has checked the right. */
bool auth_allows_routed(const struct session *session, enum access_verb verb, struct span matcher);
/* May the client do this with the queue or exchange that AMQP's clients call `name`? `kind` is
 * RULES_STREAM or RULES_EXCHANGE. The second function logs a refusal; the caller must answer.
 * With ACCESS_FREE, they are like auth_sees. */
bool auth_may_foreign(const struct session *session, enum access_verb verb, enum rules_kind kind,
                      struct span name);
bool auth_allows_foreign(const struct session *session, enum access_verb verb, enum rules_kind kind,
                         struct span name);
/* The same for having messages passed on to an exchange. In the default exchange, the key names the
 * queue, and each message's own key could name any. */
bool auth_allows_dead_letters(const struct session *session, struct span exchange, bool has_key,
                              struct span key);
/* Has another user reserved this transactional ID or inbox, and the client's user has not? */
bool auth_is_reserved(const struct session *session, enum rules_kind kind, struct span name);
/* May the client do anything with this stream? If not, the stream is not shown to it. */
bool auth_sees(const struct session *session, struct span stream);
/* The same for an exchange. Those that AMQP does not use are shown to all. */
bool auth_sees_exchange(const struct session *session, const struct catalog_exchange *exchange);
/* Require auth_sees. Returns 0, or refuses the frame with DENIED, even if no such stream exists. */
MUST_USE int auth_require_look(struct session *session, const struct frame_view *view,
                               struct span stream);

/* The catalogue has changed: end the connections whose credential was revoked, and give the others
 * their new rights. */
void auth_catalog_changed(struct auth *self);
/* While the users are known to have changed, but not how, no token is valid here. */
void auth_freshness_changed(struct auth *self);

#endif
