/* reply_rule: `allow pub subject:$REPLY` lets a NATS client answer the messages that it got. That
 * is allow_responses in NATS. No I/O. */
#ifndef COMMON_ACCESS_REPLY_RULE_H
#define COMMON_ACCESS_REPLY_RULE_H

#include "common/access/rules.h"

/* Has the user itself this rule? It looks at all rules. */
bool reply_rule_is_in(const struct rules *rules);

struct reply_rights {
    bool of_user;  /* it has the rule; deny rules still win */
    bool of_login; /* the limit of rules_narrow does not apply to answers */
};
/* May the client publish to the reply subject of a message that it got? */
bool reply_rule_allows(const struct rules *rules, struct reply_rights rights, struct span subject);

#endif
