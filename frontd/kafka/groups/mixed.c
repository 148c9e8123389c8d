/* mixed: see the header. Translates the subscriptions and assignments of classic consumers. Must
 * never let a partition go that a classic member may still be reading. */
#include "frontd/kafka/groups/mixed.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/groups/member.h"

/* --- the classic formats --- */

/* Take an array of topics. */
static struct span topics_take(struct kafka_in *in, bool has_partitions)
{
    struct span all = in->rest;
    int64_t topics = 0;
    for (KAFKA_READ(in, GET(ARRAY, &topics)); topics > 0 && !in->is_bad; topics--) {
        int64_t count = 0;
        KAFKA_READ(in, SKIP(STRING), GET(ARRAY, &count, .since = has_partitions ? 0 : INT16_MAX));
        (void) kafka_take(in, 4 * (uint64_t) count);
    }
    return in->is_bad ? span_of("") : span_make(all.data, all.size - in->rest.size);
}

/* Some clients give any version, without the fields that belong to it. */
struct classic_subscription mixed_subscription(struct span bytes)
{
    struct kafka_in in = {.rest = bytes};
    struct classic_subscription self = {0};
    KAFKA_READ(&in, SKIP(I16));
    self.topics = topics_take(&in, false);
    self.is_bad = in.is_bad;
    KAFKA_READ(&in, SKIP(BYTES));
    self.owned = topics_take(&in, true);
    KAFKA_READ(&in, SKIP(I32), GET_BYTES(NULLABLE, &self.rack));
    return self;
}

struct classic_assignment mixed_assignment(struct span bytes)
{
    struct kafka_in in = {.rest = bytes};
    struct classic_assignment self = {0};
    KAFKA_READ(&in, SKIP(I16));
    self.partitions = topics_take(&in, true);
    KAFKA_READ(&in, GET_BYTES(BYTES, &self.user_data));
    return self;
}

void mixed_put_assignment(const struct kafka_member *member, struct buf *out)
{
    if (member->group->is_incremental) { /* its user data are the coordinator's */
        struct kafka_out told = {.bytes = *out};
        KAFKA_WRITE(&told, PUT(I16, 0));
        buf_append(&told.bytes, mixed_assignment(buf_span(&member->assignment)).partitions);
        KAFKA_WRITE(&told, PUT(BYTES, 0));
        *out = told.bytes;
    } else {
        buf_append(out, buf_span(&member->assignment));
    }
}

/* --- translations --- */

/* A classic join as an incremental group keeps it. */
struct wish {
    struct group_join join;
    struct kafka_out parts[JOIN_PARTS];
};

static void wish_init(struct wish *self, const struct group_join *classic,
                      const struct topic_finder *topics)
{
    struct classic_subscription subscription = mixed_subscription(classic->protocols[0].bytes);
    struct kafka_in in = {.rest = subscription.topics};
    struct kafka_out *parts = self->parts;
    struct hash *found = hash_new();
    int64_t count = 0;
    *self = (struct wish){.join = *classic};
    parts[JOIN_WANTED].is_flexible = true;
    KAFKA_READ(&in, GET(ARRAY, &count));
    KAFKA_WRITE(&parts[JOIN_WANTED], PUT(ARRAY, count > 0 ? count : 0));
    KAFKA_WRITE(&parts[JOIN_TOPICS], PUT(I16, 0));
    size_t begin = kafka_begin_array(&parts[JOIN_TOPICS]);
    for (struct span name = {0}; count > 0; count--) {
        struct uuid id;
        KAFKA_READ(&in, GET_BYTES(STRING, &name));
        KAFKA_WRITE(&parts[JOIN_WANTED], PUT_BYTES(STRING, name));
        int64_t partitions = topics->find(topics->ud, name, &id);
        if (partitions != 0 && hash_put(found, name, self) == NULL) {
            KAFKA_WRITE(&parts[JOIN_TOPICS], PUT_BYTES(STRING, name));
            KAFKA_WRITE(&parts[JOIN_SIZES], PUT_BYTES(UUID, uuid_span(&id)), PUT(I32, partitions));
        }
    }
    kafka_end_array(&parts[JOIN_TOPICS], begin, (int64_t) hash_count(found));
    KAFKA_WRITE(&parts[JOIN_TOPICS], PUT(BYTES, 0));
    hash_destroy(&found);
    self->join.protocol_count += JOIN_PARTS;
    for (size_t i = 0; i < self->join.protocol_count; i++) {
        if (i < JOIN_PARTS) {
            self->join.protocols[i] = (struct named_bytes){.bytes = buf_span(&parts[i].bytes)};
        } else {
            self->join.protocols[i] = classic->protocols[i - JOIN_PARTS];
        }
    }
    self->join.protocols[JOIN_SIZES].name = subscription.rack;
}

static void wish_release(struct wish *self)
{
    for (size_t i = 0; i < JOIN_PARTS; i++) {
        buf_release(&self->parts[i].bytes);
    }
}

/* The reverse of wish_init. */
static struct group_join classic_of(const struct kafka_member *member)
{
    struct group_join join = member->join;
    join.protocol_count -= JOIN_PARTS;
    memmove(join.protocols, join.protocols + JOIN_PARTS,
            join.protocol_count * sizeof(join.protocols[0]));
    return join;
}

/* Write an array of topics with partitions as a heartbeat has it. */
static void owned_write(struct kafka_out *out, struct span owned, const struct topic_finder *topics)
{
    struct kafka_in in = {.rest = owned};
    int64_t left = 0;
    KAFKA_READ(&in, GET(ARRAY, &left));
    KAFKA_WRITE(out, PUT(ARRAY, left > 0 ? left : 0));
    for (struct span name = {0}; left > 0; left--) {
        struct uuid id = {0};
        int64_t count = 0;
        KAFKA_READ(&in, GET_BYTES(STRING, &name), GET(ARRAY, &count));
        (void) topics->find(topics->ud, name, &id); /* no share has the nil ID */
        KAFKA_WRITE(out, PUT_BYTES(UUID, uuid_span(&id)), PUT(ARRAY, count));
        buf_append(&out->bytes, kafka_take(&in, 4 * (uint64_t) count));
        KAFKA_WRITE(out, PUT_TAGS());
    }
}

/* --- changing the kind of a group --- */

bool mixed_takes(const struct group_join *join)
{
    /* Kafka Streams cannot work without the user data that its leader assigns. */
    return span_is(join->type, "consumer") && !span_is(join->protocols[0].name, "stream") &&
           !mixed_subscription(join->protocols[0].bytes).is_bad;
}

/* The sticky assignors of some clients have user data, but do not depend on them. */
static bool may_upgrade(const struct kafka_group *group)
{
    struct span protocol = buf_span(&group->protocol);
    bool is_sticky = span_is(protocol, "sticky") || span_is(protocol, "cooperative-sticky");
    bool may = !group->is_incremental;
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        may = may && mixed_takes(&member->join) &&
              (is_sticky || member->epoch != 0 ||
               mixed_assignment(buf_span(&member->assignment)).user_data.size == 0);
    }
    return may;
}

/* The member gets those of the partitions that have no owner. */
static void member_claim(struct kafka_member *member, struct span partitions,
                         const struct topic_finder *topics)
{
    struct kafka_in in = {.rest = partitions};
    int64_t left = 0;
    for (KAFKA_READ(&in, GET(ARRAY, &left)); left > 0; left--) {
        struct span name = {0};
        struct uuid id = {0};
        int64_t count = 0;
        KAFKA_READ(&in, GET_BYTES(STRING, &name), GET(ARRAY, &count));
        (void) topics->find(topics->ud, name, &id); /* no share has the nil ID */
        for (int64_t index = 0; count > 0; count--) {
            KAFKA_READ(&in, GET(I32, &index));
            struct share *share = incremental_share(member->group, uuid_span(&id), index);
            if (share != NULL && share->owner == NULL) {
                share->owner = member;
                share->since = member->epoch;
            }
        }
    }
}

static void group_upgrade(struct kafka_group *group, const struct topic_finder *topics)
{
    struct buf *assigned = mem_new_array(group->member_count, sizeof(struct buf));
    size_t at = 0;
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        struct wish wish;
        wish_init(&wish, &member->join, topics);
        member_update(member, &wish.join);
        wish_release(&wish);
        buf_append(&assigned[at++], mixed_assignment(buf_span(&member->assignment)).partitions);
        member_assign(member, span_of(""));
        member->epoch = coordinator_generation(member);
    }
    group->is_incremental = true;
    group->state = GROUP_COMPLETING;
    incremental_plan(group->coordinator, buf_span(&group->name));
    at = 0;
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        member_claim(member, buf_span(&assigned[at]), topics);
        buf_release(&assigned[at++]);
    }
    mem_free(assigned);
    /* During a rebalance, a cooperative member goes on reading what it has named in its join. */
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        member_claim(member, mixed_subscription(member->join.protocols[JOIN_PARTS].bytes).owned,
                     topics);
        incremental_save(member);
    }
    group->state = GROUP_PREPARING;
}

void mixed_upgrade(struct coordinator *self, struct span name, const struct topic_finder *topics,
                   uint64_t now_ms)
{
    struct kafka_group *group = hash_get(self->groups, name);
    if (group == NULL || !may_upgrade(group)) {
        return;
    }
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        if (member->knows_id) {
            member_answer(member, KAFKA_REBALANCE_IN_PROGRESS, now_ms);
        } else {
            member_remove(member, KAFKA_UNKNOWN_MEMBER_ID);
        }
    }
    if (group->member_count != 0) {
        group_upgrade(group, topics);
    } else {
        coordinator_drop(self, name);
    }
}

bool mixed_downgrade(struct kafka_group *group)
{
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        if (!group->is_incremental || !coordinator_is_classic(member)) {
            return false;
        }
    }
    group_forget_shares(group);
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        const struct group_join join = classic_of(member);
        member_update(member, &join);
        member->revoke_until_ms = 0;
        member->knows_id = true;
    }
    group->is_incremental = false;
    group_next_generation(group); /* a member without an epoch stays fenced */
    return true;
}

/* --- the requests of classic members --- */

int mixed_join(struct coordinator *self, const struct group_caller *who,
               const struct group_join *join, const struct topic_finder *topics, uint64_t now_ms,
               struct kafka_member **member)
{
    struct group_caller caller = *who;
    struct kafka_out owned = {.is_flexible = true};
    struct wish wish;
    char id[COORDINATOR_ID_SIZE];
    caller.generation = EPOCH_JOINS;
    if (who->member.size == 0) {
        id_make(id, join);
        caller.member = span_of(id);
        if (*member != NULL) { /* a static member is replaced */
            (void) str_copy((*member)->id, sizeof(id), caller.member); /* it fits */
        }
    } else if (*member != NULL && (*member)->epoch > 0) {
        caller.generation = (*member)->epoch;
    }
    wish_init(&wish, join, topics);
    owned_write(&owned, mixed_subscription(join->protocols[0].bytes).owned, topics);
    const struct kafka_in in = {.rest = buf_span(&owned.bytes), .is_flexible = true};
    int error = incremental_heartbeat(self, &caller, &wish.join, in, now_ms, member);
    wish_release(&wish);
    buf_release(&owned.bytes);
    return error;
}

int mixed_heartbeat(struct kafka_member *member, uint64_t now_ms)
{
    const struct kafka_group *group = member->group;
    incremental_plan(group->coordinator, buf_span(&group->name));
    bool must_join = member->epoch != group->generation;
    bool can_take = false;
    bool must_wait =
        false; /* a join may stop all its partitions, so it gets the new ones at once */
    for (size_t i = 0; i < group->share_count; i++) {
        const struct share *share = &group->shares[i];
        if (share->owner == member) {
            must_join |= share->target != member || share->is_revoked;
        } else if (share->target == member) {
            can_take |= share->owner == NULL;
            must_wait |= share->owner != NULL;
        }
    }
    if (member->revoke_until_ms == 0 && (must_join || (can_take && !must_wait))) {
        member->revoke_until_ms = now_ms + (uint64_t) member->join.rebalance_ms;
    }
    return member->revoke_until_ms != 0 ? KAFKA_REBALANCE_IN_PROGRESS : 0;
}

bool mixed_has_new_topics(const struct coordinator *self, const struct group_caller *who,
                          const struct topic_finder *topics)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    if (!group->is_incremental) {
        return false;
    }
    const struct kafka_member *member = member_find(group, who);
    const struct group_join join = classic_of(member);
    struct wish wish;
    wish_init(&wish, &join, topics);
    bool is_same =
        span_equal(wish.join.protocols[JOIN_SIZES].bytes, member->join.protocols[JOIN_SIZES].bytes);
    wish_release(&wish);
    return !is_same;
}
