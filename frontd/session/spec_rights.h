/* spec_rights: the rights that the content of a specification needs, beyond the verb of its frame.
 * Some settings remove records or positions, and dead letters copy records to another stream. */
#ifndef FRONTD_SESSION_SPEC_RIGHTS_H
#define FRONTD_SESSION_SPEC_RIGHTS_H

#include <stdbool.h>

#include "common/gateways/jet_config.h"
#include "common/wire/client.pb-c.h"

#include "frontd/session/session.h"

/* The checks return 0 or FRAME_ANSWERED. Their texts and specifications may be NULL. */

/* Check that the group may write its dead letters into the stream that `spec` names. */
MUST_USE int spec_rights_check_dlq(struct session *session, const struct frame_view *view,
                                   const char *stream, const char *group,
                                   const Railgun__GroupSpec *spec);
/* Check a push consumer's new deliver_subject, whose subscribers get the records. */
MUST_USE int spec_rights_check_delivery(struct session *session, const struct frame_view *view,
                                        const char *stream, const char *group,
                                        const Railgun__GroupSpec *spec);
/* Check the Ensure of a client that lacks the verb `manage`. The names must be valid. Limits that
 * remove records are not checked here: raftd refuses them without allow_data_loss. */
MUST_USE int spec_rights_check_change(struct session *session, const struct frame_view *view,
                                      const Railgun__Ensure *ensure);
/* Check a stream's subjects. The stream gets what is published to them, so the user's rules must
 * allow subscribing to them. */
MUST_USE int spec_rights_check_subjects(struct session *session, const struct frame_view *view,
                                        const Railgun__StreamSpec *spec);

/* JetStream keeps the jobs that a queue gives up in a stream whose name has DEAD_SUFFIX, and which
 * has belongs_to_queue. */
bool spec_names_dead_of(struct span name, struct span queue);
bool spec_is_dead_of_queue(const struct catalog_stream *stream); /* accepts NULL */
/* Has JetStream given the group with this specification the queue's dead letters? */
bool spec_uses_dead(struct span queue, struct span spec);
/* Does the stream `dead` (may be NULL) look like the queue's dead letters? Those that were created
 * at level 3 lack belongs_to_queue. */
bool spec_is_unmarked_dead(const struct session *session, const struct catalog_stream *dead,
                           struct span queue);

#endif
