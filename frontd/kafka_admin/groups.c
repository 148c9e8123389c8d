/* groups: which broker coordinates a group, who may use it, and the requests that list, describe
 * and delete groups. A group is its members here, and the native groups of its name. */
#include "frontd/kafka_admin/private.h"

#include <strings.h>

#include "common/access/acls.h"
#include "common/access/rules_upgrade.h"
#include "common/base/str.h"
#include "common/gateways/kafka_group.h"

#include "frontd/kafka/brokers.h"
#include "frontd/kafka_admin/group_settings.h"
#include "frontd/kafka_admin/share.h"
#include "frontd/session/pushes.h"

/* --- coordinators and rights --- */

/* A group with members stays with its broker while that is live and not drained: clients follow
 * best while their old broker still answers. Otherwise rendezvous hashing decides. A node that is
 * cut off leaves all groups to the brokers that it does not reach. */
static const struct kafka_broker *coordinator_of(struct kafka_call *call, struct span group)
{
    size_t count = 0;
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    const struct kafka_broker *best = brokers;
    uint64_t seed = hash_bytes(group, hash_bytes(call->session->namespace_, 0));
    uint64_t highest = 0;
    uint32_t last = handover_node(call->frontd, call->session->namespace_, group);
    for (size_t i = 0; i < count; i++) {
        uint8_t id[sizeof(uint64_t)];
        kafka_put_number(id, sizeof(id), brokers[i].id);
        uint64_t weight = hash_bytes(span_make(id, sizeof(id)), seed);
        weight = weight >> 3 | (uint64_t) (brokers[i].id == last) << 61 |
                 (uint64_t) !brokers[i].is_drained << 62 |
                 (uint64_t) brokers[i].is_out_of_reach << 63;
        if (weight >= highest) {
            highest = weight;
            best = &brokers[i];
        }
    }
    return best;
}

bool groups_is_coordinator(struct kafka_call *call, struct span key)
{
    return coordinator_of(call, key)->is_self;
}

struct span groups_native_name(struct kafka_call *call, struct span group)
{
    LOCAL_BUF(name);
    kafka_group_native(&name, group);
    return kafka_keep(call, buf_span(&name));
}

int groups_check(struct kafka_call *call, struct span group, struct span *ret_native)
{
    *ret_native = groups_native_name(call, group);
    if (call->in.is_bad || group.data == NULL || group.size > INT16_MAX) {
        return KAFKA_INVALID_GROUP_ID;
    }
    if (!admin_has_rights(call)) {
        return KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    if (!catalog_is_known(call->frontd->catalog)) {
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (!handover_is_level_5(call->frontd) && kafka_group_is_long(group)) {
        return KAFKA_INVALID_GROUP_ID;
    }
    if (!coordinator_of(call, group)->is_self) {
        handover_drop(admin_handover(call), group);
        return KAFKA_NOT_COORDINATOR;
    }
    handover_take(admin_handover(call), group);
    return 0;
}

int groups_check_for(struct kafka_call *call, enum kafka_need need, struct span group,
                     struct span *ret_native)
{
    int error = groups_check(call, group, ret_native);
    return (error == 0 || error == KAFKA_NOT_COORDINATOR) &&
                   !kafka_allows_group(call, need, *ret_native)
               ? KAFKA_GROUP_AUTHORIZATION_FAILED
               : error;
}

/* Version 0.3.0 answers as if a hidden group did not exist, and its users' monitors expect that. */
int groups_check_look(struct kafka_call *call, struct span group, struct span *ret_native)
{
    return rules_are_earlier(call->session->who.rules)
               ? groups_check(call, group, ret_native)
               : groups_check_for(call, NEED_SEE_GROUP, group, ret_native);
}

static bool is_in_doubt(struct kafka_call *call, const struct group_caller *who)
{
    return who->member.size != 0 && !handover_is_claimed(admin_handover(call), who->group);
}

void groups_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next)
{
    if (!call->in.is_bad && is_in_doubt(call, who) && coordinator_of(call, who->group)->is_self) {
        kafka_confirm_catalog(call, next);
    } else {
        next(call);
    }
}

int groups_check_caller(struct kafka_call *call, const struct group_caller *who,
                        struct span *ret_native)
{
    int error = groups_check_for(call, NEED_CONSUME, who->group, ret_native);
    if ((error == 0 || error == KAFKA_NOT_COORDINATOR) &&
        coordinator_find(admin_coordinator(call), who->group) == NULL &&
        share_exists(call, who->group, *ret_native)) {
        return KAFKA_GROUP_ID_NOT_FOUND;
    }
    /* Java's heartbeats fail on COORDINATOR_LOAD_IN_PROGRESS */
    return error == 0 && !call->is_catalog_confirmed && is_in_doubt(call, who)
               ? KAFKA_COORDINATOR_NOT_AVAILABLE
               : error;
}

int groups_check_member(struct kafka_call *call, const struct group_caller *who)
{
    struct span native;
    return who->group.size != 0 ? groups_check_caller(call, who, &native) : KAFKA_INVALID_GROUP_ID;
}

int groups_error_of(int error)
{
    enum kafka_error code = kafka_error_of(error);
    if (code == KAFKA_NOT_LEADER_OR_FOLLOWER || code == KAFKA_REQUEST_TIMED_OUT ||
        code == KAFKA_STORAGE_ERROR) {
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (error == ERR_FENCED) { /* the group has native consumers */
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    return error == ERR_DENIED ? KAFKA_GROUP_AUTHORIZATION_FAILED : code;
}

/* Anybody may find the broker of a group: librdkafka asks even if it only reads partitions. */
void admin_find_coordinator(struct kafka_call *call)
{
    enum { TRANSACTION = 1 };
    const struct kafka_broker nobody = {.id = -1, .port = -1};
    int64_t type = 0;
    const struct span nothing = {0};
    struct span key = {0};
    int64_t count = 1;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &key, .before = 4), GET(I8, &type, .since = 1),
               GET(ARRAY, &count, .since = 4));
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(ARRAY, count, .since = 4));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &key, .since = 4));
        bool may = type != TRANSACTION || kafka_allows(call, NEED_SEE_TXN, key);
        int error = may ? 0 : KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        const struct kafka_broker *broker = may ? coordinator_of(call, key) : &nobody;
        KAFKA_WRITE(&call->out, PUT(I16, error, .before = 4),
                    PUT_BYTES(NULLABLE, nothing, .since = 1, .before = 4),
                    PUT_BYTES(STRING, key, .since = 4), PUT(I32, broker->id),
                    PUT_BYTES(STRING, broker->host), PUT(I32, broker->port),
                    PUT(I16, error, .since = 4), PUT_BYTES(NULLABLE, nothing, .since = 4),
                    PUT_TAGS(.since = 4));
    }
    kafka_reply(call);
}

/* --- ListGroups and DescribeGroups --- */

/* In order of stream, so that the partitions of a topic follow each other. */
static void positions_find(struct kafka_call *call, struct known_group *self,
                           const struct known_groups *known)
{
    bool needs_one = known->needs_one_position;
    /* One position only shows that the group exists. */
    bool sees_all = known->sees_all ||
                    (needs_one && kafka_may_in(call, NEED_SEE_GROUP, span_of("#"), self->name));
    const struct catalog_group **all =
        catalog_find_groups(call->frontd->catalog, call->session->namespace_, self->name);
    for (size_t i = 0; all[i] != NULL && !(needs_one && self->positions.first != NULL); i++) {
        struct span topic;
        const struct catalog_stream *stream =
            catalog_find_stream(call->frontd->catalog, call->session->namespace_, all[i]->stream);
        int64_t index = kafka_topic_of(stream, &topic);
        if (!pushes_is_in_spec(all[i]->spec) &&
            (sees_all || kafka_may_in(call, NEED_SEE_GROUP, all[i]->stream, self->name)) &&
            kafka_find_any_partition(call, topic, index, &stream) == KAFKA_OK) {
            partitions_add_stream(call, &self->positions, stream);
        }
    }
    mem_free(all);
}

/* Returns NULL if the user may use no such group. */
static struct known_group *known_find(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native)
{
    const struct kafka_group *members = coordinator_find(admin_coordinator(call), name);
    struct known_group *group = hash_get(known->by_native, native);
    if (group == NULL) {
        group = KAFKA_NEW(call, 1, struct known_group);
        group->name = native;
        group->foreign = kafka_keep(call, name);
        group->past = empty_find(call->frontd, call->session->namespace_, native);
        (void) hash_put(known->by_native, native, group);
        positions_find(call, group, known);
        group->is_share = members == NULL && share_exists(call, name, native);
        group->is_usable = group->positions.first != NULL ||
                           ((members != NULL || group->past.is_recent || group->is_share) &&
                            (known->sees_all || kafka_may_group(call, NEED_SEE_GROUP, native)));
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

/* Find the groups that have a roster. Load those of this broker whose members have not come here
 * yet, and forget those that are lost. */
static void rosters_take(struct kafka_call *call, struct known_groups *known)
{
    const struct hash *rosters = catalog_rosters(call->frontd->catalog)->by_key;
    WALK_EACH (const struct kafka_group, group, coordinator_walk, admin_coordinator(call)) {
        (void) handover_is_claimed(admin_handover(call), buf_span(&group->name));
    }
    HASH_EACH (const struct roster, each, rosters) {
        LOCAL_BUF(name);
        handover_name(each, &name);
        if (span_equal(name_path_namespace(each->key), call->session->namespace_)) {
            if (roster_has_members(each) && coordinator_of(call, buf_span(&name))->is_self) {
                handover_take(admin_handover(call), buf_span(&name));
            }
            (void) known_find(call, known, buf_span(&name), name_path_name(each->key));
        }
    }
}

/* Returns a table of struct known_group, with all groups of the namespace. */
static struct hash *known_find_all(struct kafka_call *call)
{
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    const struct catalog_group *stored = NULL;
    const struct catalog_stream *stream = NULL;
    known.sees_all = kafka_may(call, NEED_LIST_ALL, span_of("#"));
    rosters_take(call, &known);
    WALK_EACH (const struct kafka_group, live, coordinator_walk, admin_coordinator(call)) {
        struct span name = buf_span(&live->name);
        (void) known_find(call, &known, name, groups_native_name(call, name));
    }
    WALK_EACH (const struct buf, name, share_members_walk, admin_share_members(call)) {
        (void) known_find(call, &known, buf_span(name), groups_native_name(call, buf_span(name)));
    }
    for (size_t at = 0;
         (stored = catalog_walk_groups(call->frontd->catalog, &at, &stream)) != NULL;) {
        if (span_equal(stream->namespace_, call->session->namespace_) &&
            hash_get(known.by_native, stored->name) == NULL) {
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

static struct span type_of(const struct known_group *group)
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
                PUT(I16, admin_has_rights(call) ? error : KAFKA_CLUSTER_AUTHORIZATION_FAILED));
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
            coordinator_of(call, name)->is_self) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, name), PUT_BYTES(STRING, type_of(group)),
                        PUT_BYTES(STRING, span_of(state), .since = 4),
                        PUT_BYTES(STRING, span_of(type), .since = 5), PUT_TAGS());
            count++;
        }
    }
    kafka_end_array(&call->out, begin, count);
    hash_destroy(&known);
    kafka_reply(call);
}

void admin_list_groups(struct kafka_call *call)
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
                PUT_BYTES(STRING, type_of(shown)));
    members_write(&call->out, shown != NULL ? shown->members : NULL);
}

int64_t groups_operations(struct kafka_call *call, struct span native)
{
    return 1 << ACL_DESCRIBE | (kafka_may_group(call, NEED_CONSUME, native) ? 1 << ACL_READ : 0) |
           (kafka_may_group(call, NEED_SEE_GROUP_SETTINGS, native) ? 1 << ACL_DESCRIBE_CONFIGS
                                                                   : 0) |
           (kafka_may_in(call, NEED_DELETE, span_of("#"), native) ? 1 << ACL_DELETE : 0) |
           (kafka_may_in(call, NEED_CONFIGURE_GROUP, span_of("#"), native) ? 1 << ACL_ALTER_CONFIGS
                                                                           : 0);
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
        error = call->out.bytes.size > ADMIN_REPLY_BYTES ? KAFKA_INVALID_REQUEST : error;
        const struct known_group *group = error != 0   ? NULL
                                          : is_classic ? known_find(call, &known, name, native)
                                                       : groups_take(call, &known, name, native);
        group = group != NULL && group->is_share ? NULL : group;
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

void admin_describe_groups(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_classic);
}

static void describe_incremental(struct kafka_call *call)
{
    describe(call, false);
}

void admin_describe_consumers(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_incremental);
}

/* --- DeleteGroups --- */

struct deletion {
    struct span name;
    const struct known_group *group;
    int error;
};

struct deletions {
    struct deletion *items;
    int64_t count;
    int64_t stored; /* so many need nothing more */
};

/* The answer to a Describe or a Delete. */
static void deletion_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct deletion *deletion = ud;
    (void) call;
    if (answer->error != 0 && answer->error != ERR_NOT_FOUND) {
        deletion->error = groups_error_of(answer->error);
    }
}

static void deletion_look(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct deletion *deletion = ud;
    struct span info = describe_ok_view(answer->body).group;
    deletion_answer(call, ud, answer);
    if (answer->error == 0 &&
        (deletion->group->is_share ? share_is_at_work(answer->body)
                                   : group_info_view(info).members.count != 0)) {
        deletion->error = KAFKA_NON_EMPTY_GROUP;
    }
}

static void deletions_ask(struct kafka_call *call, uint32_t type, kafka_answer_fn *answer)
{
    const struct deletions *all = call->state;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        struct deletion *deletion = &all->items[i];
        for (const struct partition *each = deletion->error == 0 ? deletion->group->positions.first
                                                                 : NULL;
             each != NULL; each = each->next) {
            admin_ask_about(call, type, each->stream, deletion->group->name, answer, deletion);
        }
    }
}

static void deletions_reply(struct kafka_call *call)
{
    const struct deletions *all = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, all->count));
    for (int64_t i = 0; i < all->count; i++) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, all->items[i].name),
                    PUT(I16, all->items[i].error), PUT_TAGS());
    }
    kafka_reply(call);
}

static kafka_step_fn deletions_store;

static void deletion_stored(struct kafka_call *call, int error)
{
    struct deletions *all = call->state;
    all->items[all->stored++].error = error;
    kafka_then(call, deletions_store);
}

/* The offsets are gone. Now mark the rosters, one after the other. */
static void deletions_store(struct kafka_call *call)
{
    struct deletions *all = call->state;
    for (; all->stored < all->count && !call->in.is_bad; all->stored++) {
        const struct deletion *deletion = &all->items[all->stored];
        if (deletion->error == 0 && deletion->group->past.is_known) {
            handover_set_exists(admin_handover(call), deletion->name, false);
            handover_await(admin_handover(call), deletion->name, call, deletion_stored);
            return;
        }
    }
    deletions_reply(call);
}

static void deletions_apply(struct kafka_call *call)
{
    const struct deletions *all = call->state;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        if (all->items[i].error == 0) {
            group_settings_mark_share(call, all->items[i].name, false, &all->items[i].error);
        }
    }
    deletions_ask(call, BODY(DELETE), deletion_answer);
    kafka_then(call, deletions_store);
}

static bool is_in_others_stream(const struct kafka_call *call, struct span native)
{
    const struct catalog_group **all =
        catalog_find_groups(call->frontd->catalog, call->session->namespace_, native);
    bool is_in = false;
    for (size_t i = 0; all[i] != NULL && !is_in; i++) {
        is_in = !span_is(all[i]->stream, KAFKA_GROUP_SETTINGS) &&
                !kafka_allows_in(call, NEED_DELETE, all[i]->stream, native);
    }
    mem_free(all);
    return is_in;
}

/* For a user who may delete the group only in some streams. */
static bool may_delete(const struct kafka_call *call, const struct known_group *group)
{
    for (const struct partition *each = group->positions.first; each != NULL; each = each->next) {
        if (!kafka_allows_in(call, NEED_DELETE, each->stream, group->name)) {
            return false;
        }
    }
    return group->positions.first != NULL || !is_in_others_stream(call, group->name);
}

void admin_delete_groups(struct kafka_call *call)
{
    struct deletions *all = call->state = KAFKA_NEW(call, 1, struct deletions);
    KAFKA_READ(&call->in, GET(ARRAY, &all->count));
    all->items = KAFKA_NEW(call, all->count, struct deletion);
    struct known_groups known = {.by_native = hash_new()};
    for (int64_t i = 0; i < all->count; i++) {
        struct deletion *deletion = &all->items[i];
        struct span native;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &deletion->name));
        deletion->error = groups_check_for(call, NEED_DELETE, deletion->name, &native);
        known.sees_all = kafka_may_in(call, NEED_DELETE, span_of("#"), native);
        deletion->group =
            deletion->error == 0 ? groups_take(call, &known, deletion->name, native) : NULL;
        if (deletion->error == 0 && deletion->group == NULL) {
            deletion->error = KAFKA_GROUP_ID_NOT_FOUND;
        } else if (deletion->error == 0 &&
                   (deletion->group->members != NULL || share_has_members(call, deletion->name))) {
            deletion->error = KAFKA_NON_EMPTY_GROUP;
        } else if (deletion->error == 0 && !known.sees_all && !may_delete(call, deletion->group)) {
            deletion->error = KAFKA_GROUP_AUTHORIZATION_FAILED;
        }
    }
    hash_destroy(&known.by_native);
    deletions_ask(call, BODY(DESCRIBE), deletion_look);
    kafka_then(call, deletions_apply);
}

/* --- OffsetDelete --- */

/* Refuse the partitions of topics that members use. Their metadata begin with a version and their
 * topics. */
static void refuse_subscribed(const struct kafka_group *group, struct partitions *list)
{
    struct hash *unused = hash_new();
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        (void) hash_put(unused, each->topic, each); /* a topic may come again */
    }
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct kafka_in in = {.rest = member->join.protocols[0].bytes};
        int64_t count = 0;
        KAFKA_READ(&in, SKIP(I16), GET(ARRAY, &count));
        for (struct span name = {0}; count > 0 && !in.is_bad; count--) {
            KAFKA_READ(&in, GET_BYTES(STRING, &name));
            (void) hash_remove(unused, name); /* the list owns it */
        }
    }
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        if (each->error == 0 && hash_get(unused, each->topic) == NULL) {
            each->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
        }
    }
    hash_destroy(&unused);
}

static void position_gone(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    (void) call;
    partition->error = answer->error == ERR_NOT_FOUND ? 0 : groups_error_of(answer->error);
}

static void position_look(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct span info = describe_ok_view(answer->body).group;
    if (answer->error != 0) {
        position_gone(call, ud, answer);
    } else if (group_info_view(info).members.count != 0) {
        partition->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
    } else {
        admin_ask_about(call, BODY(DELETE), partition->stream, partition->group, position_gone,
                        partition);
    }
}

static void positions_reply(struct kafka_call *call)
{
    partitions_write(&call->out, call->state, partition_write_error);
    kafka_reply(call);
}

void admin_offset_delete(struct kafka_call *call)
{
    struct partitions *list = call->state = KAFKA_NEW(call, 1, struct partitions);
    struct span name = {0};
    struct span native;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
    (void) partitions_read(call, list, NULL);
    int error = groups_check_for(call, NEED_DELETE, name, &native);
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    known.sees_all = error == 0 && kafka_may_in(call, NEED_DELETE, span_of("#"), native);
    const struct known_group *group = error == 0 ? groups_take(call, &known, name, native) : NULL;
    hash_destroy(&known.by_native);
    error = error == 0 && (group == NULL || group->is_share) ? KAFKA_GROUP_ID_NOT_FOUND : error;
    if (error == 0 && group->members != NULL && !span_is(type_of(group), "consumer")) {
        error = KAFKA_NON_EMPTY_GROUP; /* its members may use any topic */
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT(I32, 0));
    list->first = error == 0 ? list->first : NULL;
    partitions_check(call, list, NEED_DELETE, native);
    if (error == 0 && group->members != NULL) {
        refuse_subscribed(group->members, list);
    }
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        each->group = native;
        if (each->error == 0) {
            admin_ask_about(call, BODY(DESCRIBE), each->stream, native, position_look, each);
        }
    }
    kafka_then(call, positions_reply);
}
