/* share_members: ShareGroupHeartbeat and ShareGroupDescribe. Owns the members, and only in memory:
 * each has all partitions of its topics, so a new coordinator learns all from their heartbeats.
 * Epochs begin at the time in seconds, so that they do not go back then. */
#include "frontd/kafka/groups/share_members.h"

#include "common/base/clock.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

#include "frontd/kafka/groups/group_settings.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/share_type.h"

enum { JOINS = 0, LEAVES = -1, BYTES_MAX = 64 << 20, EPOCHS_SINCE_S = 1767225600 };

struct member {
    struct span id; /* all spans point into `bytes` */
    struct span rack;
    struct span client;
    struct span host;
    struct span topics; /* the array of the request */
    int64_t epoch;
    uint64_t told; /* a hash of its assignment */
    uint64_t deadline_ms;
    size_t size;
    uint8_t bytes[];
};

struct group {
    struct buf name;
    struct hash *members;
    int64_t epoch;
};

struct share_members {
    struct hash *groups;
    size_t bytes; /* of all groups and members */
};

/* --- groups and members --- */

static int64_t clock_epoch(void)
{
    int64_t seconds = (int64_t) (clock_real_us() / 1000000) - EPOCHS_SINCE_S;
    return seconds > 0 && seconds < INT32_MAX ? seconds : 1;
}

static int64_t next_epoch(struct group *group)
{
    group->epoch = group->epoch < clock_epoch() ? clock_epoch() : group->epoch % INT32_MAX + 1;
    return group->epoch;
}

static size_t group_size(const struct group *group)
{
    return 1024 + group->name.size;
}

static struct group *group_get(struct share_members *self, struct span name)
{
    struct group *group = hash_get(self->groups, name);
    if (group == NULL) {
        group = MEM_NEW(struct group);
        group->members = hash_new();
        buf_append(&group->name, name);
        (void) hash_put(self->groups, buf_span(&group->name), group); /* the name is new */
        self->bytes += group_size(group);
    }
    return group;
}

static void member_remove(struct share_members *self, struct group *group, struct member *member)
{
    (void) hash_remove(group->members, member->id); /* returns the member */
    self->bytes -= member->size;
    mem_free(member);
}

static void group_remove(struct share_members *self, struct group *group)
{
    HASH_EACH (struct member, member, group->members) {
        member_remove(self, group, member);
    }
    (void) hash_remove(self->groups, buf_span(&group->name)); /* returns the group */
    self->bytes -= group_size(group);
    hash_destroy(&group->members);
    buf_release(&group->name);
    mem_free(group);
}

static size_t member_size(const struct member *self)
{
    return sizeof(*self) + self->id.size + self->rack.size + self->client.size + self->host.size +
           self->topics.size;
}

/* Store a copy in place of the member with this ID. */
static void member_put(struct share_members *self, struct group *group, const struct member *from)
{
    struct member *old = hash_get(group->members, from->id);
    struct member *member = mem_new_array(1, member_size(from));
    *member = *from;
    member->size = member_size(from);
    struct span *texts[] = {&member->id, &member->rack, &member->client, &member->host,
                            &member->topics};
    for (size_t i = 0, at = 0; i < sizeof(texts) / sizeof(texts[0]); at += texts[i++]->size) {
        if (texts[i]->data != NULL) {
            texts[i]->data = memcpy(member->bytes + at, texts[i]->data, texts[i]->size);
        }
    }
    if (old != NULL) {
        member_remove(self, group, old);
    }
    (void) hash_put(group->members, member->id, member); /* the ID is free */
    self->bytes += member->size;
}

struct share_members *share_members_new(void)
{
    struct share_members *self = MEM_NEW(struct share_members);
    self->groups = hash_new();
    return self;
}

void share_members_destroy(struct share_members **self)
{
    HASH_EACH (struct group, group, (*self)->groups) {
        group_remove(*self, group);
    }
    INVARIANT((*self)->bytes == 0);
    hash_destroy(&(*self)->groups);
    MEM_FREE(*self);
}

bool share_members_tick(struct share_members *self, uint64_t now_ms)
{
    enum { AHEAD_MAX = 3600 }; /* an epoch beyond this was made up by a client */
    HASH_EACH (struct group, group, self->groups) {
        HASH_EACH (struct member, member, group->members) {
            if (member->deadline_ms <= now_ms) {
                member_remove(self, group, member);
                (void) next_epoch(group); /* the others learn it with their heartbeats */
            }
        }
        if (hash_count(group->members) == 0 &&
            (group->epoch < clock_epoch() || group->epoch > clock_epoch() + AHEAD_MAX)) {
            group_remove(self, group);
        }
    }
    return hash_count(self->groups) != 0;
}

uint64_t share_members_count(const struct share_members *self)
{
    uint64_t count = 0;
    HASH_EACH (const struct group, group, self->groups) {
        count += hash_count(group->members);
    }
    return count;
}

const struct buf *share_members_walk(const struct share_members *self, size_t *cursor)
{
    const struct group *group = NULL;
    do {
        group = hash_next(self->groups, cursor);
    } while (group != NULL && hash_count(group->members) == 0);
    return group != NULL ? &group->name : NULL;
}

bool share_has_members(const struct kafka_call *call, struct span name)
{
    const struct group *group = hash_get(groups_share_members(call)->groups, name);
    return group != NULL && hash_count(group->members) != 0;
}

/* Write an Assignment. Returns false if the user may not see one of the topics. */
static bool assignment_write(const struct kafka_call *call, struct kafka_out *out,
                             struct span topics, bool has_names)
{
    struct kafka_in in = {.rest = topics, .is_flexible = true};
    struct hash *written = hash_new();
    size_t begin = kafka_begin_array(out);
    bool sees_all = true;
    int64_t count = 0;
    KAFKA_READ(&in, GET(ARRAY, &count));
    for (struct span name = {0}; count > 0; count--) {
        const struct catalog_stream *first = NULL;
        KAFKA_READ(&in, GET_BYTES(STRING, &name));
        enum kafka_error error = kafka_find_partition(call, name, 0, &first);
        sees_all &= error != KAFKA_TOPIC_AUTHORIZATION_FAILED;
        if (error != KAFKA_OK || hash_put(written, name, out) != NULL) {
            continue;
        }
        int64_t partitions = kafka_partition_count(first);
        KAFKA_WRITE(out, PUT_BYTES(UUID, uuid_span(&first->id)),
                    PUT_BYTES(STRING, name, .since = has_names ? 0 : INT16_MAX),
                    PUT(ARRAY, partitions));
        for (int64_t i = 0; i < partitions; i++) {
            KAFKA_WRITE(out, PUT(I32, i));
        }
        KAFKA_WRITE(out, PUT_TAGS());
    }
    kafka_end_array(out, begin, (int64_t) hash_count(written));
    KAFKA_WRITE(out, PUT_TAGS());
    hash_destroy(&written);
    return sees_all;
}

/* --- ShareGroupHeartbeat --- */

struct heartbeat {
    struct group_caller who;
    struct span native;
    struct span rack;
    struct span topics;     /* empty: as before */
    struct span assignment; /* for the reply; empty: as before */
    int error;
};

static struct member *member_of(const struct kafka_call *call, const struct group_caller *who)
{
    const struct group *group = hash_get(groups_share_members(call)->groups, who->group);
    return group != NULL ? hash_get(group->members, who->member) : NULL;
}

/* A member of the last coordinator names its topics again, and goes on. */
static int stay(struct kafka_call *call, struct heartbeat *self, const struct member *old)
{
    struct share_members *all = groups_share_members(call);
    struct kafka_out out = {.is_flexible = true};
    struct member member = {
        .id = self->who.member,
        .rack = self->rack.data == NULL && old != NULL ? old->rack : self->rack,
        .client = call->client_id,
        .host = kafka_client_host(call),
        .topics = self->topics.size == 0 && old != NULL ? old->topics : self->topics,
        .deadline_ms =
            loop_now_ms(call->frontd->loop) +
            group_setting_number(group_settings_of(call, self->native), SHARE_SESSION_MS),
    };
    if (member.topics.size == 0) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    if ((old == NULL || member_size(&member) > old->size) &&
        all->bytes + member_size(&member) > BYTES_MAX) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    bool sees_all = assignment_write(call, &out, member.topics, false);
    struct span assignment = kafka_keep(call, buf_span(&out.bytes));
    buf_release(&out.bytes);
    if (!sees_all) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    struct group *group = group_get(all, self->who.group);
    member.told = hash_bytes(assignment, 0);
    group->epoch = group->epoch > self->who.generation ? group->epoch : self->who.generation;
    member.epoch = old == NULL || old->told != member.told ? next_epoch(group) : group->epoch;
    if (member.epoch != self->who.generation || self->topics.size != 0) {
        self->assignment = assignment;
    }
    self->who.generation = member.epoch;
    member_put(all, group, &member);
    return 0;
}

static int leave(const struct kafka_call *call, const struct heartbeat *self, struct member *member)
{
    if (member == NULL) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    struct group *group = group_get(groups_share_members(call), self->who.group);
    member_remove(groups_share_members(call), group, member);
    (void) next_epoch(group); /* the others learn it with their heartbeats */
    return 0;
}

/* The reply has no member ID, which the client has chosen itself. librdkafka would read the ID up
 * to the next zero byte, and so append a large epoch to it. */
static void heartbeat_reply(struct kafka_call *call)
{
    struct heartbeat *self = call->state;
    int error = self->error;
    if (error == 0) {
        struct member *member = member_of(call, &self->who);
        error =
            self->who.generation == LEAVES ? leave(call, self, member) : stay(call, self, member);
    }
    uint64_t interval_ms =
        group_setting_number(group_settings_of(call, self->native), SHARE_HEARTBEAT_MS);
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, error), PUT_BYTES(NULLABLE, share_problem(error)),
                PUT(NULLABLE, 0), PUT(I32, error == 0 ? self->who.generation : 0),
                PUT(I32, error == 0 ? (int64_t) interval_ms : 0),
                PUT(I8, self->assignment.size != 0 ? 1 : -1));
    buf_append(&call->out.bytes, self->assignment);
    kafka_reply(call);
}

void share_heartbeat(struct kafka_call *call)
{
    struct heartbeat *self = call->state = KAFKA_NEW(call, 1, struct heartbeat);
    struct group_caller *who = &self->who;
    struct kafka_in *in = &call->in;
    int64_t count = 0;
    KAFKA_READ(in, GET_BYTES(STRING, &who->group), GET_BYTES(STRING, &who->member),
               GET(I32, &who->generation), GET_BYTES(NULLABLE, &self->rack));
    struct span list = in->rest;
    KAFKA_READ(in, GET(ARRAY, &count));
    for (int64_t i = 0; i < count; i++) {
        struct span name = {0};
        KAFKA_READ(in, GET_BYTES(STRING, &name));
        in->is_bad |= name.data == NULL;
    }
    self->topics = span_make(list.data, count >= 0 ? list.size - in->rest.size : 0);
    self->native = groups_native_name(call, who->group);
    if (in->is_bad || who->group.size == 0 || who->member.size == 0 || who->generation < LEAVES ||
        (who->generation == JOINS && count <= 0)) {
        self->error = KAFKA_INVALID_REQUEST;
    } else {
        self->error = groups_check_for(call, NEED_CONSUME, who->group, &self->native);
    }
    if (self->error == 0) {
        share_check_type(call, who->group, self->native, &self->error);
    }
    kafka_then(call, heartbeat_reply);
}

/* --- ShareGroupDescribe --- */

/* Returns an error if the group cannot be shown after all. */
static int group_write(struct kafka_call *call, struct span name, int error)
{
    struct kafka_out *out = &call->out;
    const struct group *group =
        error == 0 ? hash_get(groups_share_members(call)->groups, name) : NULL;
    int64_t count = group != NULL ? (int64_t) hash_count(group->members) : 0;
    int64_t epoch = group != NULL ? group->epoch : error == 0 ? clock_epoch() - 1 : 0;
    KAFKA_WRITE(out, PUT(I16, error), PUT_BYTES(NULLABLE, share_problem(error)),
                PUT_BYTES(STRING, name),
                PUT_BYTES(STRING, span_of(error != 0   ? ""
                                          : count != 0 ? "Stable"
                                                       : "Empty")),
                PUT(I32, epoch), PUT(I32, epoch),
                PUT_BYTES(STRING, span_of(error == 0 ? "simple" : "")), PUT(ARRAY, count));
    HASH_EACH (const struct member, member, group != NULL ? group->members : NULL) {
        KAFKA_WRITE(out, PUT_BYTES(STRING, member->id), PUT_BYTES(NULLABLE, member->rack),
                    PUT(I32, member->epoch), PUT_BYTES(STRING, member->client),
                    PUT_BYTES(STRING, GROUPS_HOST(member)));
        buf_append(&out->bytes, member->topics);
        if (!assignment_write(call, out, member->topics, true)) {
            return KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
        KAFKA_WRITE(out, PUT_TAGS());
        if (out->bytes.size > KAFKA_REPLY_BYTES) {
            return KAFKA_INVALID_REQUEST;
        }
    }
    return 0;
}

static void describe(struct kafka_call *call)
{
    int64_t count = 0;
    int64_t wants_operations = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    struct kafka_in ahead = call->in;
    for (int64_t i = 0; i < count; i++) {
        KAFKA_READ(&ahead, SKIP(STRING));
    }
    KAFKA_READ(&ahead, GET(I8, &wants_operations));
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, count));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct span name = {0};
        struct span native;
        size_t begin = call->out.bytes.size;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
        int error = groups_check_for(call, NEED_SEE_GROUP, name, &native);
        const struct known_group *group =
            error == 0 ? groups_take(call, &known, name, native) : NULL;
        error =
            error == 0 && (group == NULL || !group->is_share) ? KAFKA_GROUP_ID_NOT_FOUND : error;
        for (int late = 0; (late = group_write(call, name, error)) != 0; error = late) {
            call->out.bytes.size = begin;
        }
        KAFKA_WRITE(&call->out,
                    PUT(I32, wants_operations && error == 0 ? groups_operations(call, native)
                                                            : OPERATIONS_NOT_ASKED),
                    PUT_TAGS());
    }
    hash_destroy(&known.by_native);
    kafka_reply(call);
}

void share_describe(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe);
}
