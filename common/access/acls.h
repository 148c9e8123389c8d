/* acls: what Kafka's ACLs (UserAcl in client.proto) allow and deny. Their operations are finer than
 * the verbs of rules, so they have an index of their own. All numbers are Kafka's. No I/O. */
#ifndef COMMON_ACCESS_ACLS_H
#define COMMON_ACCESS_ACLS_H

#include <stdbool.h>

#include "common/access/roles.h"
#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

enum { ACL_NAME_SIZE_MAX = 1024 }; /* of a resource or a principal */
#define ACL_CLUSTER_NAME "kafka-cluster"

enum { ACL_ANY = 1 }; /* in a filter, for each of the four numbers */
enum acl_resource {
    ACL_TOPIC = 2,
    ACL_GROUP,
    ACL_CLUSTER,
    ACL_TRANSACTIONAL_ID,
    ACL_TOKEN,
    ACL_USER
};
enum acl_pattern { ACL_MATCH = 2, ACL_LITERAL, ACL_PREFIXED };
enum acl_permission { ACL_DENY = 2, ACL_ALLOW };
enum acl_operation {
    ACL_BY_VERB = 0, /* the request is not one of Kafka's */
    ACL_ALL = 2,
    ACL_READ,
    ACL_WRITE,
    ACL_CREATE,
    ACL_DELETE,
    ACL_ALTER,
    ACL_DESCRIBE,
    ACL_CLUSTER_ACTION,
    ACL_DESCRIBE_CONFIGS,
    ACL_ALTER_CONFIGS,
    ACL_IDEMPOTENT_WRITE,
    ACL_CREATE_TOKENS,
    ACL_DESCRIBE_TOKENS,
    ACL_TWO_PHASE_COMMIT,
};

/* The verb of a wish (rules.h) for one of Kafka's requests. Roles and rules judge it by `verb`, and
 * ACLs by the operation. For ACCESS_FREE, any role or any rule for the stream is enough. */
enum { ACL_VERB_SHIFT = 8, ACL_VERB_MASK = 0xf << ACL_VERB_SHIFT };
static inline enum access_verb acl_verb(uint32_t verb, enum acl_operation operation)
{
    return (enum access_verb)(verb | (uint32_t) operation << ACL_VERB_SHIFT);
}

/* --- one ACL --- */

/* Returns NULL if the ACL can be enforced, otherwise a short reason for people. */
const char *acl_problem(const Railgun__UserAcl *acl);
/* Append "allow Read on Topic prefix red-", and " for User:NAME" if it names a principal. */
void acl_describe(const Railgun__UserAcl *acl, struct buf *out);
/* Does it reserve the transactional IDs that it names? */
bool acl_reserves(const Railgun__UserAcl *acl);

/* --- those of a user --- */

struct acls;
/* Copies what it needs. Returns NULL if the user has no ACLs; all functions accept that. An ACL
 * that this version cannot read denies everything. */
struct acls *acls_new(const Railgun__User *user);
void acls_destroy(struct acls **self);

enum acl_verdict { ACL_SILENT, ACL_ALLOWS, ACL_DENIES };

/* Judge as Kafka does. Unless the verdict is ACL_SILENT, *ret_reason is set to a constant text.
 * `ret_reason` may be NULL. */
enum acl_verdict acls_ask(const struct acls *self, enum acl_resource type, struct span name,
                          enum acl_operation operation, const char **ret_reason);
/* The same for a request about a stream. `topic` is Kafka's name, and `group` the native one.
 *
 *     topic   group   the operation is needed for
 *     name    empty   the topic; Create may also be allowed for the cluster
 *     name    name    the group; the topic needs Read, or Describe if that is the operation
 *     "#"     name    the group
 *     "#"     empty   the cluster; Write on any topic stands in for IdempotentWrite
 *
 * Only ACL_BY_VERB looks at `verb`: pub is Write, sub and consume are Read, and ACCESS_FREE is
 * Describe. The others can do more than any one operation, so they need All. */
enum acl_verdict acls_judge(const struct acls *self, enum access_verb verb,
                            enum acl_operation operation, struct span topic, struct span group,
                            const char **ret_reason);
/* Is anything denied for topics or groups? */
bool acls_have_deny(const struct acls *self);

#endif
