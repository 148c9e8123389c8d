/* pushes: who may make, change and consume a push, and what clients are told about one. A push
 * reads with the rights that its maker has now. Its secrets go only to pushd. */
#ifndef FRONTD_SESSION_PUSHES_H
#define FRONTD_SESSION_PUSHES_H

#include <stdbool.h>

#include "common/wire/client.pb-c.h"

#include "frontd/catalog/catalog.h"
#include "frontd/session/session.h"

bool pushes_is_in_spec(struct span group_spec);
bool pushes_posts_batches(const struct catalog_group *group);

/* Check the rights for an Ensure that has a PushSpec. Returns 0 or FRAME_ANSWERED. */
MUST_USE int pushes_check_ensure(struct session *session, const struct frame_view *view,
                                 const Railgun__Ensure *ensure);
/* Append that Ensure with the client's user as the maker. */
void pushes_pack_ensure(const struct session *session, const Railgun__Ensure *ensure,
                        struct buf *out);
/* May this consumer be a member? Only pushd joins a push, and it joins nothing else. `group`
 * may be NULL. */
bool pushes_allow_member(const struct session *session, const struct catalog_stream *stream,
                         const struct catalog_group *group, struct span consumer);

/* Append what the catalogue knows about a push to a GroupInfo or ListItem. `group` may be NULL, or
 * no push. */
void pushes_append_info(const struct frontd *frontd, const struct catalog_stream *stream,
                        const struct catalog_group *group, struct buf *out);
void pushes_append_item(const struct frontd *frontd, struct span namespace_,
                        const struct catalog_group *group, struct buf *out);
/* From `start` on, `out` has a GroupInfo with logd's `numbers`, but without push_answer. That may
 * quote records: append it to the error if the client may read them. */
void pushes_finish_info(const struct session *session, struct span numbers, size_t start,
                        struct buf *out);
/* From `start` on, `out` has a ListItem: the fields `own` from the catalogue, then those of logd.
 * Append the state that counts. */
void pushes_finish_item(struct span own, size_t start, struct buf *out);

/* Answer a List with `to_serve`. Returns a frame result. */
MUST_USE int pushes_answer_pushd(struct session *session, const struct frame_view *view,
                                 const Railgun__PushQuery *query);

#endif
