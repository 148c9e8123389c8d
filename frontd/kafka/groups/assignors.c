/* assignors: see the header. "uniform" gives all members about as many partitions, and moves as few
 * as it can. "range" gives each member the same part of each topic. */
#include "frontd/kafka/groups/assignors.h"

#include <stdlib.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"

enum { PASSES_MAX = 20 }; /* only different subscriptions need more than three */

/* A member subscribes to a topic. */
struct wish {
    struct uuid topic;
    struct span name;
    int64_t partitions;
    struct kafka_member *member;
    /* of the first wish for a topic: */
    size_t wish_count;
    size_t first_share;
    size_t share_count;
};

/* Static members keep their order when they restart. */
static int wish_compare(const void *one, const void *other)
{
    const struct wish *a = one;
    const struct wish *b = other;
    int order = memcmp(&a->topic, &b->topic, sizeof(a->topic));
    order = order != 0 ? order : span_compare(a->member->join.instance, b->member->join.instance);
    return order != 0 ? order : strcmp(a->member->id, b->member->id);
}

/* Give partitions without a target to the subscribers that have the fewest. Also move those of
 * members that have more than `kept`, if that evens them out. Returns whether any has moved. */
static bool spread(const struct wish *topic, struct share *shares, size_t kept)
{
    size_t fewest = SIZE_MAX;
    size_t next = 0;
    bool has_moved = false;
    for (size_t i = 0; i < topic->wish_count; i++) {
        fewest = min_u64(fewest, topic[i].member->load);
    }
    for (struct share *share = shares; share < shares + topic->share_count; share++) {
        while (topic[next].member->load > fewest) {
            next = (next + 1) % topic->wish_count;
            fewest += next == 0;
        }
        if (share->target != NULL && share->target->load > max_u64(kept, fewest + 1)) {
            share->target->load--;
            share->target = NULL;
        }
        if (share->target == NULL) {
            share->target = topic[next].member;
            share->target->load++;
            has_moved = true;
        }
    }
    return has_moved;
}

static void assign(struct kafka_group *group, const struct wish *wishes, const struct wish *end)
{
    bool is_range = span_is(buf_span(&group->protocol), "range");
    size_t total = 0;
    for (const struct wish *topic = wishes; topic < end; topic += topic->wish_count) {
        size_t each = topic->share_count / topic->wish_count;
        size_t longer = topic->share_count % topic->wish_count; /* so many ranges have one more */
        for (size_t i = 0; i < topic->share_count; i++, total++) {
            struct share *share = &group->shares[total];
            const struct wish owner = {.topic = topic->topic, .member = share->owner};
            if (is_range) {
                share->target =
                    topic[i < longer * (each + 1) ? i / (each + 1) : (i - longer) / each].member;
            } else if (share->owner != NULL && !share->is_revoked &&
                       bsearch(&owner, topic, topic->wish_count, sizeof(owner), wish_compare)) {
                share->target = share->owner;
                share->target->load++;
            }
        }
    }
    /* First nobody gives, then those who have the most: so no member gives one and gets another. */
    const size_t kept[] = {SIZE_MAX, total / group->member_count + 1, total / group->member_count};
    bool has_moved = false;
    for (size_t pass = 0; !is_range && (pass <= 3 || (has_moved && pass < PASSES_MAX)); pass++) {
        has_moved = false;
        for (const struct wish *topic = wishes; topic < end; topic += topic->wish_count) {
            has_moved |=
                spread(topic, &group->shares[topic->first_share], pass < 3 ? kept[pass] : 0);
        }
    }
}

void assignors_run(struct kafka_group *group, void (*restore)(struct kafka_group *group))
{
    struct wish *wishes = MEM_NEW(struct wish);
    size_t count = 0;
    size_t capacity = 1;
    int range_votes = 0;
    LIST_FOREACH (&group->members, node) {
        struct wish wish = {.member = LIST_ENTRY(node, struct kafka_member, link)};
        const struct named_bytes *parts = wish.member->join.protocols;
        struct kafka_in names = {.rest = parts[JOIN_TOPICS].bytes};
        struct kafka_in sizes = {.rest = parts[JOIN_SIZES].bytes};
        range_votes +=
            span_is(parts[JOIN_TOPICS].name, "range") - span_is(parts[JOIN_TOPICS].name, "uniform");
        wish.member->load = 0;
        KAFKA_READ(&names, SKIP(I16), SKIP(I32));
        while (uuid_from_bytes(kafka_take(&sizes, sizeof(wish.topic)), &wish.topic) == 0) {
            KAFKA_READ(&names, GET_BYTES(STRING, &wish.name));
            KAFKA_READ(&sizes, GET(I32, &wish.partitions));
            MEM_GROW(wishes, count, capacity, 1);
            wishes[count++] = wish;
        }
    }
    buf_reset(&group->protocol);
    buf_append_text(&group->protocol, range_votes > 0 ? "range" : "uniform");
    sort_items(wishes, count, sizeof(*wishes), wish_compare);
    /* Members learn of new partitions one by one: the highest number holds. */
    for (struct wish *topic = wishes, *each = wishes; each < wishes + count; each++) {
        if (!uuid_equal(&topic->topic, &each->topic)) {
            topic = each;
            topic->first_share = group->share_count;
        }
        topic->wish_count++;
        while ((int64_t) topic->share_count < each->partitions) {
            MEM_GROW(group->shares, group->share_count, group->share_capacity, 1);
            group->shares[group->share_count++] = (struct share){
                .topic = each->topic, .index = (int32_t) topic->share_count++, .name = each->name};
        }
    }
    restore(group);
    assign(group, wishes, wishes + count);
    mem_free(wishes);
}
