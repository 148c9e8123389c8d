/* stored: how much data there is in each namespace that has a quota. Asks all logds for the size of
 * each stream every ten seconds, and when a quota has changed, so a fast client can store somewhat
 * more than its quota allows. A stream that nobody answers for keeps its last size.
 *
 * Deleted streams refuse nothing. If a publish needs their bytes, their logds are asked to end
 * them, oldest first. Only one that does not end counts like a living stream. */
#ifndef FRONTD_STREAM_STORED_H
#define FRONTD_STREAM_STORED_H

#include <stdbool.h>

#include "common/base/span.h"
#include "common/wire/client.view.h"

#include "frontd/session/session.h"

struct stored;

struct stored *stored_new(struct frontd *frontd);

/* The catalogue has changed. */
void stored_catalog_changed(struct stored *self);
/* Check that the quota of bytes lets the frame add records to this stream. Returns a frame result:
 * ERR_AGAIN while the namespace is counted. With `may_be_done`, a refusal is TIMEOUT. A `batch`
 * that only deletes keys passes; it may be empty. */
MUST_USE int stored_admit(struct session *session, const struct frame_view *view,
                          const struct catalog_stream *stream, struct span batch, bool may_be_done);
/* Has the namespace reached its quota of bytes? */
bool stored_is_full(const struct stored *self, struct span namespace_);
/* Returns the streams, groups and bytes of a namespace that has a quota. */
struct quota_view stored_used(const struct stored *self, struct span namespace_);

/* At the quota, duplicates and unchanged timers pass, which only the stream's leader can tell.
 * Must the session's publish with this corr go there with LogPublish.at_quota? */
bool stored_lets_logd_decide(const struct session *session, uint64_t corr,
                             const struct catalog_stream *stream, struct span batch);

#endif
