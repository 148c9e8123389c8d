/* spec_rights: the rights that the content of a specification needs, beyond the verb of its frame.
 * Some settings remove records or positions, and dead letters copy records to another stream. */
#ifndef FRONTD_SESSION_SPEC_RIGHTS_H
#define FRONTD_SESSION_SPEC_RIGHTS_H

#include <stdbool.h>

#include "common/gateways/jet_config.h"
#include "common/wire/client.pb-c.h"

#include "frontd/session/session.h"

/* May the client let this group write its dead letters into the stream that `spec` names? If not,
 * the frame is refused with DENIED. All texts and `spec` may be NULL. */
bool spec_rights_allow_dlq(struct session *session, const struct frame_view *view,
                           const char *stream, const char *group, const Railgun__GroupSpec *spec);

/* The same for a push consumer's new deliver_subject, whose subscribers get the records. */
bool spec_rights_allow_delivery(struct session *session, const struct frame_view *view,
                                const char *stream, const char *group,
                                const Railgun__GroupSpec *spec);

/* Earlier releases ignore a filter, and take a keyed group for an exclusive one. If one may still
 * run, the frame with such a `spec` (may be NULL) is refused with UNSUPPORTED. */
bool spec_rights_allow_keys(struct session *session, const struct frame_view *view,
                            const Railgun__GroupSpec *spec);

/* For a client without the verb `manage`: may it send this Ensure, whose names are valid? If not,
 * the frame is refused. Limits that remove records are not checked here: raftd refuses them without
 * allow_data_loss. */
bool spec_rights_allow_change(struct session *session, const struct frame_view *view,
                              const Railgun__Ensure *ensure);

/* The same for a stream's newer settings. A stream gets what is published to its subjects, so
 * the user's rules must allow subscribing to them. */
bool spec_rights_allow_subjects(struct session *session, const struct frame_view *view,
                                const Railgun__StreamSpec *spec);

/* JetStream keeps the jobs that a queue gives up in a stream whose name has DEAD_SUFFIX, and which
 * has belongs_to_queue. */
bool spec_names_dead_of(struct span name, struct span queue);
bool spec_is_dead_of_queue(const struct catalog_stream *stream); /* accepts NULL */
/* Has JetStream given the group with this specification the queue's dead letters? */
bool spec_uses_dead(struct span queue, struct span spec);
/* Does it look like the dead letters that version 0.2.0 made, without a mark? It may be NULL. */
bool spec_is_unmarked_dead(const struct session *session, const struct catalog_stream *dead,
                           struct span queue);
/* Has the cluster this level, or can raftd raise it by itself? */
bool spec_rights_allow_level(struct session *session, const struct frame_view *view, uint32_t level,
                             const char *feature);

#endif
