/* incremental: see the header. Only a member's own heartbeat, or its end, takes a partition from
 * it. Its assignment is in the classic format, and the user data lists the shares that it owns. */
#include "frontd/kafka/groups/incremental.h"

#include <stdlib.h>

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/groups/assignors.h"
#include "frontd/kafka/groups/member.h"

#define SHARES_FOREACH(group, share)                                                               \
    for (struct share *share = (group)->shares; share < (group)->shares + (group)->share_count;    \
         share++)

/* --- shares --- */

static int share_compare(const void *one, const void *other)
{
    const struct share *a = one;
    const struct share *b = other;
    int order = memcmp(&a->topic, &b->topic, sizeof(a->topic));
    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

/* Among the first `count`. */
static struct share *share_find(const struct kafka_group *group, size_t count, struct span topic,
                                int64_t index)
{
    struct share key = {.index = (int32_t) index};
    return count == 0 || uuid_from_bytes(topic, &key.topic) != 0
               ? NULL
               : bsearch(&key, group->shares, count, sizeof(key), share_compare);
}

struct share *incremental_share(const struct kafka_group *group, struct span topic, int64_t index)
{
    return share_find(group, group->share_count, topic, index);
}

void incremental_write(struct kafka_out *out, const struct kafka_member *member, int form)
{
    const struct kafka_group *group = member->group;
    size_t topics_at = kafka_begin_array(out);
    size_t indexes_at = 0;
    int64_t topics = 0;
    int64_t indexes = 0;
    SHARES_FOREACH(group, share)
    {
        if (form & OF_TARGETS ? share->target == member
                              : share->owner == member && !share->is_revoked) {
            if (indexes++ == 0) {
                KAFKA_WRITE(
                    out,
                    PUT_BYTES(UUID, uuid_span(&share->topic),
                              .since = form & WITH_IDS ? 0 : INT16_MAX),
                    PUT_BYTES(STRING, share->name, .since = form & WITH_NAMES ? 0 : INT16_MAX));
                indexes_at = kafka_begin_array(out);
            }
            KAFKA_WRITE(out, PUT(I32, share->index));
        }
        if (indexes != 0 && (share + 1 == group->shares + group->share_count ||
                             !uuid_equal(&share->topic, &share[1].topic))) {
            kafka_end_array(out, indexes_at, indexes);
            KAFKA_WRITE(out, PUT_TAGS());
            indexes = 0;
            topics++;
        }
    }
    kafka_end_array(out, topics_at, topics);
}

void incremental_save(struct kafka_member *member)
{
    struct kafka_out out = {0};
    KAFKA_WRITE(&out, PUT(I16, 0));
    incremental_write(&out, member, WITH_NAMES);
    size_t begin = kafka_begin_array(&out);
    SHARES_FOREACH(member->group, share)
    {
        if (share->owner == member) {
            KAFKA_WRITE(&out, PUT_BYTES(UUID, uuid_span(&share->topic)), PUT(I16, share->index),
                        PUT(I32, share->since), PUT(I8, share->is_revoked));
        }
    }
    kafka_end_array(&out, begin, (int64_t) (out.bytes.size - begin));
    member_assign(member, buf_span(&out.bytes));
    buf_release(&out.bytes);
}

/* A member may own a partition to which nobody subscribes any more. */
static void owners_restore(struct kafka_group *group)
{
    size_t subscribed = group->share_count;
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        struct kafka_in in = {.rest = buf_span(&member->assignment)};
        int64_t topics = 0;
        int64_t index = 0;
        int64_t since = 0;
        int64_t is_revoked = 0;
        for (KAFKA_READ(&in, SKIP(I16), GET(I32, &topics)); topics > 0 && !in.is_bad; topics--) {
            KAFKA_READ(&in, SKIP(STRING), GET(I32, &index));
            (void) kafka_take(&in, 4 * (uint64_t) index);
        }
        KAFKA_READ(&in, SKIP(I32));
        for (struct uuid topic; uuid_from_bytes(kafka_take(&in, sizeof(topic)), &topic) == 0;) {
            KAFKA_READ(&in, GET(I16, &index), GET(I32, &since), GET(I8, &is_revoked));
            struct share *share = share_find(group, subscribed, uuid_span(&topic), index);
            if (share == NULL) {
                MEM_GROW(group->shares, group->share_count, group->share_capacity, 1);
                share = &group->shares[group->share_count++];
                *share = (struct share){.topic = topic, .index = (int32_t) index};
            }
            share->owner = member;
            share->since = (int32_t) since;
            share->is_revoked = is_revoked != 0;
        }
    }
}

static void withhold_paused(const struct coordinator *self, struct kafka_group *group)
{
    SHARES_FOREACH(group, share)
    {
        if (self->pauses != NULL && share->target != NULL &&
            self->is_paused(self->pauses, buf_span(&group->name), share->name, share->index)) {
            share->target = NULL;
        }
    }
}

void incremental_plan(struct coordinator *self, struct span name)
{
    struct kafka_group *group = hash_get(self->groups, name);
    if (group->state == GROUP_PREPARING) {
        group_next_generation(group);
        group->state = GROUP_COMPLETING;
        group_forget_shares(group);
    }
    if (group->shares == NULL) {
        MEM_GROW(group->shares, group->share_count, group->share_capacity, 1);
        assignors_run(group, owners_restore);
        withhold_paused(self, group);
        qsort(group->shares, group->share_count, sizeof(struct share), share_compare);
        self->bytes += group->share_count * SHARE_COST;
    }
}

/* --- heartbeats --- */

/* Mark the partitions that the member names. Returns whether all are its own. */
static bool owned_read(struct kafka_member *member, struct kafka_in in)
{
    const struct kafka_group *group = member->group;
    struct span topic = {0};
    int64_t topics = 0;
    int64_t count = 0;
    int64_t index = 0;
    bool owns_all = true;
    SHARES_FOREACH(group, share)
    {
        share->is_reported = false;
    }
    for (KAFKA_READ(&in, GET(ARRAY, &topics)); topics > 0; topics--) {
        for (KAFKA_READ(&in, GET_BYTES(UUID, &topic), GET(ARRAY, &count)); count > 0; count--) {
            KAFKA_READ(&in, GET(I32, &index));
            struct share *share = incremental_share(group, topic, index);
            owns_all &= share != NULL && share->owner == member;
            if (share != NULL) {
                share->is_reported = true;
            }
        }
        KAFKA_READ(&in, SKIP(TAGS));
    }
    return owns_all;
}

/* The member first gives up what is no longer its target. Then it enters the group's epoch, and
 * gets the targets that are free. `has_reported`: see is_reported. */
static void reconcile(struct kafka_member *member, bool has_reported, uint64_t now_ms)
{
    struct kafka_group *group = member->group;
    bool must_revoke = false;
    bool is_changed = false;
    bool is_confirmed = true;
    bool is_stable = true;
    SHARES_FOREACH(group, share)
    {
        if (share->owner == member) {
            bool was_revoked = share->is_revoked;
            share->is_revoked = share->target != member;
            is_changed |= share->is_revoked != was_revoked;
            bool is_given_up = was_revoked || share->is_revoked || member->epoch == EPOCH_JOINS;
            share->owner = is_given_up && has_reported && !share->is_reported ? NULL : member;
            must_revoke |= share->is_revoked && share->owner == member;
        }
    }
    member->revoke_until_ms = !must_revoke ? 0
                              : member->revoke_until_ms != 0
                                  ? member->revoke_until_ms
                                  : now_ms + (uint64_t) member->join.rebalance_ms;
    if (!must_revoke && member->epoch != group->generation && member->epoch != EPOCH_AWAY) {
        member->epoch = group->generation;
    }
    SHARES_FOREACH(group, share)
    {
        if (share->target == member && share->owner == NULL && !must_revoke && member->epoch > 0) {
            share->owner = member;
            share->since = member->epoch;
            share->is_revoked = false;
            is_changed = true;
        }
        is_confirmed &= share->is_reported == (share->owner == member && !share->is_revoked);
        is_stable &= share->owner == share->target;
    }
    LIST_EACH (struct kafka_member, each, &group->members, link) {
        int32_t epoch = each->epoch;
        is_stable &= epoch == group->generation || epoch == EPOCH_AWAY;
    }
    incremental_save(member);
    member->is_confirmed = has_reported ? is_confirmed : member->is_confirmed && !is_changed;
    group->state = is_stable ? GROUP_STABLE : GROUP_COMPLETING;
}

int incremental_find(struct coordinator *self, const struct group_caller *who,
                     struct kafka_member **ret_member)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    const struct kafka_member *named =
        member_find(group, &(struct group_caller){.member = who->member});
    struct kafka_member *member = *ret_member = member_find(group, who);
    if (group != NULL && !group->is_incremental) {
        return who->generation == EPOCH_JOINS ? KAFKA_GROUP_ID_NOT_FOUND : KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (who->generation != EPOCH_JOINS && member == NULL) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (who->generation == EPOCH_JOINS && named == NULL && member != NULL) {
        return member->epoch == EPOCH_AWAY || coordinator_is_classic(member)
                   ? 0
                   : KAFKA_UNRELEASED_INSTANCE_ID;
    }
    return member == named ? 0 : KAFKA_FENCED_INSTANCE_ID;
}

static bool is_same(const struct group_join *a, const struct group_join *b, size_t part)
{
    return span_equal(a->protocols[part].bytes, b->protocols[part].bytes) &&
           span_equal(a->protocols[part].name, b->protocols[part].name);
}

/* Add the member, or store its new wish. */
static int member_put(struct coordinator *self, const struct group_caller *who,
                      const struct group_join *join, uint64_t now_ms, struct kafka_member **member)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    const struct group_join *old = *member != NULL ? &(*member)->join : NULL;
    bool needs_targets =
        old == NULL || !is_same(old, join, JOIN_TOPICS) || !is_same(old, join, JOIN_SIZES);
    if (!needs_targets && who->generation != EPOCH_JOINS && is_same(old, join, JOIN_WANTED) &&
        old->rebalance_ms == join->rebalance_ms && join->protocol_count == JOIN_PARTS) {
        return 0;
    }
    size_t bytes = self->bytes + join_size(join) - (old != NULL ? join_size(old) : 0);
    struct kafka_in sizes = {.rest = join->protocols[JOIN_SIZES].bytes};
    for (int64_t count = 0; needs_targets && !sizes.is_bad;) {
        struct span topic = {0};
        KAFKA_READ(&sizes, GET_BYTES(UUID, &topic), GET(I32, &count));
        bool is_known = group != NULL && incremental_share(group, topic, count - 1);
        bytes += is_known ? 0 : (size_t) count * SHARE_COST;
    }
    if ((bytes > COORDINATOR_BYTES_MAX && (old == NULL || bytes > self->bytes)) ||
        (old == NULL && group != NULL && group->member_count >= COORDINATOR_MEMBERS_MAX)) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    *member = old != NULL ? *member : member_add(self, who->group, join, now_ms);
    member_update(*member, join);
    (*member)->id[who->member.size] = '\0';
    memcpy((*member)->id, who->member.data, who->member.size);
    (*member)->group->is_incremental = true;
    (*member)->group->state = needs_targets ? GROUP_PREPARING : (*member)->group->state;
    group_forget_shares((*member)->group); /* their names were in the member */
    incremental_plan(self, who->group);
    return 0;
}

int incremental_heartbeat(struct coordinator *self, const struct group_caller *who,
                          const struct group_join *join, struct kafka_in owned, uint64_t now_ms,
                          struct kafka_member **ret_member)
{
    struct kafka_member *member = NULL;
    int error = incremental_find(self, who, &member);
    *ret_member = NULL;
    if (error != 0 || who->generation == EPOCH_LEAVES) {
        return error != 0 ? error : coordinator_leave(self, who, now_ms);
    }
    /* A member that joins or goes away owns nothing. Null: it owns what it did before. */
    bool has_reported = who->generation <= 0 || !span_begins_with(owned.rest, span_make("", 1));
    owned.is_bad = who->generation <= 0;
    if (member != NULL) {
        incremental_plan(self, who->group);
        /* The reply with the new epoch may have been lost. librdkafka then repeats its request. */
        if (who->generation > 0 && who->generation != member->epoch &&
            (who->generation != member->previous_epoch || member->epoch == EPOCH_AWAY ||
             (has_reported ? !owned_read(member, owned) : member->knows_epoch))) {
            return KAFKA_FENCED_MEMBER_EPOCH;
        }
    }
    if ((error = member_put(self, who, join, now_ms, &member)) != 0) {
        return error;
    }
    member->epoch = who->generation <= 0 ? (int32_t) who->generation : member->epoch;
    if (has_reported) {
        (void) owned_read(member, owned); /* it may name partitions that it has just lost */
    }
    if (has_reported || member->group->state != GROUP_STABLE) {
        reconcile(member, has_reported, now_ms);
    }
    member->knows_epoch = member->epoch == who->generation;
    member->previous_epoch =
        member->knows_epoch ? member->previous_epoch : (int32_t) who->generation;
    member->expires_ms = min_u64(now_ms + (uint64_t) join->session_ms, member->revoke_until_ms - 1);
    *ret_member = who->generation >= 0 ? member : NULL;
    return 0;
}

void incremental_restart(struct coordinator *self, struct span name)
{
    struct kafka_group *group = hash_get(self->groups, name);
    if (group == NULL || !group->is_incremental) {
        coordinator_drop(self, name);
        return;
    }
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        member->epoch = member->epoch == EPOCH_AWAY ? EPOCH_AWAY : EPOCH_JOINS;
        member->previous_epoch = EPOCH_JOINS;
    }
    HASH64_EACH (struct group_position, each, group->positions) {
        each->identity = 0;
    }
    group->state = GROUP_PREPARING;
}

int incremental_check(struct coordinator *self, const struct group_caller *who, struct span topic,
                      int64_t index)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    if (group == NULL || !group->is_incremental) {
        return group == NULL && who->generation >= 0 ? KAFKA_UNKNOWN_MEMBER_ID : 0;
    }
    const struct group_caller by_id = {.member = who->member};
    const struct kafka_member *member = member_find(group, &by_id);
    bool is_classic = member != NULL && coordinator_is_classic(member);
    if (member == NULL || member->epoch <= EPOCH_JOINS) {
        return is_classic ? KAFKA_ILLEGAL_GENERATION : KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (who->generation == member->epoch) {
        return 0;
    }
    incremental_plan(self, who->group);
    const struct share *share = incremental_share(group, topic, index);
    return share != NULL && share->owner == member && share->since <= who->generation &&
                   who->generation < member->epoch
               ? 0
           : is_classic ? KAFKA_ILLEGAL_GENERATION
                        : KAFKA_STALE_MEMBER_EPOCH;
}
