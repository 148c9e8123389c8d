/* named_rules: a user's rules, applied to both names of a stream. If the stream of a Kafka topic has
 * a mapped name, rules about the topic's name count, too. A deny for either name wins. */
#ifndef FRONTD_SESSION_NAMED_RULES_H
#define FRONTD_SESSION_NAMED_RULES_H

#include "common/access/rules.h"

#include "frontd/session/session.h"

/* It borrows everything. */
struct named_rules {
    const struct rules *rules; /* may be NULL */
    const struct catalog *catalog;
    struct span namespace_;
};

struct named_rules named_rules_of(const struct session *session);
/* Like rules_allow and rules_verbs. */
bool named_rules_allow(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                       const char **ret_reason);
uint32_t named_rules_verbs(struct named_rules self, uint32_t verbs, struct span stream);

#endif
