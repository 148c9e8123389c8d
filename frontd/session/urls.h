/* urls: the path of a webhook is often its only secret. So a user who may not manage a push or a
 * mirror gets its URL only up to the host (common/wire/cut_url.h). Every answer passes here. */
#ifndef FRONTD_SESSION_URLS_H
#define FRONTD_SESSION_URLS_H

#include "frontd/session/session.h"

/* Returns the body of the frame `field` as this client may see it: `body` itself, or bytes in the
 * empty buffer `room`. */
struct span urls_hide(const struct session *session, uint32_t field, struct span body,
                      struct buf *room);

#endif
