/* needs: see the header. Must never remember a decision: rights change on open connections. */
#include "frontd/kafka/core/needs.h"

#include "common/access/acls.h"
#include "common/access/rules_groups.h"
#include "common/access/rules_upgrade.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/core/topics.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"

enum {
    ONLY_ACLS = 1 << 30, /* no role and no rule has this verb */
    LOOKS_MAX = 20000,   /* then a request finds groups only in streams where they have committed */
    RULES_PER_LOOK = 16, /* all rules of a user may be about the groups of one stream */
};

struct need {
    uint32_t verbs; /* one of them is enough; ACCESS_FREE: any right is */
    enum acl_operation operation;
    enum rules_kind kind;
};

static const struct need NEEDS[] = {
    [NEED_WRITE] = {ACCESS_PUB, ACL_WRITE, RULES_STREAM},
    [NEED_READ] = {ACCESS_SUB, ACL_READ, RULES_STREAM},
    [NEED_SEARCH] = {ACCESS_SUB, ACL_DESCRIBE, RULES_STREAM},
    [NEED_CREATE] = {ACCESS_ENSURE, ACL_CREATE, RULES_STREAM},
    [NEED_GROW] = {ACCESS_ENSURE, ACL_ALTER, RULES_STREAM},
    [NEED_CONFIGURE] = {ACCESS_ENSURE, ACL_ALTER_CONFIGS, RULES_STREAM},
    [NEED_SHORTEN] = {ACCESS_MANAGE, ACL_ALTER_CONFIGS, RULES_STREAM},
    [NEED_DELETE] = {ACCESS_MANAGE, ACL_DELETE, RULES_STREAM},
    [NEED_ABORT] = {ACCESS_MANAGE, ACL_ALL, RULES_STREAM},
    [NEED_SEE] = {ACCESS_FREE, ACL_DESCRIBE, RULES_STREAM},
    [NEED_SEE_SETTINGS] = {ACCESS_FREE, ACL_DESCRIBE_CONFIGS, RULES_STREAM},
    [NEED_SEE_PRODUCERS] = {ACCESS_FREE, ACL_READ, RULES_STREAM},
    [NEED_CONSUME] = {ACCESS_CONSUME, ACL_READ, RULES_STREAM},
    [NEED_CONSUME_ALL] = {ACCESS_CONSUME, ACL_BY_VERB, RULES_STREAM},
    [NEED_SEEK] = {ACCESS_MANAGE, ACL_READ, RULES_STREAM},
    [NEED_CONFIGURE_GROUP] = {ACCESS_MANAGE, ACL_ALTER_CONFIGS, RULES_STREAM},
    [NEED_SEE_GROUP] = {ACCESS_CONSUME | ACCESS_MANAGE, ACL_DESCRIBE, RULES_STREAM},
    [NEED_SEE_GROUP_SETTINGS] = {ACCESS_CONSUME | ACCESS_MANAGE, ACL_DESCRIBE_CONFIGS,
                                 RULES_STREAM},
    [NEED_ELECT] = {ACCESS_FREE, ACL_ALTER, RULES_STREAM},
    [NEED_PRODUCER_ID] = {ACCESS_FREE, ACL_IDEMPOTENT_WRITE, RULES_STREAM},
    [NEED_ALTER_ALL] = {ONLY_ACLS, ACL_ALTER, RULES_STREAM},
    [NEED_LIST_ALL] = {ONLY_ACLS, ACL_DESCRIBE, RULES_STREAM},
    [NEED_TRANSACT] = {ACCESS_PUB, ACL_WRITE, RULES_TXN},
    [NEED_SEE_TXN] = {ACCESS_SUB, ACL_DESCRIBE, RULES_TXN},
};

/* The wish for the lowest of these verbs. */
static struct rules_wish wish_of(enum kafka_need need, uint32_t verbs, struct span name,
                                 struct span group)
{
    return (struct rules_wish){.verb = (enum access_verb)(verbs & (~verbs + 1)),
                               .kind = NEEDS[need].kind,
                               .name = name,
                               .group = group};
}

/* ACLs judge by Kafka's operation. */
static struct rules_wish with_operation(enum kafka_need need, struct rules_wish wish)
{
    wish.verb = acl_verb(wish.verb, NEEDS[need].operation);
    return wish;
}

/* Returns false. */
static bool refuse(const struct kafka_call *call, enum kafka_need need, struct span name,
                   struct span group)
{
    const struct rules_wish wish = wish_of(need, NEEDS[need].verbs, name, group);
    audit_denial(call->session, &wish, "no role, rule or ACL allows it");
    return false;
}

bool kafka_may_in(const struct kafka_call *call, enum kafka_need need, struct span stream,
                  struct span group)
{
    uint32_t verbs = NEEDS[need].verbs;
    do {
        const struct rules_wish wish = with_operation(need, wish_of(need, verbs, stream, group));
        if (auth_may(call->session, &wish)) {
            return true;
        }
        verbs &= verbs - 1;
    } while (verbs != 0);
    return false;
}

bool kafka_allows_in(const struct kafka_call *call, enum kafka_need need, struct span stream,
                     struct span group)
{
    return kafka_may_in(call, need, stream, group) || refuse(call, need, stream, group);
}

bool kafka_may(const struct kafka_call *call, enum kafka_need need, struct span name)
{
    return kafka_may_in(call, need, name, span_of(""));
}

bool kafka_allows(const struct kafka_call *call, enum kafka_need need, struct span name)
{
    return kafka_allows_in(call, need, name, span_of(""));
}

/* A mapped name may be cut, so the rules get the note that its stream has, or will have. */
bool kafka_may_topic(const struct kafka_call *call, enum kafka_need need, struct span topic,
                     int64_t partition)
{
    const struct identity *who = &call->session->who;
    char room[NAME_SIZE_MAX];
    struct span stream = kafka_partition_name(topic, partition, room);
    if (who->rules == NULL || !kafka_is_mapped(topic, partition)) {
        return kafka_may(call, need, stream);
    }
    LOCAL_BUF(lines);
    LOCAL_BUF(spec);
    kafka_notes_add(&lines, topic, partition, 0, span_of(""));
    kafka_lines_to_spec(buf_span(&lines), span_of(""), &spec);
    const struct rules_wish wish =
        with_operation(need, wish_of(need, NEEDS[need].verbs, stream, span_of("")));
    return rules_allow_stream(who->rules, who->verbs, &wish, buf_span(&spec), NULL);
}

bool kafka_allows_topic(const struct kafka_call *call, enum kafka_need need, struct span topic,
                        int64_t partition)
{
    char room[NAME_SIZE_MAX];
    return kafka_may_topic(call, need, topic, partition) ||
           refuse(call, need, kafka_partition_name(topic, partition, room), span_of(""));
}

bool kafka_may_by_cluster(const struct kafka_call *call, enum kafka_need need, struct span stream)
{
    const struct rules_wish wish = {
        acl_verb(NEEDS[need].verbs, ACL_ALL), RULES_STREAM, stream, {0}};
    return kafka_may(call, NEED_ALTER_ALL, span_of("#")) &&
           named_rules_allow(named_rules_of(call->session), NEEDS[need].verbs, &wish, NULL);
}

enum kafka_error kafka_check_cluster(const struct kafka_call *call, enum kafka_need need)
{
    return kafka_allows(call, need, span_of("#")) ? KAFKA_OK : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
}

int64_t kafka_cluster_operations(const struct kafka_call *call)
{
    static const enum kafka_need shown[] = {NEED_SEE,    NEED_SEE_SETTINGS, NEED_PRODUCER_ID,
                                            NEED_CREATE, NEED_GROW,         NEED_CONFIGURE};
    int64_t operations = 0;
    for (size_t i = 0; i < sizeof(shown) / sizeof(shown[0]); i++) {
        operations |= (int64_t) kafka_may(call, shown[i], span_of("#"))
                      << NEEDS[shown[i]].operation;
    }
    return kafka_may(call, NEED_SEE, span_of("#")) ? operations : 0;
}

/* --- groups --- */

const struct group_set *kafka_group_set(const struct kafka_call *call, struct span group)
{
    return catalog_find_group_set(call->frontd->catalog, call->session->namespace_, group);
}

size_t kafka_next_allowed(const struct kafka_call *call, enum kafka_need need,
                          const struct group_set *groups, size_t from)
{
    bool checks_each = rules_tell_partitions_apart(call->session->who.rules);
    while (from < groups->count &&
           !kafka_may_in(call, need, groups->all[from]->stream, groups->all[from]->name)) {
        from = checks_each ? from + 1 : groups->topic_ends[from];
    }
    return from;
}

bool kafka_may_where_used(const struct kafka_call *call, enum kafka_need need, struct span group)
{
    const struct group_set *groups = kafka_group_set(call, group);
    size_t at = kafka_next_allowed(call, need, groups, 0);
    while (at < groups->count && kafka_is_reserved(groups->all[at]->stream)) {
        at = kafka_next_allowed(call, need, groups, at + 1);
    }
    return at < groups->count;
}

static bool may_in_a_stream(struct kafka_call *call, enum kafka_need need, struct span group)
{
    const struct catalog *catalog = call->frontd->catalog;
    const struct catalog_stream *stream = NULL;
    bool may = kafka_may_where_used(call, need, group);
    if (call->looks >= LOOKS_MAX) {
        return may;
    }
    size_t rule_count = rules_count(call->session->who.rules);
    for (size_t at = 0; !may && (stream = catalog_walk_streams(catalog, &at)) != NULL;) {
        call->looks += 1 + rule_count / RULES_PER_LOOK;
        may = span_equal(stream->namespace_, call->session->namespace_) &&
              !kafka_is_reserved(stream->name) && kafka_may_in(call, need, stream->name, group);
    }
    return may;
}

typedef uint32_t group_verbs_fn(const struct rules *rules, struct span group);

/* The stream need not exist, since a consumer may start before its topic. But if something denies
 * the group anywhere, only a stream can show that a right is left. Earlier rules need a stream. */
static bool may_group(struct kafka_call *call, enum kafka_need need, struct span group,
                      group_verbs_fn *verbs_of)
{
    const struct identity *who = &call->session->who;
    if (kafka_may_in(call, need, span_of("#"), group)) {
        return true;
    }
    uint32_t given = (who->verbs | verbs_of(who->rules, group)) & NEEDS[need].verbs;
    for (uint32_t verbs = rules_are_earlier(who->rules) ? 0 : given; verbs != 0;
         verbs &= verbs - 1) {
        const struct rules_wish wish =
            with_operation(need, wish_of(need, verbs, span_of("#"), group));
        enum rules_reach left_by_denies = rules_reach(who->rules, wish.verb, &wish, NULL);
        if (left_by_denies == RULES_ALL) {
            return true;
        }
        if (left_by_denies == RULES_NONE) {
            given &= ~(uint32_t) wish.verb;
        }
    }
    const struct rules_wish by_acl =
        with_operation(need, wish_of(need, ONLY_ACLS, span_of("#"), group));
    return (given != 0 || auth_may(call->session, &by_acl)) && may_in_a_stream(call, need, group);
}

bool kafka_may_group(struct kafka_call *call, enum kafka_need need, struct span group)
{
    return may_group(call, need, group, rules_group_verbs);
}

bool kafka_may_by_name(struct kafka_call *call, enum kafka_need need, struct span group)
{
    return may_group(call, need, group, rules_named_group_verbs);
}

bool kafka_allows_group(struct kafka_call *call, enum kafka_need need, struct span group)
{
    return kafka_may_group(call, need, group) || refuse(call, need, span_of("#"), group);
}
