/* audit: the log lines that say who did what, or tried to (docs/operate/security.md, "Audit log").
 * Refusals and changes have separate limits for each user, so that no flood hides what others do.
 * What is over a limit is counted. */
#ifndef FRONTD_SESSION_AUDIT_H
#define FRONTD_SESSION_AUDIT_H

#include "common/access/rules.h"

#include "frontd/session/proof.h"

struct audit_log;
struct audit_log *audit_log_new(struct frontd *frontd);

/* In all functions, `about` is the stream or topic; it may be NULL. Texts may come from clients. */
void audit_refusal(const struct session *session, const char *event, const struct rules_wish *about,
                   const char *detail);
void audit_denial(const struct session *session, const struct rules_wish *about,
                  const char *detail);
void audit_login_refusal(const struct session *session, struct proved *proved);

/* Log a change as soon as its outcome is known, even if its client has gone by then. */
void audit_change(const struct session *session, struct request *request, const char *event,
                  const struct rules_wish *about, const char *detail);
/* Add an item to the change. Many items take several lines, unless the change is refused. */
void audit_item(struct request *request, struct span item);
/* The request of audit_change was an Ensure with this EnsureOk. It is logged with its differences,
 * or not at all if it has changed nothing. */
void audit_ensured(struct request *request, struct span answer);
/* The request was an Erase with this EraseOk. It is logged with its count and its number. */
void audit_erased(struct request *request, struct span answer);
/* The change is stored, and can no longer fail. Log it as soon as the bus has sent what is queued,
 * and before the line of any later outcome. */
void audit_stored(struct audit_log *self, struct request *request);
/* The request has ended: log it, if it was a change. */
void audit_outcome(struct audit_log *self, struct request *request);

#endif
