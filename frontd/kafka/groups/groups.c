/* groups: which broker coordinates a group, and who may use it. Owns nothing. */
#include "frontd/kafka/groups/groups.h"

#include "common/access/rules_upgrade.h"
#include "common/gateways/kafka_group.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/groups/share_type.h"
#include "frontd/kafka/groups/topic_walk.h"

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

/* Is the group unknown here, in a catalogue that may be old? */
static bool may_be_elsewhere(struct kafka_call *call, struct span group, struct span native)
{
    return call->is_catalog_in_doubt && coordinator_find(groups_coordinator(call), group) == NULL &&
           kafka_group_set(call, native)->count == 0;
}

int groups_check(struct kafka_call *call, struct span group, struct span *ret_native)
{
    *ret_native = groups_native_name(call, group);
    if (call->in.is_bad || group.data == NULL || group.size > INT16_MAX) {
        return KAFKA_INVALID_GROUP_ID;
    }
    if (!kafka_has_rights(call)) {
        return KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    if (!catalog_is_known(call->frontd->catalog)) {
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (!coordinator_of(call, group)->is_self) {
        handover_drop(groups_handover(call), group);
        return KAFKA_NOT_COORDINATOR;
    }
    handover_take(groups_handover(call), group);
    return may_be_elsewhere(call, group, *ret_native) ? KAFKA_COORDINATOR_NOT_AVAILABLE : 0;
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

/* For users whose rules were saved below level 5, a hidden group does not exist: their monitors
 * expect that answer. */
int groups_check_look(struct kafka_call *call, struct span group, struct span *ret_native)
{
    return rules_are_earlier(call->session->who.rules)
               ? groups_check(call, group, ret_native)
               : groups_check_for(call, NEED_SEE_GROUP, group, ret_native);
}

static bool is_in_doubt(struct kafka_call *call, const struct group_caller *who)
{
    return who->member.size != 0 && !handover_is_claimed(groups_handover(call), who->group);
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
        coordinator_find(groups_coordinator(call), who->group) == NULL &&
        share_exists(call, who->group, *ret_native)) {
        return KAFKA_GROUP_ID_NOT_FOUND;
    }
    /* Java's heartbeats fail on COORDINATOR_LOAD_IN_PROGRESS */
    return error == 0 && !call->is_catalog_confirmed && is_in_doubt(call, who)
               ? KAFKA_COORDINATOR_NOT_AVAILABLE
               : error;
}

bool groups_has_rate(struct kafka_call *call, struct span group, struct span topics)
{
    const struct group_set *groups = kafka_group_set(call, groups_native_name(call, group));
    const struct catalog_group **all = groups->all;
    bool has_rate = false;
    for (size_t i = 0; groups->has_rate && all[i] != NULL && !has_rate; i++) {
        const struct catalog_stream *stream = group_spec_view(all[i]->spec).rate != 0
                                                  ? session_stream(call->session, all[i]->stream)
                                                  : NULL;
        if (stream == NULL) {
            continue;
        }
        struct span topic;
        (void) kafka_topic_of(stream, &topic); /* any partition counts */
        for (struct topic_walk walk = topic_walk_of(topics); topic_walk_next_name(&walk);) {
            has_rate |= span_equal(walk.name, topic);
        }
    }
    return has_rate;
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
void groups_find_coordinator(struct kafka_call *call)
{
    enum { TRANSACTION = 1 };
    const struct kafka_broker nobody = {.id = -1, .port = -1};
    int64_t type = 0;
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
                    PUT(NULLABLE, 0, .since = 1, .before = 4), PUT_BYTES(STRING, key, .since = 4),
                    PUT(I32, broker->id), PUT_BYTES(STRING, broker->host), PUT(I32, broker->port),
                    PUT(I16, error, .since = 4), PUT(NULLABLE, 0, .since = 4),
                    PUT_TAGS(.since = 4));
    }
    kafka_reply(call);
}
