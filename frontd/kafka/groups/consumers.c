/* consumers: ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), between the wire, the
 * catalogue and the rules in incremental.c. A member gets only topics that its user may see. */
#include "frontd/kafka/groups/groups.h"

#include "common/base/minmax.h"

#include "frontd/base/pattern.h"
#include "frontd/kafka/groups/closed.h"
#include "frontd/kafka/groups/group_settings.h"
#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/pauses.h"

enum {
    INTERVAL_MS = 2000, /* of heartbeats; librdkafka also waits only so long for a reply */
};

struct heartbeat {
    struct group_caller who;
    struct group_join join; /* what is null has not changed */
    struct kafka_in owned;
    bool has_owned;
    struct kafka_out names, sizes; /* JOIN_TOPICS and JOIN_SIZES */
    struct hash *found;            /* the topics in them */
    struct closed_topics closed;
    const char *problem;
};

/* --- ConsumerGroupHeartbeat --- */

static int refuse(struct heartbeat *self, int error, const char *problem)
{
    self->problem = problem;
    return error;
}

static int heartbeat_read(struct kafka_call *call, struct heartbeat *self)
{
    struct group_caller *who = &self->who;
    struct named_bytes *parts = self->join.protocols;
    struct kafka_in *in = &call->in;
    int64_t names = 0;
    int64_t topics = 0;
    int64_t count = 0;
    KAFKA_READ(in, GET_BYTES(STRING, &who->group), GET_BYTES(STRING, &who->member),
               GET(I32, &who->generation), GET_BYTES(NULLABLE, &who->instance),
               GET_BYTES(NULLABLE, &parts[JOIN_SIZES].name), GET(I32, &self->join.rebalance_ms));
    self->join.session_ms =
        group_setting_or(call, who->group, CONSUMER_SESSION_MS, self->join.session_ms);
    struct span list = in->rest;
    KAFKA_READ(in, GET(ARRAY, &names));
    for (int64_t i = 0; i < names; i++) {
        struct span name = {0};
        KAFKA_READ(in, GET_BYTES(STRING, &name));
        in->is_bad |= name.data == NULL;
    }
    if (names >= 0 || who->generation == EPOCH_JOINS) {
        list.size -= in->rest.size;
        parts[JOIN_WANTED].bytes = names > 0 ? list : span_of("\1"); /* an empty array */
    }
    KAFKA_READ(in, GET_BYTES(NULLABLE, &parts[JOIN_WANTED].name, .since = 1),
               GET_BYTES(NULLABLE, &parts[JOIN_TOPICS].name));
    self->owned = *in;
    KAFKA_READ(in, GET(ARRAY, &topics));
    self->has_owned = topics >= 0;
    for (int64_t i = 0; i < topics; i++) {
        KAFKA_READ(in, SKIP(UUID), GET(ARRAY, &count));
        (void) kafka_take(in, 4 * (uint64_t) count);
        KAFKA_READ(in, SKIP(TAGS));
    }
    if (who->member.size == 0 && who->generation == EPOCH_JOINS && in->version == 0) {
        char *id = KAFKA_NEW(call, UUID_TEXT_SIZE, char);
        const struct uuid random = uuid_random();
        uuid_format(&random, id);
        who->member = span_of(id);
    }
    struct span assignor = parts[JOIN_TOPICS].name;
    if (who->group.size == 0 || who->member.size == 0 || who->member.size >= COORDINATOR_ID_SIZE ||
        !pb_is_text(who->member) ||
        who->generation < (who->instance.size != 0 ? EPOCH_AWAY : EPOCH_LEAVES)) {
        return refuse(self, KAFKA_INVALID_REQUEST,
                      "the group, the member ID or the epoch is not valid");
    }
    if (who->generation == EPOCH_JOINS && (self->join.rebalance_ms < 0 || topics != 0 ||
                                           (names < 0 && parts[JOIN_WANTED].name.data == NULL))) {
        return refuse(self, KAFKA_INVALID_REQUEST,
                      "a member joins with a rebalance timeout, a subscription and no partitions");
    }
    return assignor.data == NULL || span_is(assignor, "uniform") || span_is(assignor, "range")
               ? 0
               : refuse(self, KAFKA_UNSUPPORTED_ASSIGNOR, "the assignors are uniform and range");
}

static void topic_add(struct heartbeat *self, const struct catalog_stream *first)
{
    if (hash_put(self->found, first->name, self) == NULL) {
        KAFKA_WRITE(&self->names, PUT_BYTES(STRING, kafka_topic_name(first)));
        KAFKA_WRITE(&self->sizes, PUT_BYTES(UUID, uuid_span(&first->id)),
                    PUT(I32, closed_partition_count(&self->closed, first)));
    }
}

/* Look up the subscription in the catalogue. A forbidden name is refused only if it `is_sent`. */
static int topics_find(struct kafka_call *call, struct heartbeat *self, bool is_sent)
{
    struct named_bytes *parts = self->join.protocols;
    struct kafka_in in = {.rest = parts[JOIN_WANTED].bytes, .is_flexible = true};
    const struct catalog_stream *first = NULL;
    struct span name = {0};
    int64_t count = 0;
    uint64_t work = 0;
    self->found = hash_new();
    KAFKA_WRITE(&self->names, PUT(I16, 0));
    size_t begin = kafka_begin_array(&self->names);
    for (KAFKA_READ(&in, GET(ARRAY, &count)); count > 0; count--) {
        KAFKA_READ(&in, GET_BYTES(STRING, &name));
        enum kafka_error error = kafka_find_partition(call, name, 0, &first);
        if (error == KAFKA_OK) {
            topic_add(self, first);
        } else if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED && is_sent) {
            return refuse(self, error, "the user may not see a topic of the subscription");
        }
    }
    if (parts[JOIN_WANTED].name.size != 0) {
        struct pattern *pattern = pattern_new(parts[JOIN_WANTED].name);
        if (pattern == NULL) {
            return refuse(self, KAFKA_INVALID_REGULAR_EXPRESSION,
                          "the pattern is not valid, or too large");
        }
        for (first = kafka_next_topic(call, span_of("")); first != NULL && work <= PATTERN_WORK_MAX;
             first = kafka_next_topic(call, first->name)) {
            if (pattern_accepts(pattern, kafka_topic_name(first), &work)) {
                topic_add(self, first);
            }
        }
        pattern_destroy(&pattern);
    }
    kafka_end_array(&self->names, begin, (int64_t) hash_count(self->found));
    KAFKA_WRITE(&self->names, PUT(BYTES, 0));
    parts[JOIN_TOPICS].bytes = buf_span(&self->names.bytes);
    parts[JOIN_SIZES].bytes = buf_span(&self->sizes.bytes);
    if (groups_has_rate(call, self->who.group,
                        mixed_subscription(parts[JOIN_TOPICS].bytes).topics)) {
        return refuse(self, KAFKA_INVALID_REQUEST,
                      "the group has a rate: remove it with `--rate 0`, or use a share group");
    }
    return work <= PATTERN_WORK_MAX ? 0
                                    : refuse(self, KAFKA_INVALID_REGULAR_EXPRESSION,
                                             "the pattern takes too long for so many topics");
}

/* The classic members may own topics that this user does not see. */
static int64_t find_any(void *ud, struct span name, struct uuid *ret_id)
{
    struct closed_topics *closed = ud;
    const struct catalog_stream *first = kafka_first_stream(closed->call, name);
    if (first == NULL) {
        return 0;
    }
    *ret_id = first->id;
    return closed_partition_count(closed, first);
}

/* Like incremental_find, after all checks. A member that joins makes its group incremental. */
static int sender_find(struct kafka_call *call, struct heartbeat *self,
                       struct kafka_member **ret_member)
{
    struct coordinator *coordinator = groups_coordinator(call);
    int error = groups_check_member(call, &self->who);
    if (error != 0) {
        return error;
    }
    error = incremental_find(coordinator, &self->who, ret_member);
    if (error == KAFKA_GROUP_ID_NOT_FOUND) {
        mixed_upgrade(coordinator, self->who.group, &(struct topic_finder){find_any, &self->closed},
                      loop_now_ms(call->frontd->loop));
        error = incremental_find(coordinator, &self->who, ret_member);
    }
    if (error == KAFKA_GROUP_ID_NOT_FOUND) {
        self->problem = "the classic members of the group need their own assignor";
    } else if (error == 0 && *ret_member == NULL) {
        self->join.empty_generation = handover_begin(groups_handover(call), self->who.group);
    }
    return error;
}

static int heartbeat_apply(struct kafka_call *call, struct heartbeat *self,
                           struct kafka_member **ret_member)
{
    struct coordinator *coordinator = groups_coordinator(call);
    struct group_join *join = &self->join;
    struct kafka_member *known = NULL;
    int error = sender_find(call, self, &known);
    if (error != 0) {
        return error;
    }
    bool has_names = join->protocols[JOIN_WANTED].bytes.data != NULL;
    const struct catalog *catalog = call->frontd->catalog;
    uint64_t revision = closed_revision(catalog) + catalog_users_serial(catalog);
    bool looks = known == NULL || known->revision != revision || has_names ||
                 join->protocols[JOIN_WANTED].name.data != NULL;
    join->instance = known != NULL ? known->join.instance : self->who.instance;
    for (size_t i = 0; known != NULL && self->who.generation != EPOCH_JOINS && i < JOIN_PARTS;
         i++) {
        struct named_bytes *part = &join->protocols[i];
        part->name = part->name.data != NULL ? part->name : known->join.protocols[i].name;
        part->bytes = part->bytes.data != NULL ? part->bytes : known->join.protocols[i].bytes;
        join->rebalance_ms =
            join->rebalance_ms >= 0 ? join->rebalance_ms : known->join.rebalance_ms;
    }
    if (looks && self->who.generation >= 0) {
        error = topics_find(call, self, has_names);
    }
    error = error != 0 ? error
                       : incremental_heartbeat(coordinator, &self->who, join, self->owned,
                                               loop_now_ms(call->frontd->loop), ret_member);
    if (*ret_member != NULL) {
        (*ret_member)->revision = revision;
    }
    return error;
}

static void heartbeat_fail(struct kafka_call *call, int error)
{
    const char *problem = ((const struct heartbeat *) call->state)->problem;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, error),
                PUT_BYTES(NULLABLE, problem != NULL ? span_of(problem) : (struct span){0}),
                PUT(NULLABLE, 0), PUT(I32, 0), PUT(I32, 0), PUT(I8, -1));
    kafka_reply(call);
}

static void heartbeat_begin(struct kafka_call *call)
{
    struct heartbeat *self = call->state;
    struct kafka_member *member = NULL;
    size_t begin = call->out.bytes.size;
    self->closed = (struct closed_topics){call, .group = self->who.group};
    int error = heartbeat_apply(call, self, &member);
    hash_destroy(&self->found);
    buf_release(&self->names.bytes);
    buf_release(&self->sizes.bytes);
    if (error != 0) {
        heartbeat_fail(call, error);
        return;
    }
    bool assigns = member != NULL && (self->has_owned || !member->is_confirmed);
    /* librdkafka reads the ID up to a zero byte, which the high epochs after a promotion or restore
     * do not begin with. Since version 1, members choose their IDs. */
    bool omits_id = call->in.version >= 1 && member != NULL && member->epoch >= 1 << 24;
    struct span id = {0};
    if (!omits_id) {
        id = self->who.member;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, 0), PUT(NULLABLE, 0), PUT_BYTES(NULLABLE, id),
                PUT(I32, member != NULL ? member->epoch : self->who.generation),
                PUT(I32, group_setting_or(
                             call, self->who.group, CONSUMER_HEARTBEAT_MS,
                             (int64_t) min_u64(INTERVAL_MS, (uint64_t) self->join.session_ms / 4))),
                PUT(I8, assigns ? 1 : -1));
    if (assigns) {
        incremental_write(&call->out, member, WITH_IDS);
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    /* The next coordinator must know of a leave, or it would refuse a static member's return. */
    if (assigns || member == NULL || !member->knows_epoch) {
        handover_reply(groups_handover(call), self->who.group, call, begin, heartbeat_fail);
    } else {
        kafka_reply(call);
    }
}

void groups_consumer_heartbeat(struct kafka_call *call)
{
    struct heartbeat *self = call->state = KAFKA_NEW(call, 1, struct heartbeat);
    self->join =
        (struct group_join){.client = call->client_id,
                            .host = kafka_client_host(call),
                            .type = span_of("consumer"),
                            .session_ms = (int64_t) call->frontd->settings->kafka_session_ms,
                            .protocol_count = JOIN_PARTS};
    int error = heartbeat_read(call, self);
    if (error != 0) {
        heartbeat_fail(call, error);
    } else {
        pauses_await(call, &self->who, heartbeat_begin);
    }
}

/* --- ConsumerGroupDescribe --- */

static struct span null_if_empty(struct span text)
{
    return text.size != 0 ? text : (struct span){0};
}

static void member_write(struct kafka_out *out, const struct kafka_member *member)
{
    const struct group_join *join = &member->join;
    const struct named_bytes *wanted = &join->protocols[JOIN_WANTED];
    KAFKA_WRITE(out, PUT_BYTES(STRING, span_of(member->id)),
                PUT_BYTES(NULLABLE, null_if_empty(join->instance)),
                PUT_BYTES(NULLABLE, null_if_empty(join->protocols[JOIN_SIZES].name)),
                PUT(I32, member->epoch), PUT_BYTES(STRING, join->client),
                PUT_BYTES(STRING, GROUPS_HOST(join)));
    buf_append(&out->bytes, wanted->bytes);
    KAFKA_WRITE(out, PUT_BYTES(NULLABLE, null_if_empty(wanted->name)));
    incremental_write(out, member, WITH_IDS | WITH_NAMES);
    KAFKA_WRITE(out, PUT_TAGS());
    incremental_write(out, member, WITH_IDS | WITH_NAMES | OF_TARGETS);
    KAFKA_WRITE(out, PUT_TAGS(), PUT(I8, !coordinator_is_classic(member), .since = 1), PUT_TAGS());
}

void consumers_describe(struct kafka_call *call, struct span name, const struct known_group *known,
                        int error)
{
    error = error == 0 && name.size == 0 ? KAFKA_INVALID_GROUP_ID : error;
    error = error == 0 && !groups_is_incremental(known) ? KAFKA_GROUP_ID_NOT_FOUND : error;
    KAFKA_WRITE(&call->out, PUT(I16, error),
                PUT_BYTES(NULLABLE, groups_problem(call, name, known, error)),
                PUT_BYTES(STRING, name));
    if (error != 0) {
        KAFKA_WRITE(&call->out, PUT(STRING, 0), PUT(I32, 0), PUT(I32, 0), PUT(STRING, 0),
                    PUT(ARRAY, 0));
        return;
    }
    const struct kafka_group *group = known->members;
    if (group == NULL) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, span_of("Empty")),
                    PUT(I32, known->past.generation), PUT(I32, known->past.generation),
                    PUT_BYTES(STRING, span_of("uniform")), PUT(ARRAY, 0));
        return;
    }
    incremental_plan(groups_coordinator(call), name);
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, span_of(consumers_state(group))),
                PUT(I32, group->generation), PUT(I32, group->generation),
                PUT_BYTES(STRING, buf_span(&group->protocol)),
                PUT(ARRAY, (int64_t) group->member_count));
    LIST_EACH (struct kafka_member, each, &group->members, link) {
        member_write(&call->out, each);
    }
}

const char *consumers_state(const struct kafka_group *group)
{
    return group->state == GROUP_STABLE       ? "Stable"
           : group->state == GROUP_COMPLETING ? "Reconciling"
                                              : "Assigning";
}
