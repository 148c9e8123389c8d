/* quotas: the connections and the rate of publishing that the quotas of namespaces allow on this
 * node. They hold for users without the role operator. Operators and programs on this machine are
 * neither limited nor counted. */
#ifndef FRONTD_SESSION_QUOTAS_H
#define FRONTD_SESSION_QUOTAS_H

#include <stdint.h>

#include "frontd/session/session.h"

struct quotas;

struct quotas *quotas_new(struct frontd *frontd);

/* Call it when the client and its namespace are known. Returns 0, or ERR_QUOTA if the namespace has
 * too many connections, or no room for this viewer. */
int quotas_enter(struct quotas *self, struct session *session);
void quotas_leave(struct session *session);
/* Call it before the login of a client that names its namespace only later. The client counts for
 * no quota until quotas_leave. */
void quotas_defer(struct quotas *self, struct session *session);
/* The client may have become an operator, or ceased to be one. It stays, even above the quota. */
void quotas_rights_changed(struct quotas *self, struct session *session);
/* May this session wait for messages over HTTP? The last quarter of the connections may not. */
bool quotas_allow_viewer(const struct session *session);
/* How many connections count towards the quota of this namespace. */
uint64_t quotas_connections(const struct quotas *self, struct span namespace_);

/* The window for Publish frames of a new client: as many bytes as the quota allows in a second, but
 * enough for the largest record. It is small because acknowledgements wait behind these frames. */
uint64_t quotas_publish_window(struct session *session);
/* This client's share of the allowed rate, in bytes a second; 0: no limit. */
uint64_t quotas_publish_rate(const struct session *session);
/* The catalogue has changed: tell the clients their new share if the allowed rate is another. */
void quotas_catalog_changed(struct quotas *self);
/* May the session publish this frame now? Returns a frame result. A frame over the rate waits, and
 * is refused when it has waited for the request timeout. */
MUST_USE int quotas_check_publish(struct session *session, const struct frame_view *view);
/* How long would a frame wait that the session publishes now? */
uint64_t quotas_wait_ms(const struct session *session);
/* Count the bytes of a frame that the session has published. */
void quotas_published(struct session *session, size_t bytes);

#endif
