/* members: JoinGroup, SyncGroup, Heartbeat and LeaveGroup, between the wire and the coordinator.
 * All need the right to consume in the group. */
#include "frontd/kafka/groups/groups.h"

#include "frontd/kafka/groups/closed.h"
#include "frontd/kafka/groups/member.h"
#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/pauses.h"

struct waiting_call {
    struct group_waiter waiter; /* must come first */
    struct kafka_call *call;
    struct span member;
    struct closed_topics closed;
    struct topic_finder topics;
    size_t begin; /* of the reply's body */
};

static uint64_t now_of(const struct kafka_call *call)
{
    return loop_now_ms(call->frontd->loop);
}

static int64_t find_visible(void *ud, struct span name, struct uuid *ret_id)
{
    struct closed_topics *closed = ud;
    const struct catalog_stream *first = NULL;
    if (kafka_find_partition(closed->call, name, 0, &first) != KAFKA_OK) {
        return 0;
    }
    *ret_id = first->id;
    return closed_partition_count(closed, first);
}

static void waiting_end(struct kafka_call *call)
{
    coordinator_cancel(call->state, now_of(call));
}

static struct group_waiter *waiter_new(struct kafka_call *call, const struct group_caller *who)
{
    struct waiting_call *waiting = KAFKA_NEW(call, 1, struct waiting_call);
    waiting->call = call;
    waiting->member = who->member;
    waiting->closed = (struct closed_topics){call, .group = who->group};
    waiting->topics = (struct topic_finder){find_visible, &waiting->closed};
    waiting->waiter.topics = &waiting->topics;
    waiting->begin = call->out.bytes.size;
    call->state = &waiting->waiter;
    call->on_end = waiting_end;
    return &waiting->waiter;
}

static void waiting_fail(struct kafka_call *call, int error)
{
    struct group_waiter *waiter = call->state;
    waiter->done(waiter, error, NULL);
}

/* A member is only told what the next coordinator will know. */
static void waiting_reply(const struct group_waiter *waiter, const struct kafka_member *member)
{
    const struct waiting_call *waiting = (const struct waiting_call *) waiter;
    if (member == NULL) {
        kafka_reply(waiting->call);
    } else {
        handover_reply(groups_handover(waiting->call), buf_span(&member->group->name),
                       waiting->call, waiting->begin, waiting_fail);
    }
}

static void join_done(struct group_waiter *waiter, int error, const struct kafka_member *member)
{
    const struct waiting_call *waiting = (const struct waiting_call *) waiter;
    struct kafka_out *out = &waiting->call->out;
    const struct span nothing = {0};
    KAFKA_WRITE(out, PUT(I32, 0, .since = 2), PUT(I16, error));
    if (member == NULL) {
        struct span id = waiter->new_id != NULL ? span_of(waiter->new_id) : waiting->member;
        KAFKA_WRITE(out, PUT(I32, -1), PUT_BYTES(NULLABLE, nothing, .since = 7),
                    PUT_BYTES(STRING, nothing), PUT_BYTES(STRING, nothing), PUT(I8, 0, .since = 9),
                    PUT_BYTES(STRING, error == KAFKA_UNKNOWN_MEMBER_ID ? nothing : id),
                    PUT(ARRAY, 0));
        kafka_reply(waiting->call);
        return;
    }
    const struct kafka_group *group = member->group;
    /* Only the leader watches for new partitions. Since version 9, it can be told that it leads
     * and must not assign (KIP-814). */
    const struct kafka_member *leader =
        group->is_incremental || (waiter->hides_leader && out->version < 9)
            ? NULL
            : coordinator_leader(group);
    const char *nobody = group->is_incremental ? "" : "replaced";
    KAFKA_WRITE(out, PUT(I32, coordinator_generation(member)),
                PUT_BYTES(STRING, member->join.type, .since = 7),
                PUT_BYTES(STRING, coordinator_protocol(member)),
                PUT_BYTES(STRING, span_of(leader != NULL ? leader->id : nobody)),
                PUT(I8, waiter->hides_leader, .since = 9), PUT_BYTES(STRING, span_of(member->id)),
                PUT(ARRAY, member == leader ? (int64_t) group->member_count : 0));
    if (member == leader) {
        LIST_EACH (const struct kafka_member, each, &group->members, link) {
            struct span instance = each->join.instance.size != 0 ? each->join.instance : nothing;
            KAFKA_WRITE(out, PUT_BYTES(STRING, span_of(each->id)),
                        PUT_BYTES(NULLABLE, instance, .since = 5),
                        PUT_BYTES(BYTES, coordinator_metadata(each)), PUT_TAGS());
        }
    }
    waiting_reply(waiter, member);
}

static void join_begin(struct kafka_call *call)
{
    struct group_caller who = {0};
    struct group_join join = {.client = call->client_id, .takes_id_first = call->in.version >= 4};
    int64_t count = 0;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &who.group), GET(I32, &join.session_ms),
               GET(I32, &join.rebalance_ms, .since = 1), GET_BYTES(STRING, &who.member),
               GET_BYTES(NULLABLE, &who.instance, .since = 5), GET_BYTES(STRING, &join.type),
               GET(ARRAY, &count));
    for (; (int64_t) join.protocol_count < count && join.protocol_count < COORDINATOR_PROTOCOLS_MAX;
         join.protocol_count++) {
        struct named_bytes *protocol = &join.protocols[join.protocol_count];
        KAFKA_READ(&call->in, GET_BYTES(STRING, &protocol->name),
                   GET_BYTES(BYTES, &protocol->bytes), SKIP(TAGS));
    }
    join.host = kafka_client_host(call);
    struct group_waiter *waiter = waiter_new(call, &who);
    waiter->done = join_done;
    int error = count > COORDINATOR_PROTOCOLS_MAX ? KAFKA_INCONSISTENT_GROUP_PROTOCOL
                                                  : groups_check_member(call, &who);
    error = error == KAFKA_GROUP_ID_NOT_FOUND ? KAFKA_INCONSISTENT_GROUP_PROTOCOL : error;
    if (error == 0 && span_is(join.type, "consumer") &&
        groups_has_rate(call, who.group, mixed_subscription(join.protocols[0].bytes).topics)) {
        error = KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (error != 0) {
        join_done(waiter, error, NULL);
    } else {
        join.empty_generation = handover_begin(groups_handover(call), who.group);
        coordinator_join(groups_coordinator(call), &who, &join, waiter, now_of(call));
    }
}

void groups_join(struct kafka_call *call)
{
    struct kafka_in in = call->in;
    struct group_caller who = {0};
    KAFKA_READ(&in, GET_BYTES(STRING, &who.group), SKIP(I32), SKIP(I32, .since = 1),
               GET_BYTES(STRING, &who.member));
    pauses_await(call, &who, join_begin);
}

static void sync_done(struct group_waiter *waiter, int error, const struct kafka_member *member)
{
    struct kafka_call *call = ((struct waiting_call *) waiter)->call;
    struct span type = {0};
    struct span protocol = {0};
    LOCAL_BUF(assignment);
    if (member != NULL) {
        type = member->join.type;
        protocol = coordinator_protocol(member);
        mixed_put_assignment(member, &assignment);
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error),
                PUT_BYTES(NULLABLE, type, .since = 5), PUT_BYTES(NULLABLE, protocol, .since = 5),
                PUT_BYTES(BYTES, buf_span(&assignment)));
    waiting_reply(waiter, member);
}

static struct group_caller caller_read(struct kafka_in *in)
{
    struct group_caller who = {0};
    KAFKA_READ(in, GET_BYTES(STRING, &who.group), GET(I32, &who.generation),
               GET_BYTES(STRING, &who.member), GET_BYTES(NULLABLE, &who.instance, .since = 3));
    return who;
}

/* In SyncGroup and Heartbeat, Java does not expect COORDINATOR_LOAD_IN_PROGRESS. */
static int caller_check(struct kafka_call *call, const struct group_caller *who)
{
    int error = groups_check_member(call, who);
    return error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ? KAFKA_COORDINATOR_NOT_AVAILABLE : error;
}

/* The type and the protocol of a SyncGroup may be null. */
static bool names_other_protocol(struct kafka_call *call, const struct group_caller *who,
                                 struct span type, struct span protocol)
{
    const struct kafka_member *member =
        member_find(coordinator_find(groups_coordinator(call), who->group), who);
    return member != NULL && !member->group->is_incremental && member->epoch == 0 &&
           who->generation == coordinator_generation(member) &&
           ((type.data != NULL && !span_equal(type, member->join.type)) ||
            (protocol.data != NULL && !span_equal(protocol, coordinator_protocol(member))));
}

static void sync_begin(struct kafka_call *call)
{
    struct group_caller who = caller_read(&call->in);
    int64_t count = 0;
    struct span type = {0};
    struct span protocol = {0};
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &type, .since = 5),
               GET_BYTES(NULLABLE, &protocol, .since = 5), GET(ARRAY, &count));
    struct named_bytes *assignments = KAFKA_NEW(call, count, struct named_bytes);
    for (int64_t i = 0; i < count; i++) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &assignments[i].name),
                   GET_BYTES(BYTES, &assignments[i].bytes), SKIP(TAGS));
    }
    struct group_waiter *waiter = waiter_new(call, &who);
    waiter->done = sync_done;
    int error = caller_check(call, &who);
    if (error == 0 && names_other_protocol(call, &who, type, protocol)) {
        error = KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (error != 0) {
        sync_done(waiter, error, NULL);
    } else {
        size_t given = count > 0 ? (size_t) count : 0;
        closed_withhold(&((struct waiting_call *) waiter)->closed, &who, assignments, given);
        coordinator_sync(groups_coordinator(call), &who, assignments, given, waiter, now_of(call));
    }
}

void groups_sync(struct kafka_call *call)
{
    struct kafka_in in = call->in;
    const struct group_caller who = caller_read(&in);
    pauses_await(call, &who, sync_begin);
}

static void heartbeat_begin(struct kafka_call *call)
{
    struct group_caller who = caller_read(&call->in);
    int error = caller_check(call, &who);
    struct closed_topics closed = {call, .group = who.group};
    if (error == 0) {
        closed_check(&closed);
        error = coordinator_heartbeat(groups_coordinator(call), &who, now_of(call));
    }
    const struct topic_finder topics = {find_visible, &closed};
    if (error == 0 && mixed_has_new_topics(groups_coordinator(call), &who, &topics)) {
        error = KAFKA_REBALANCE_IN_PROGRESS;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error));
    kafka_reply(call);
}

void groups_heartbeat(struct kafka_call *call)
{
    struct kafka_in in = call->in;
    const struct group_caller who = caller_read(&in);
    pauses_await(call, &who, heartbeat_begin);
}

void groups_leave(struct kafka_call *call)
{
    struct group_caller who = {0};
    int64_t count = 0;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &who.group),
               GET_BYTES(STRING, &who.member, .before = 3), GET(ARRAY, &count, .since = 3));
    const struct group_caller anybody = {.group = who.group}; /* a leave does not wait */
    int error = count > COORDINATOR_MEMBERS_MAX ? KAFKA_INVALID_REQUEST
                                                : groups_check_member(call, &anybody);
    if (error == 0 && call->in.version < 3) {
        error = coordinator_leave(groups_coordinator(call), &who, now_of(call));
    }
    count = error == 0 && count > 0 ? count : 0;
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error),
                PUT(ARRAY, count, .since = 3));
    for (int64_t i = 0; i < count; i++) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &who.member), GET_BYTES(NULLABLE, &who.instance),
                   SKIP(NULLABLE, .since = 5), SKIP(TAGS));
        if (!call->in.is_bad) {
            error = coordinator_leave(groups_coordinator(call), &who, now_of(call));
        }
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, who.member), PUT_BYTES(NULLABLE, who.instance),
                    PUT(I16, error), PUT_TAGS());
    }
    handover_hurry(groups_handover(call), who.group);
    kafka_reply(call);
}
