/* member: see the header. Owns the bytes of members. */
#include "frontd/kafka/groups/member.h"

#include <stdio.h>

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/uuid.h"
#include "common/wire/pb.h"

static size_t member_cost(const struct kafka_member *member)
{
    return MEMBER_COST + member->group->name.size + member->copy.size + member->assignment.size;
}

struct kafka_member *member_add(struct coordinator *self, struct span name,
                                const struct group_join *join, uint64_t now_ms)
{
    struct kafka_group *group = hash_get(self->groups, name);
    if (group == NULL) {
        group = MEM_NEW(struct kafka_group);
        group->coordinator = self;
        group->generation = join->empty_generation;
        group->positions = hash64_new();
        group->deadline_ms = now_ms + (uint64_t) join->rebalance_ms;
        buf_append(&group->name, name);
        list_init(&group->members);
        (void) hash_put(self->groups, buf_span(&group->name), group);
    }
    if (group->protocol.size == 0) { /* it has not been chosen yet */
        group->gather_until_ms = min_u64(now_ms + COORDINATOR_GATHER_MS, group->deadline_ms);
    }
    struct kafka_member *member = MEM_NEW(struct kafka_member);
    member->group = group;
    list_push_back(&group->members, &member->link);
    group->member_count++;
    self->bytes += member_cost(member);
    return member;
}

void member_answer(struct kafka_member *member, int error, uint64_t now_ms)
{
    struct group_waiter *waiter = member->waiter;
    if (waiter != NULL) {
        member->waiter = NULL;
        member->expires_ms = now_ms + (uint64_t) member->join.session_ms;
        member->knows_id |= error == 0;
        waiter->member = NULL;
        waiter->done(waiter, error, error == 0 ? member : NULL);
    }
}

void member_remove(struct kafka_member *member, int error)
{
    member_answer(member, error, 0);
    member->group->coordinator->bytes -= member_cost(member);
    member->group->member_count--;
    list_remove(&member->link);
    buf_release(&member->copy);
    buf_release(&member->assignment);
    mem_free(member);
}

void member_assign(struct kafka_member *member, struct span assignment)
{
    member->group->coordinator->bytes += assignment.size - member->assignment.size;
    buf_release(&member->assignment);
    buf_append(&member->assignment, assignment);
}

size_t join_size(const struct group_join *join)
{
    size_t size = join->instance.size + join->client.size + join->host.size + join->type.size;
    for (size_t i = 0; i < join->protocol_count; i++) {
        size += join->protocols[i].name.size + join->protocols[i].bytes.size;
    }
    return size;
}

static void keep(struct buf *copy, struct span *bytes)
{
    size_t at = copy->size;
    buf_append(copy, *bytes);
    bytes->data = copy->data + at;
}

void member_update(struct kafka_member *member, const struct group_join *join)
{
    struct buf copy = {0};
    (void) buf_reserve(&copy, join_size(join)); /* so it never moves */
    member->join = *join;
    keep(&copy, &member->join.instance);
    keep(&copy, &member->join.client);
    keep(&copy, &member->join.host);
    keep(&copy, &member->join.type);
    for (size_t i = 0; i < join->protocol_count; i++) {
        keep(&copy, &member->join.protocols[i].name);
        keep(&copy, &member->join.protocols[i].bytes);
    }
    member->group->coordinator->bytes += copy.size - member->copy.size;
    buf_release(&member->copy);
    member->copy = copy;
}

/* Assignors sort members by ID, so it begins with a name that the user has chosen. */
void id_make(char text[COORDINATOR_ID_SIZE], const struct group_join *join)
{
    struct uuid id = uuid_random();
    struct span name = join->instance.size != 0 ? join->instance : join->client;
    name.size = min_u64(name.size, COORDINATOR_ID_SIZE - UUID_TEXT_SIZE - 1);
    (void) snprintf(text, COORDINATOR_ID_SIZE, "%.*s-%s", pb_is_text(name) ? (int) name.size : 0,
                    (const char *) name.data, UUID_TEXT(&id));
}

struct kafka_member *member_find(const struct kafka_group *group, const struct group_caller *who)
{
    if (group != NULL) {
        LIST_EACH (struct kafka_member, member, &group->members, link) {
            if (who->instance.size != 0 ? span_equal(member->join.instance, who->instance)
                                        : span_is(who->member, member->id)) {
                return member;
            }
        }
    }
    return NULL;
}

struct group_position *position_add(struct kafka_group *group, uint64_t key)
{
    struct group_position *position = hash64_get(group->positions, key);
    if (position == NULL && group->coordinator->bytes < COORDINATOR_BYTES_MAX / 2) {
        position = MEM_NEW(struct group_position);
        position->key = key;
        position->generation = group->generation;
        (void) hash64_put(group->positions, key, position); /* the key is new */
        group->coordinator->bytes += POSITION_COST;
    }
    return position;
}

void group_next_generation(struct kafka_group *group)
{
    int32_t skipped = group->coordinator->skipped;
    group->generation = (group->generation > skipped ? group->generation : skipped) % INT32_MAX + 1;
}

void group_forget_shares(struct kafka_group *group)
{
    group->coordinator->bytes -= group->share_count * SHARE_COST;
    group->share_count = group->share_capacity = 0;
    MEM_FREE(group->shares);
}
