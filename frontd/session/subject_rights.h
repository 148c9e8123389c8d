/* subject_rights: what `subject:` rules allow a NATS client. They are its user's own, or narrow the
 * user's rights for one login.
 *
 * The gateway checks each command against them. If they are the user's own, nothing else judges the
 * command: the frames that the gateway makes of it may use all topics, and JetStream's streams. */
#ifndef FRONTD_SESSION_SUBJECT_RIGHTS_H
#define FRONTD_SESSION_SUBJECT_RIGHTS_H

#include "frontd/session/session.h"

/* Must the gateway check subjects? If not, it may allow all. */
static inline bool subject_rights_apply(const struct session *session)
{
    return session->who.rules != NULL && rules_judge_subjects(session->who.rules);
}

/* Is this a NATS connection of a user with `subject:` rules? */
bool subject_rights_stand_alone(const struct session *session);
/* What the frames of such a connection may do with a stream, which need not exist. */
uint32_t subject_rights_stream_verbs(const struct catalog *catalog, struct span namespace_,
                                     struct span name);

/* Why the client may not publish to this subject; NULL: it may. Wildcards count as plain words. */
const char *subject_rights_problem(const struct session *session, struct span subject);
/* May it publish to all subjects that match these wildcards? */
bool subject_rights_cover(const struct session *session, struct span subject);

#endif
