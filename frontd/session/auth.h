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
void auth_destroy(struct auth **self);

/* Returns 0 if the users are known, ERR_AGAIN if not yet, or ERR_NO_QUORUM if raftd is too late. */
int auth_users_known(const struct frontd *frontd);

/* Decide who sent this Hello, and set session->who and its namespace. Returns 0, an error of
 * auth_users_known, ERR_GOING_AWAY if the users here are outdated, or ERR_AUTH_FAILED. Then only programs on this machine are told the reason: for
 * others *ret_detail is NULL. */
int auth_greet(struct session *session, const Railgun__Hello *hello, const char **ret_detail);
/* Replace the credential by another one of the same user. Returns 0 or ERR_AUTH_FAILED. */
int auth_renew(struct session *session, const Railgun__Auth *credential);

/* May the client do this? If not, the frame is refused with DENIED. */
bool auth_allows(struct session *session, const struct frame_view *view, enum access_verb verb);

/* Like auth_allows, but the rules of the user must allow it, too. */
bool auth_allows_wish(struct session *session, const struct frame_view *view,
                      const struct rules_wish *wish);
/* May the client let the group write its dead letters into the stream that `spec` names? That
 * stream is created if it does not exist. `spec` may be NULL. */
bool auth_allows_dlq(struct session *session, const struct frame_view *view,
                     const Railgun__GroupSpec *spec);
/* Like auth_allows_wish, but the client gets no answer. */
bool auth_may(const struct session *session, const struct rules_wish *wish);
/* May the client do this with all topics that the matcher matches? */
bool auth_may_topic(const struct session *session, enum access_verb verb, struct span matcher);
/* May the client do anything with this stream? If not, the stream is not shown to it. */
bool auth_sees(const struct session *session, struct span stream);

/* The catalogue has changed: end the connections whose token was revoked, or whose user lost a
 * role or has other rules. */
void auth_catalog_changed(struct auth *self);
/* While the users are known to have changed, but not how, no token is valid here. */
void auth_freshness_changed(struct auth *self);

/* Log who asked for a change as soon as its outcome is known, at most ten times a second. Refusals
 * are logged, too, with a limit of their own. Otherwise many refusals could keep a change out of
 * the log. */
void auth_log_change(const struct session *session, struct request *request, const char *event,
                     const char *detail);
/* The request has ended: log it, if it was a change. */
void auth_log_outcome(struct auth *self, struct request *request);

#endif
