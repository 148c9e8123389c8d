/* inboxes: who may use a NATS inbox without a right for its topic. An inbox with a long ID is open
 * to everybody, because the ID is its secret, until a rule of another user reserves it. After that,
 * a user may publish only to the reply subjects of the requests that it got from this frontd.
 * @thread loop */
#ifndef FRONTD_SESSION_INBOXES_H
#define FRONTD_SESSION_INBOXES_H

#include "frontd/session/session.h"

struct inboxes;
struct inboxes *inboxes_new(struct frontd *frontd);

/* Has any user of the client's namespace reserved an inbox? */
bool inboxes_any_reserved(const struct session *session);
/* Is the matcher an inbox that is open to the client? */
bool inboxes_is_open(const struct session *session, enum access_verb verb, struct span matcher);
/* The client gets these messages of an EsDeliver. */
void inboxes_note_requests(const struct session *session, struct span messages);
/* May the client publish this, because it answers a request from a reserved inbox? */
bool inboxes_await_answer(const struct session *session, struct span topic, struct span key);

#endif
