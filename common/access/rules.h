/* rules: what a user may do with streams, topics, exchanges, transactional IDs and NATS subjects:
 *
 *     allow|deny VERB[,VERB] stream:PATTERN[@GROUP]
 *     allow|deny VERB[,VERB] topic:PATTERN
 *     allow|deny VERB[,VERB] exchange:PATTERN
 *     allow|deny VERB[,VERB] txn:PATTERN
 *     allow|deny VERB[,VERB] subject:SUBJECT[ QUEUE]
 *
 * A request may itself be about a pattern. A deny rule that covers any part of a request refuses
 * it. Otherwise it is allowed if a role allows it, or if a single allow rule covers all of it.
 * Denying `sub` for a stream denies `consume`, too. A rule about a stream covers what belongs to
 * that stream (rule_names.h). No I/O. */
#ifndef COMMON_ACCESS_RULES_H
#define COMMON_ACCESS_RULES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/access/roles.h"
#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

enum { RULES_MAX = 1000, RULES_MAX_AT_LEVEL_4 = 16, RULE_SIZE_MAX = 600 };

/* Returns NULL if the rule is valid, otherwise a short reason for people. */
const char *rule_problem(struct span text);
/* The same for all rules of a user, together with its roles and ACLs. */
const char *rules_problem(const Railgun__User *user);
/* Would a node below level 5 be unable to read these valid rules? */
bool rules_need_level_5(char *const *texts, size_t count);
bool rules_need_level_6(char *const *texts, size_t count);

enum rules_kind {
    RULES_STREAM,
    RULES_TOPIC,
    RULES_TXN,     /* the name is any text. `pub` uses the ID, and includes `sub`, which shows it */
    RULES_SUBJECT, /* name and group are a subject and a queue, as a NATS client sent them */
    RULES_EXCHANGE, /* `pub` routes messages through it, and `consume` binds something to it */
};

/* An operation on a resource, for which permission is checked. */
struct rules_wish {
    enum access_verb verb;
    enum rules_kind kind;
    struct span name;  /* a name or a valid matcher */
    struct span group; /* empty: no group */
};
/* Read a wish from "pub" and "stream:orders@billing". Returns NULL, or a reason for people. */
const char *rules_read_wish(struct span verb, struct span resource, struct rules_wish *ret_wish);

/* --- making --- */

/* Rules never change, and their references are counted. NULL stands for no rules, everywhere. */
struct rules;
/* Make rules from copies of the user's rules and ACLs; users_rules does that only once. A rule that
 * this version cannot read denies everything. */
struct rules *rules_of_user(const Railgun__User *user);
/* The same for a user who has only these rules, saved at level 5. */
struct rules *rules_new(char *const *texts, size_t count);
/* Make rules that are like `base`, but allow a subject only if `limit` allows it, too. `limit` has
 * only `subject:` rules; NULL: no limit. The caller keeps its references. */
struct rules *rules_narrow(struct rules *base, struct rules *limit);
struct rules *rules_ref(struct rules *self);
void rules_destroy(struct rules **self); /* gives up one reference */
/* Were both made from the same? */
bool rules_equal(const struct rules *a, const struct rules *b);

/* --- deciding --- */

/* `verbs`: what the roles allow. *ret_reason: the text of the rule that decided, or NULL if only
 * the roles did. `ret_reason` may be NULL.
 *
 * A user with `subject:` rules is refused every other kind, whatever `verbs` is. Other users are
 * refused a subject only by rules_narrow: their topics and streams must be checked, too. */
bool rules_allow(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                 const char **ret_reason);
/* The same with the spec of the stream or exchange, if rules_need_spec; else it may be empty. */
bool rules_allow_stream(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                        struct span spec, const char **ret_reason);
bool rules_need_spec(struct span stream);
/* Like rules_allow, for a queue or an exchange that a client calls `written`. It need not exist. */
bool rules_allow_written(const struct rules *self, uint32_t verbs, const struct rules_wish *wish,
                         struct span written, const char **ret_reason);
/* The text of a rule that denies any part of the wish, or NULL. */
const char *rules_denial(const struct rules *self, const struct rules_wish *wish);
/* The same for a whole stream, with its spec as in rules_allow_stream. */
const char *rules_stream_denial(const struct rules *self, enum access_verb verb, struct span stream,
                                struct span spec);
/* Visit the patterns of all such rules, for topics or subjects. A prefix comes without its `*`. */
typedef void rules_denial_fn(void *ud, struct span pattern, bool is_prefix);
void rules_each_denial(const struct rules *self, const struct rules_wish *wish,
                       rules_denial_fn *visit, void *ud);

/* How much a subscription to topics or subjects may get. Only here may a subject for `pub` have
 * wildcards: elsewhere they are plain words, as in NATS. */
enum rules_reach {
    RULES_NONE, /* nothing allows all of it, or one rule denies all of it */
    RULES_SOME, /* each message for which rules_denial returns NULL */
    RULES_ALL,
};
enum rules_reach rules_reach(const struct rules *self, uint32_t verbs,
                             const struct rules_wish *wish, const char **ret_reason);

/* All verbs that are allowed for this stream, or for at least one of its groups. */
uint32_t rules_verbs(const struct rules *self, uint32_t verbs, struct span stream,
                     struct span spec);
/* The verbs that any rule allows for any stream. */
uint32_t rules_stream_verbs(const struct rules *self);
/* The same, for this native group. */
uint32_t rules_group_verbs(const struct rules *self, struct span group);
/* The verbs that the user has for an ID that nobody has reserved, without a rule for it. */
uint32_t rules_open_txn_verbs(const struct rules *self, uint32_t verbs);
size_t rules_count(const struct rules *self);
/* Has the user itself a rule of this kind? One that denies? */
bool rules_have(const struct rules *self, enum rules_kind kind);
bool rules_have_deny(const struct rules *self, enum rules_kind kind);
/* Can a subject be refused, by the user's own rules or by rules_narrow? */
bool rules_judge_subjects(const struct rules *self);
/* What the user itself has reserved (reserved.h). */
const struct reserved *rules_reserved(const struct rules *self);

/* --- for people --- */

/* "pub"; "describe" for ACCESS_FREE. */
const char *rules_verb_name(enum access_verb verb);
/* "stream" */
const char *rules_kind_name(enum rules_kind kind);

#endif
