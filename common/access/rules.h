/* rules: what a user may do with which streams and topics:
 *
 *     allow|deny VERB[,VERB] stream:PATTERN[@GROUP]
 *     allow|deny VERB[,VERB] topic:PATTERN
 *
 * A pattern is a matcher (common/base/topic.h). A request may itself be about a pattern, such as a
 * subscription. A deny rule that covers any part of a request refuses it. Otherwise it is allowed
 * if a role allows it, or if a single allow rule covers all of it. Denying `sub` for a stream
 * denies `consume`, too. No I/O. */
#ifndef COMMON_ACCESS_RULES_H
#define COMMON_ACCESS_RULES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/access/roles.h"
#include "common/base/span.h"

enum { RULES_MAX = 16, RULE_SIZE_MAX = 600 };

/* Returns NULL if the rule is valid, otherwise a short reason for people. */
const char *rule_problem(struct span text);

enum rules_kind { RULES_STREAM, RULES_TOPIC };

/* An operation on a resource, for which permission is checked. */
struct rules_wish {
    enum access_verb verb;
    enum rules_kind kind;
    struct span name;  /* a name or a valid matcher */
    struct span group; /* empty: no group */
};
/* Read a wish from "pub" and "stream:orders@billing". Returns NULL, or a reason for people. */
const char *rules_read_wish(struct span verb, struct span resource, struct rules_wish *ret_wish);

struct rules;
/* Make rules from copies of these texts. Returns NULL if `count` is 0. A rule that this version
 * cannot read denies everything. */
struct rules *rules_new(char *const *texts, size_t count);
void rules_destroy(struct rules **self); /* accepts NULL */
/* Were the rules made from these texts? `self` may be NULL. */
bool rules_are(const struct rules *self, char *const *texts, size_t count);

/* `verbs`: what the roles allow. *ret_reason: the text of the rule that decided, or NULL if only
 * the roles did. `self` and `ret_reason` may be NULL. */
bool rules_allow(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                 const char **ret_reason);
/* All verbs that are allowed for this stream, or for at least one of its groups. */
uint32_t rules_verbs(const struct rules *self, uint32_t verbs, struct span stream);
/* The verbs that any rule allows for any stream. `self` may be NULL. */
uint32_t rules_stream_verbs(const struct rules *self);

/* Why rule number `index` may not do what its author means, for people; NULL: it looks right. All
 * rules must be valid. */
const char *rules_warning(const struct rules *self, uint32_t verbs, size_t index);
/* "pub"; "describe" for ACCESS_FREE. */
const char *rules_verb_name(enum access_verb verb);

#endif
