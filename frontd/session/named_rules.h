/* named_rules: a user's rules, together with what the catalogue knows about a name: what a stream
 * belongs to, and who has reserved an ID or an inbox. */
#ifndef FRONTD_SESSION_NAMED_RULES_H
#define FRONTD_SESSION_NAMED_RULES_H

#include "common/access/rules.h"

#include "frontd/session/session.h"

/* The subjects for messages that JetStream gives up. STREAM.CONSUMER follows. */
#define ADVISORY_TERMINATED "$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED."
#define ADVISORY_SPENT      "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES."

/* It borrows everything. */
struct named_rules {
    struct rules *rules; /* may be NULL */
    const struct catalog *catalog;
    struct span namespace_;
    bool has_checked_subjects; /* see subject_rights_stand_alone */
};

struct named_rules named_rules_of(const struct session *session);
/* Like rules_allow and rules_verbs. Only the first lets a deny follow a group's dead letters: the
 * verbs are those that the user has once no group sends any. */
bool named_rules_allow(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                       const char **ret_reason);
uint32_t named_rules_verbs(struct named_rules self, uint32_t verbs, struct span stream);
/* Like rules_allow_written. */
bool named_rules_allow_written(struct named_rules self, uint32_t verbs,
                               const struct rules_wish *wish, struct span written,
                               const char **ret_reason);
/* Is any stream of the namespace a queue? */
bool named_rules_have_queues(struct named_rules self);
/* Is it the stream of AMQP's dead letters, or its table of timers? A writer of these could
 * publish to every exchange. In a namespace with queues, these names are also kept free for it. */
bool named_rules_is_relay(struct named_rules self, struct span stream);
/* Could the user read that stream, if it existed? */
bool named_rules_read_relay(struct named_rules self, uint32_t verbs);
#define RELAY_IS_CLOSED "only the AMQP gateway writes to this stream"
/* Does a rule or an ACL deny this wish about a stream? A missing right is no denial. */
bool named_rules_deny(struct named_rules self, const struct rules_wish *wish);
/* Is the verb denied for the stream that stores this subject? */
bool named_rules_deny_stored(struct named_rules self, enum access_verb verb, struct span subject);
/* Why reading is denied for a stream whose given-up messages would be announced to this valid
 * matcher, or NULL. Streams always store those advisories, so a deny must follow them. */
const char *named_rules_given_up_denial(struct named_rules self, struct span matcher);
/* Has another user reserved this ID or inbox, and this user has not? */
bool named_rules_is_reserved(struct named_rules self, enum rules_kind kind, struct span name);
/* Is the wish about an inbox that needs no right, because its ID is a secret? */
bool named_rules_is_open_inbox(struct named_rules self, const struct rules_wish *wish);

#endif
