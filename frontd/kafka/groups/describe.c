/* describe: finds the groups that a user may see, and answers the requests that list and describe
 * them. Must not show any other group. */
#include "frontd/kafka/groups/groups.h"

#include "common/access/acls.h"
#include "common/gateways/kafka_group.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/groups/group_settings.h"
#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/share_members.h"
#include "frontd/kafka/groups/share_type.h"
#include "frontd/kafka/groups/topic_walk.h"
#include "frontd/session/pushes.h"

/* In order of stream, so that the partitions of a topic follow each other. */
static void positions_find(struct kafka_call *call, struct known_group *self,
                           const struct known_groups *known)
{
    bool needs_one = known->needs_one_position;
    /* One position only shows that the group exists. */
    bool sees_all = known->sees_all ||
                    (needs_one && kafka_may_in(call, NEED_SEE_GROUP, span_of("#"), self->name));
    const struct group_set *groups = kafka_group_set(call, self->name);
    for (size_t i = 0; groups->has_pull && !(needs_one && self->positions.first != NULL); i++) {
        i = sees_all ? i : kafka_next_allowed(call, NEED_SEE_GROUP, groups, i);
        const struct catalog_group *group = groups->all[i];
        if (group == NULL) {
            break;
        }
        struct span topic;
        const struct catalog_stream *stream =
            catalog_find_stream(call->frontd->catalog, call->session->namespace_, group->stream);
        int64_t index = kafka_topic_of(stream, &topic);
        if (!pushes_is_in_spec(group->spec) &&
            kafka_find_any_partition(call, topic, index, &stream) == KAFKA_OK) {
            partitions_add_stream(call, &self->positions, stream);
        }
    }
}

/* Does a member subscribe to a topic in which the user may see the group? `group` may be NULL. */
static bool reads_own_topic(struct kafka_call *call, const struct kafka_group *group,
                            struct span native)
{
    if (group == NULL || !kafka_may_group(call, NEED_SEE_GROUP, native)) {
        return false;
    }
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct span topics = mixed_subscription(member->join.protocols[0].bytes).topics;
        for (struct topic_walk walk = topic_walk_of(topics); topic_walk_next_name(&walk);) {
            const struct catalog_stream *first = kafka_first_stream(call, walk.name);
            if (first != NULL && kafka_may_in(call, NEED_SEE_GROUP, first->name, native)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns NULL if the user may use no such group. */
static struct known_group *known_find(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native)
{
    const struct kafka_group *members = coordinator_find(groups_coordinator(call), name);
    struct known_group *group = hash_get(known->by_native, native);
    if (group == NULL) {
        group = KAFKA_NEW(call, 1, struct known_group);
        group->name = native;
        group->foreign = kafka_keep(call, name);
        group->past = empty_find(call->frontd, call->session->namespace_, native);
        (void) hash_put(known->by_native, native, group);
        positions_find(call, group, known);
        group->is_share = members == NULL && share_exists(call, name, native);
        bool exists = members != NULL || group->past.is_recent || group->is_share;
        group->is_of_others = exists && !known->sees_all &&
                              !kafka_may_by_name(call, NEED_SEE_GROUP, native) &&
                              !reads_own_topic(call, members, native);
        group->is_usable = group->positions.first != NULL || (exists && !group->is_of_others);
    }
    group->members = members;
    return group->is_usable ? group : NULL;
}

const struct known_group *groups_take(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native)
{
    struct known_group *group = known_find(call, known, name, native);
    if (group != NULL) {
        group->is_usable = false;
    }
    return group;
}

int groups_why_missing(const struct known_groups *known, struct span native)
{
    const struct known_group *group = hash_get(known->by_native, native);
    return group != NULL && group->is_of_others ? KAFKA_GROUP_AUTHORIZATION_FAILED
                                                : KAFKA_GROUP_ID_NOT_FOUND;
}

/* Find the groups that have a roster. Load those of this broker whose members have not come here
 * yet, and forget those that are lost. */
static void rosters_take(struct kafka_call *call, struct known_groups *known)
{
    const struct hash *rosters = catalog_rosters(call->frontd->catalog)->by_key;
    WALK_EACH (const struct kafka_group, group, coordinator_walk, groups_coordinator(call)) {
        (void) handover_is_claimed(groups_handover(call), buf_span(&group->name));
    }
    HASH_EACH (const struct roster, each, rosters) {
        LOCAL_BUF(name);
        handover_name(each, &name);
        if (span_equal(name_path_namespace(each->key), call->session->namespace_)) {
            if (roster_has_members(each) && groups_is_coordinator(call, buf_span(&name))) {
                handover_take(groups_handover(call), buf_span(&name));
            }
            (void) known_find(call, known, buf_span(&name), name_path_name(each->key));
        }
    }
}

/* Returns a table of struct known_group, with all groups of the namespace. */
static struct hash *known_find_all(struct kafka_call *call)
{
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    const struct group_set *groups = NULL;
    known.sees_all = kafka_may(call, NEED_LIST_ALL, span_of("#"));
    rosters_take(call, &known);
    WALK_EACH (const struct kafka_group, live, coordinator_walk, groups_coordinator(call)) {
        struct span name = buf_span(&live->name);
        (void) known_find(call, &known, name, groups_native_name(call, name));
    }
    WALK_EACH (const struct buf, name, share_members_walk, groups_share_members(call)) {
        (void) known_find(call, &known, buf_span(name), groups_native_name(call, buf_span(name)));
    }
    for (size_t at = 0; (groups = catalog_walk_group_sets(
                             call->frontd->catalog, call->session->namespace_, &at)) != NULL;) {
        const struct catalog_group *stored = groups->all[0];
        if (hash_get(known.by_native, stored->name) == NULL) {
            LOCAL_BUF(name);
            kafka_group_name(&name, stored->name, stored->spec);
            (void) known_find(call, &known, buf_span(&name), stored->name);
        }
    }
    return known.by_native;
}

bool groups_is_incremental(const struct known_group *group)
{
    return group != NULL &&
           (group->members != NULL ? group->members->is_incremental : group->past.is_incremental);
}

struct span groups_problem(struct kafka_call *call, struct span name,
                           const struct known_group *group, int error)
{
    LOCAL_BUF(text);
    if (error != KAFKA_GROUP_ID_NOT_FOUND) {
        return (struct span){0};
    }
    buf_printf(&text, "Group %s %s.", STR_ESCAPE(256, name),
               group == NULL ? "not found" : "is of another type");
    return kafka_keep(call, buf_span(&text));
}

static const char *state_of(const struct known_group *group)
{
    static const char *const names[] = {[GROUP_PREPARING] = "PreparingRebalance",
                                        [GROUP_COMPLETING] = "CompletingRebalance",
                                        [GROUP_STABLE] = "Stable"};
    if (group == NULL) {
        return "Dead";
    }
    return group->members != NULL ? names[group->members->state] : "Empty";
}

struct span groups_protocol_type(const struct known_group *group)
{
    if (group == NULL || group->is_share) {
        return span_of(group != NULL ? "share" : "");
    }
    return group->members != NULL ? coordinator_leader(group->members)->join.type
                                  : group->past.type;
}

/* Read an array of words. Is it empty, or is `word` among them? */
static bool filter_has(struct kafka_in *in, int16_t since, const char *word)
{
    enum { WORDS_MAX = 16 };
    int64_t count = 0;
    KAFKA_READ(in, GET(ARRAY, &count, .since = since));
    bool has = count <= 0;
    in->is_bad |= count > WORDS_MAX;
    for (struct span each = {0}; count > 0 && !in->is_bad; count--) {
        KAFKA_READ(in, GET_BYTES(STRING, &each));
        has |= each.data != NULL && str_is_any_case(each, word);
    }
    return has;
}

static void list_groups(struct kafka_call *call)
{
    const struct kafka_in filters = call->in;
    (void) filter_has(&call->in, 4, ""); /* are the states and the types well-formed? */
    (void) filter_has(&call->in, 5, "");
    int error = catalog_is_known(call->frontd->catalog) ? 0 : KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1),
                PUT(I16, kafka_has_rights(call) ? error : KAFKA_CLUSTER_AUTHORIZATION_FAILED));
    struct hash *known = known_find_all(call);
    size_t begin = kafka_begin_array(&call->out);
    int64_t count = 0;
    HASH_EACH (const struct known_group, group, known) {
        struct span name = group->foreign;
        bool is_classic = !groups_is_incremental(group);
        const char *state = is_classic || group->members == NULL ? state_of(group)
                                                                 : consumers_state(group->members);
        const char *type = is_classic ? "classic" : "consumer";
        if (group->is_share) {
            state = share_has_members(call, name) ? "Stable" : "Empty";
            type = "share";
        }
        struct kafka_in filter = filters;
        if (group->is_usable && filter_has(&filter, 4, state) && filter_has(&filter, 5, type) &&
            groups_is_coordinator(call, name)) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, name),
                        PUT_BYTES(STRING, groups_protocol_type(group)),
                        PUT_BYTES(STRING, span_of(state), .since = 4),
                        PUT_BYTES(STRING, span_of(type), .since = 5), PUT_TAGS());
            count++;
        }
    }
    kafka_end_array(&call->out, begin, count);
    hash_destroy(&known);
    kafka_reply(call);
}

void groups_list(struct kafka_call *call)
{
    kafka_refresh_catalog(call, list_groups);
}

static void members_write(struct kafka_out *out, const struct kafka_group *group)
{
    const struct span nothing = {0};
    bool is_stable = group != NULL && group->state == GROUP_STABLE;
    KAFKA_WRITE(out, PUT_BYTES(STRING, is_stable ? buf_span(&group->protocol) : nothing),
                PUT(ARRAY, group != NULL ? (int64_t) group->member_count : 0));
    if (group == NULL) {
        return;
    }
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        const struct group_join *join = &member->join;
        KAFKA_WRITE(
            out, PUT_BYTES(STRING, span_of(member->id)),
            PUT_BYTES(NULLABLE, join->instance.size != 0 ? join->instance : nothing, .since = 4),
            PUT_BYTES(STRING, join->client), PUT_BYTES(STRING, GROUPS_HOST(join)),
            PUT_BYTES(BYTES, is_stable ? coordinator_metadata(member) : nothing),
            PUT_BYTES(BYTES, is_stable ? buf_span(&member->assignment) : nothing), PUT_TAGS());
    }
}

/* Before version 6, clients may have no other request for groups with the consumer protocol. */
static void classic_write(struct kafka_call *call, struct span name,
                          const struct known_group *group, int error)
{
    if (error == 0 && call->in.version >= 6 && (group == NULL || groups_is_incremental(group))) {
        error = KAFKA_GROUP_ID_NOT_FOUND;
    }
    const struct known_group *shown = error == 0 ? group : NULL;
    KAFKA_WRITE(&call->out, PUT(I16, error),
                PUT_BYTES(NULLABLE, groups_problem(call, name, group, error), .since = 6),
                PUT_BYTES(STRING, name), PUT_BYTES(STRING, span_of(state_of(shown))),
                PUT_BYTES(STRING, groups_protocol_type(shown)));
    members_write(&call->out, shown != NULL ? shown->members : NULL);
}

int64_t groups_operations(struct kafka_call *call, struct span native)
{
    return 1 << ACL_DESCRIBE | (kafka_may_group(call, NEED_CONSUME, native) ? 1 << ACL_READ : 0) |
           (kafka_may_group(call, NEED_SEE_GROUP_SETTINGS, native) ? 1 << ACL_DESCRIBE_CONFIGS
                                                                   : 0) |
           (kafka_may_by_name(call, NEED_DELETE, native) ? 1 << ACL_DELETE : 0) |
           (group_settings_may_change(call, native) ? 1 << ACL_ALTER_CONFIGS : 0);
}

static void describe(struct kafka_call *call, bool is_classic)
{
    int64_t count = 0;
    int64_t wants_operations = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    struct kafka_in ahead = call->in;
    for (int64_t i = 0; i < count; i++) {
        KAFKA_READ(&ahead, SKIP(STRING));
    }
    KAFKA_READ(&ahead, GET(I8, &wants_operations, .since = is_classic ? 4 : 0));
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = is_classic), PUT(ARRAY, count));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct span name = {0};
        struct span native;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
        int error = groups_check_look(call, name, &native);
        error = call->out.bytes.size > KAFKA_REPLY_BYTES ? KAFKA_INVALID_REQUEST : error;
        const struct known_group *group = error != 0   ? NULL
                                          : is_classic ? known_find(call, &known, name, native)
                                                       : groups_take(call, &known, name, native);
        group = group != NULL && group->is_share ? NULL : group;
        if (group != NULL && group->members != NULL && group->is_of_others) {
            error = KAFKA_GROUP_AUTHORIZATION_FAILED; /* the user may see only its positions */
        }
        if (is_classic) {
            classic_write(call, name, group, error);
        } else {
            consumers_describe(call, name, group, error);
        }
        /* version 3 always has them: kafka-python fails on OPERATIONS_NOT_ASKED */
        int64_t operations = wants_operations || call->in.version == 3
                                 ? (error == 0 ? groups_operations(call, native) : 0)
                                 : OPERATIONS_NOT_ASKED;
        KAFKA_WRITE(&call->out, PUT(I32, operations, .since = is_classic ? 3 : 0), PUT_TAGS());
    }
    hash_destroy(&known.by_native);
    kafka_reply(call);
}

static void describe_classic(struct kafka_call *call)
{
    describe(call, true);
}

void groups_describe(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_classic);
}

static void describe_incremental(struct kafka_call *call)
{
    describe(call, false);
}

void groups_describe_consumers(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_incremental);
}
