/* named_rules: a user's rules, together with what the catalogue knows about a name: what a stream
 * belongs to, and who has reserved an ID or an inbox. */
#ifndef FRONTD_SESSION_NAMED_RULES_H
#define FRONTD_SESSION_NAMED_RULES_H

#include "common/access/rules.h"

#include "frontd/session/session.h"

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
/* Has another user reserved this ID or inbox, and this user has not? */
bool named_rules_is_reserved(struct named_rules self, enum rules_kind kind, struct span name);
/* Is the wish about an inbox that needs no right, because its ID is a secret? */
bool named_rules_is_open_inbox(struct named_rules self, const struct rules_wish *wish);

#endif
