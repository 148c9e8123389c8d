/* namespace_choice: for a protocol that names its namespace only after the login (auth.c). */
#ifndef FRONTD_SESSION_NAMESPACE_CHOICE_H
#define FRONTD_SESSION_NAMESPACE_CHOICE_H

struct session;

/* Move a session that has done nothing yet to this namespace, with its user's rights there. An
 * empty name stands for the user's own namespace. Call quotas_defer before the login. Returns 0,
 * ERR_DENIED, or ERR_QUOTA if the namespace has as many connections as its quota allows. After an
 * error, the caller must close the connection. */
int auth_choose_namespace(struct session *session, const char *namespace_);

#endif
