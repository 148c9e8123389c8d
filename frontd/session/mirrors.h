/* mirrors: who may change mirrors, copies and frozen streams, and what a copier may do. The secret
 * of a mirror goes only to pushd. */
#ifndef FRONTD_SESSION_MIRRORS_H
#define FRONTD_SESSION_MIRRORS_H

#include "common/wire/client.pb-c.h"

#include "frontd/catalog/catalog.h"
#include "frontd/session/session.h"

/* The checks return 0 or FRAME_ANSWERED. */

/* Check each frame of a copier, and the Ensure, Delete and Lock of other clients. */
MUST_USE int mirrors_check_frame(struct session *session, const struct frame_view *view);
/* Check the settings of mirrors, copies and frozen streams in an Ensure. */
MUST_USE int mirrors_check_ensure(struct session *session, const struct frame_view *view,
                                  const Railgun__Ensure *ensure);

/* Append the mirrors of all namespaces to a PushPage. */
void mirrors_append(const struct catalog *catalog, struct buf *out);

#endif
