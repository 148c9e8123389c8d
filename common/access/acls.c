/* acls: see the header. A decision takes one lookup for the name, and one for each length that a
 * prefix has. Must never allow more than Kafka does. */
#include "common/access/acls.h"

#include "common/access/rule_names.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/gateways/kafka_group.h"

#define BIT(operation) (UINT32_C(1) << (operation))

/* Sets of operations. */
struct grant {
    uint32_t allowed;
    uint32_t denied;
};

struct entry {
    struct grant literal;
    struct grant prefixed;
    struct grant hashed;    /* `name` is the native name of a long group */
    uint32_t denied_if_cut; /* by the prefixes that begin with this name */
    char name[];
};

/* The ACLs for one type of resource. */
struct index {
    struct hash *entries; /* NULL while there are none */
    struct grant all;     /* of the name "*" */
    struct grant some;    /* of any name */
    uint32_t *lengths;    /* of the prefixes, each once */
    size_t length_count;
    size_t length_capacity;
};

struct acls {
    struct index types[ACL_USER + 1];
    bool writes; /* to some topic */
};

/* --- one ACL --- */

static const char *numbers_problem(const Railgun__UserAcl *acl)
{
    if (acl->resource_type < ACL_TOPIC || acl->resource_type > ACL_USER) {
        return "the resource type is not valid";
    }
    if (acl->pattern_type != ACL_LITERAL && acl->pattern_type != ACL_PREFIXED) {
        return "the pattern type must be literal or prefixed";
    }
    if (acl->operation < ACL_ALL || acl->operation > ACL_TWO_PHASE_COMMIT) {
        return "the operation is not valid";
    }
    return acl->permission != ACL_ALLOW && acl->permission != ACL_DENY
               ? "the permission must be allow or deny"
               : NULL;
}

static bool is_name(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < ' ' || text.data[i] == 0x7f) {
            return false;
        }
    }
    return text.size != 0 && text.size <= ACL_NAME_SIZE_MAX;
}

const char *acl_problem(const Railgun__UserAcl *acl)
{
    struct span resource = span_or_empty(acl->resource);
    if (!is_name(resource) || (acl->principal != NULL && !is_name(span_of(acl->principal)))) {
        return "the name of a resource or a principal must be 1 to 1,024 bytes of printable text";
    }
    if (span_is(span_or_empty(acl->principal), "*")) {
        return "User:* is not supported: add the ACL for each user";
    }
    if (acl->resource_type == ACL_CLUSTER && !span_is(resource, ACL_CLUSTER_NAME)) {
        return "the name of the cluster must be " ACL_CLUSTER_NAME;
    }
    return numbers_problem(acl);
}

void acl_describe(const Railgun__UserAcl *acl, struct buf *out)
{
    static const char *const types[] = {"Topic",           "Group",           "Cluster",
                                        "TransactionalId", "DelegationToken", "User"};
    static const char *const operations[] = {"All",
                                             "Read",
                                             "Write",
                                             "Create",
                                             "Delete",
                                             "Alter",
                                             "Describe",
                                             "ClusterAction",
                                             "DescribeConfigs",
                                             "AlterConfigs",
                                             "IdempotentWrite",
                                             "CreateTokens",
                                             "DescribeTokens",
                                             "TwoPhaseCommit"};
    if (numbers_problem(acl) != NULL) {
        buf_append_text(out, "an ACL of an unknown kind");
        return;
    }
    buf_printf(out, "%s %s on %s %s%s", acl->permission == ACL_ALLOW ? "allow" : "deny",
               operations[acl->operation - ACL_ALL], types[acl->resource_type - ACL_TOPIC],
               acl->pattern_type == ACL_PREFIXED ? "prefix " : "", or_empty(acl->resource));
    if (acl->principal != NULL) {
        buf_printf(out, " for User:%s", acl->principal);
    }
}

static bool is_wildcard(const Railgun__UserAcl *acl)
{
    return acl->pattern_type == ACL_LITERAL && span_is(span_or_empty(acl->resource), "*");
}

bool acl_reserves(const Railgun__UserAcl *acl)
{
    return acl->resource_type == ACL_TRANSACTIONAL_ID && acl->permission == ACL_ALLOW &&
           (acl->operation == ACL_WRITE || acl->operation == ACL_ALL) && acl->resource != NULL &&
           !is_wildcard(acl);
}

/* --- the index --- */

/* Allowing an operation may imply another one; denying it never does. */
static struct grant grant_of(const Railgun__UserAcl *acl)
{
    uint32_t set = acl->operation == ACL_ALL ? UINT32_MAX : BIT(acl->operation);
    if (acl->permission == ACL_DENY) {
        return (struct grant){.denied = set};
    }
    if ((set & (BIT(ACL_READ) | BIT(ACL_WRITE) | BIT(ACL_DELETE) | BIT(ACL_ALTER))) != 0) {
        set |= BIT(ACL_DESCRIBE);
    }
    if ((set & BIT(ACL_ALTER_CONFIGS)) != 0) {
        set |= BIT(ACL_DESCRIBE_CONFIGS);
    }
    return (struct grant){.allowed = set};
}

static void grant_add(struct grant *self, struct grant more)
{
    self->allowed |= more.allowed;
    self->denied |= more.denied;
}

/* Find or make it. */
static struct entry *entry_of(struct index *self, struct span name)
{
    self->entries = self->entries != NULL ? self->entries : hash_new();
    struct entry *entry = hash_get(self->entries, name);
    if (entry == NULL) {
        entry = mem_new(sizeof(*entry) + name.size + 1);
        span_copy(entry->name, name);
        (void) hash_put(self->entries, span_of(entry->name), entry); /* the name is free */
    }
    return entry;
}

static void index_add(struct index *self, const Railgun__UserAcl *acl)
{
    struct span name = span_of(acl->resource);
    bool is_prefix = acl->pattern_type == ACL_PREFIXED;
    grant_add(&self->some, grant_of(acl));
    if (is_wildcard(acl)) {
        grant_add(&self->all, grant_of(acl));
        return;
    }
    LOCAL_BUF(native);
    if (acl->resource_type == ACL_GROUP && !is_prefix && kafka_group_is_long(name)) {
        kafka_group_native(&native, name);
        name = buf_span(&native);
    }
    if (acl->resource_type == ACL_GROUP && is_prefix && name.size >= GROUP_CUT_SIZE) {
        entry_of(self, span_make(name.data, GROUP_CUT_SIZE))->denied_if_cut |= grant_of(acl).denied;
    }
    struct entry *entry = entry_of(self, name);
    struct grant *whole = native.size != 0 ? &entry->hashed : &entry->literal;
    grant_add(is_prefix ? &entry->prefixed : whole, grant_of(acl));
    if (is_prefix && !search_u32(self->lengths, self->length_count, (uint32_t) name.size)) {
        MEM_GROW(self->lengths, self->length_count, self->length_capacity, 4);
        self->lengths[self->length_count++] = (uint32_t) name.size;
    }
}

static bool allows_some(const struct index *self, enum acl_operation operation);

struct acls *acls_new(const Railgun__User *user)
{
    if (user->n_acls == 0) {
        return NULL;
    }
    struct acls *self = MEM_NEW(struct acls);
    for (size_t i = 0; i < user->n_acls; i++) {
        if (acl_problem(user->acls[i]) == NULL) {
            index_add(&self->types[user->acls[i]->resource_type], user->acls[i]);
            continue;
        }
        for (size_t type = ACL_TOPIC; type <= ACL_USER; type++) {
            self->types[type].all.denied = self->types[type].some.denied = UINT32_MAX;
        }
    }
    self->writes = allows_some(&self->types[ACL_TOPIC], ACL_WRITE);
    return self;
}

void acls_destroy(struct acls **self)
{
    for (size_t type = ACL_TOPIC; *self != NULL && type <= ACL_USER; type++) {
        hash_destroy_all(&(*self)->types[type].entries);
        mem_free((*self)->types[type].lengths);
    }
    MEM_FREE(*self);
}

/* What "*" and the prefixes of this name grant. */
static struct grant find_prefixes(const struct index *self, struct span name)
{
    struct grant grant = self->all;
    for (size_t i = 0; i < self->length_count; i++) {
        const struct entry *entry =
            self->lengths[i] <= name.size
                ? hash_get(self->entries, span_make(name.data, self->lengths[i]))
                : NULL;
        if (entry != NULL) {
            grant_add(&grant, entry->prefixed);
        }
    }
    return grant;
}

static struct grant find_name(const struct index *self, struct span name)
{
    struct grant grant = find_prefixes(self, name);
    const struct entry *entry = self->entries != NULL ? hash_get(self->entries, name) : NULL;
    if (entry != NULL) {
        grant_add(&grant, entry->literal);
    }
    return grant;
}

static bool is_matcher(struct span name)
{
    return span_find(name, '#') != name.size || span_find(name, '*') != name.size;
}

/* A matcher counts as all names. */
static struct grant find_matcher(const struct index *self, struct span name)
{
    return is_matcher(name) ? (struct grant){self->all.allowed, self->some.denied}
                            : find_name(self, name);
}

/* The native name of a long group keeps only its start (common/gateways/kafka_group.h). Then each
 * prefix that might match denies, but only those that surely match allow. */
static struct grant find_group(const struct index *self, struct span native)
{
    LOCAL_BUF(room);
    const struct group_names names = group_names_of(native, &room);
    if (!names.is_cut) {
        return is_matcher(native) ? find_matcher(self, native) : find_name(self, names.written);
    }
    struct grant grant = find_prefixes(self, names.written);
    if (self->entries != NULL) {
        const struct entry *whole = hash_get(self->entries, native);
        const struct entry *start = hash_get(self->entries, names.written);
        grant_add(&grant, whole != NULL ? whole->hashed : (struct grant){0});
        grant.denied |= start != NULL ? start->denied_if_cut : 0;
    }
    return grant;
}

/* --- deciding --- */

static enum acl_verdict grant_judge(struct grant self, enum acl_operation operation)
{
    if ((self.denied & BIT(operation)) != 0) {
        return ACL_DENIES;
    }
    return (self.allowed & BIT(operation)) != 0 ? ACL_ALLOWS : ACL_SILENT;
}

/* Is there a name for which no deny outweighs the allow? */
static bool allows_some(const struct index *self, enum acl_operation operation)
{
    bool allows = grant_judge(self->all, operation) == ACL_ALLOWS;
    const struct entry *each = NULL;
    for (size_t at = 0;
         !allows && self->entries != NULL && (each = hash_next(self->entries, &at)) != NULL;) {
        struct span name = span_of(each->name);
        allows = ((each->literal.allowed | each->prefixed.allowed) & BIT(operation)) != 0 &&
                 (grant_judge(find_prefixes(self, name), operation) == ACL_ALLOWS ||
                  grant_judge(find_name(self, name), operation) == ACL_ALLOWS);
    }
    return allows;
}

static enum acl_verdict both(enum acl_verdict a, enum acl_verdict b)
{
    return a == ACL_ALLOWS || b == ACL_DENIES ? b : a;
}

static enum acl_verdict explain(enum acl_verdict verdict, const char **ret_reason)
{
    if (ret_reason != NULL && verdict != ACL_SILENT) {
        *ret_reason = verdict == ACL_ALLOWS ? "an ACL allows it" : "an ACL denies it";
    }
    return verdict;
}

enum acl_verdict acls_ask(const struct acls *self, enum acl_resource type, struct span name,
                          enum acl_operation operation, const char **ret_reason)
{
    return self == NULL
               ? ACL_SILENT
               : explain(grant_judge(find_name(&self->types[type], name), operation), ret_reason);
}

static enum acl_verdict ask_cluster(const struct acls *self, enum acl_operation operation)
{
    return acls_ask(self, ACL_CLUSTER, span_of(ACL_CLUSTER_NAME), operation, NULL);
}

static enum acl_verdict judge_operation(const struct acls *self, enum acl_operation operation,
                                        struct span topic, struct span group)
{
    struct grant of_topic = find_matcher(&self->types[ACL_TOPIC], topic);
    if (group.size != 0) {
        enum acl_verdict verdict =
            grant_judge(find_group(&self->types[ACL_GROUP], group), operation);
        enum acl_operation needed = operation == ACL_DESCRIBE ? ACL_DESCRIBE : ACL_READ;
        return span_is(topic, "#") ? verdict : both(verdict, grant_judge(of_topic, needed));
    }
    if (operation == ACL_IDEMPOTENT_WRITE && ask_cluster(self, operation) != ACL_ALLOWS) {
        return self->writes ? ACL_ALLOWS : ACL_SILENT;
    }
    if (span_is(topic, "#")) {
        return ask_cluster(self, operation);
    }
    return operation == ACL_CREATE && ask_cluster(self, operation) == ACL_ALLOWS
               ? ACL_ALLOWS
               : grant_judge(of_topic, operation);
}

static enum acl_verdict judge_verb(const struct acls *self, enum access_verb verb,
                                   struct span topic, struct span group)
{
    struct grant of_topic = find_matcher(&self->types[ACL_TOPIC], topic);
    struct grant own = group.size != 0 ? find_group(&self->types[ACL_GROUP], group) : of_topic;
    if (verb == ACCESS_ENSURE || verb == ACCESS_MANAGE) {
        uint32_t changes = verb == ACCESS_MANAGE
                               ? BIT(ACL_DELETE)
                               : BIT(ACL_CREATE) | BIT(ACL_ALTER) | BIT(ACL_ALTER_CONFIGS);
        if ((own.denied & changes) != 0 || (of_topic.denied & BIT(ACL_ALL)) != 0) {
            return ACL_DENIES;
        }
        bool has_all = (of_topic.allowed & own.allowed & BIT(ACL_ALL)) != 0;
        return has_all && (of_topic.denied | own.denied) == 0 ? ACL_ALLOWS : ACL_SILENT;
    }
    if (verb == ACCESS_SUB || verb == ACCESS_CONSUME) {
        bool lacks_group = verb == ACCESS_CONSUME && group.size == 0;
        return both(grant_judge(of_topic, ACL_READ),
                    lacks_group ? ACL_SILENT : grant_judge(own, ACL_READ));
    }
    if (verb == ACCESS_FREE) {
        return both(grant_judge(of_topic, ACL_DESCRIBE), grant_judge(own, ACL_DESCRIBE));
    }
    return verb == ACCESS_PUB ? grant_judge(of_topic, ACL_WRITE) : ACL_SILENT;
}

enum acl_verdict acls_judge(const struct acls *self, enum access_verb verb,
                            enum acl_operation operation, struct span topic, struct span group,
                            const char **ret_reason)
{
    if (self == NULL) {
        return ACL_SILENT;
    }
    return explain(operation == ACL_BY_VERB ? judge_verb(self, verb, topic, group)
                                            : judge_operation(self, operation, topic, group),
                   ret_reason);
}

bool acls_have_deny(const struct acls *self)
{
    return self != NULL &&
           (self->types[ACL_TOPIC].some.denied | self->types[ACL_GROUP].some.denied) != 0;
}
