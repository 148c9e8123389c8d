/* route: see the header. Goes once through the matching subscriptions and collects their IDs. Each
 * frontd has a list of IDs, and each group has a list of its members. Then computes sizes and
 * encodes. The work is proportional to what is found. */
#include "routerd/route.h"

#include "common/base/bits.h"
#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/exclusions.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/router.view.h"

#include "routerd/matcher/matcher.h"

enum { KEEP_MAX = 65536 }; /* after a lookup, keep memory for at most this many subscriptions */

#define CHAIN_END UINT32_MAX

struct ids { /* subscription IDs of one frontd */
    uint64_t *items;
    size_t count;
    size_t capacity;
};

struct member {
    uint64_t id;
    uint32_t frontd;
    uint32_t next; /* next member of the same group */
};

struct touched {
    const struct group *group;
    uint32_t first;
    uint32_t last;
};

struct route_maker {
    const struct table *table;
    const struct numbers *numbers;
    struct ids *ids; /* by frontd */
    unsigned ids_count;
    struct bits used; /* the frontds with IDs */
    struct member *members;
    uint32_t member_count;
    size_t member_capacity;
    struct touched *touched;
    uint32_t touched_count;
    size_t touched_capacity;
    struct span topic;
    struct span exclusions; /* the last ones that were compared with the topic */
    bool is_excluded;       /* by these */
    uint64_t mark;
    uint64_t entities;
    uint64_t entities_max;
    uint64_t looked_at;
    bool is_failed; /* there was no memory */
    struct buf route;
    struct buf group;
};

struct route_maker *route_maker_new(const struct table *table, const struct numbers *numbers)
{
    struct route_maker *self = MEM_NEW(struct route_maker);
    self->table = table;
    self->numbers = numbers;
    return self;
}

/* Free the memory that grows with a result. */
static void route_give_back(struct route_maker *self)
{
    for (unsigned i = 0; i < self->ids_count; i++) {
        MEM_FREE(self->ids[i].items);
        self->ids[i].capacity = 0;
    }
    MEM_FREE(self->members);
    self->member_capacity = 0;
    MEM_FREE(self->touched);
    self->touched_capacity = 0;
    buf_release(&self->route);
    buf_release(&self->group);
}

void route_maker_destroy(struct route_maker **self)
{
    if (*self == NULL) {
        return;
    }
    route_give_back(*self);
    mem_free((*self)->ids);
    bits_release(&(*self)->used);
    MEM_FREE(*self);
}

/* --- collecting --- */

static void route_put_id(struct route_maker *self, unsigned frontd, uint64_t id)
{
    while (self->ids_count <= frontd) {
        self->ids = mem_resize(self->ids, self->ids_count + 1, sizeof(struct ids));
        self->ids[self->ids_count++] = (struct ids){0};
    }
    struct ids *ids = &self->ids[frontd];
    if (!MEM_TRY_GROW(ids->items, ids->count, ids->capacity, 16)) {
        self->is_failed = true;
        return;
    }
    if (ids->count == 0) {
        bits_add(&self->used, frontd);
    }
    ids->items[ids->count++] = id;
}

/* The index of this group among those found; UINT32_MAX: no memory. */
static uint32_t route_touch(struct route_maker *self, struct group *group)
{
    if (group->mark == self->mark) {
        return group->touched;
    }
    self->entities++;
    if (!MEM_TRY_GROW(self->touched, self->touched_count, self->touched_capacity, 16)) {
        self->is_failed = true;
        return UINT32_MAX;
    }
    group->mark = self->mark;
    group->touched = self->touched_count++;
    self->touched[group->touched] = (struct touched){group, CHAIN_END, CHAIN_END};
    return group->touched;
}

static void route_put_member(struct route_maker *self, struct group *group, unsigned frontd,
                             uint64_t id)
{
    uint32_t place = route_touch(self, group);
    if (place == UINT32_MAX) {
        return;
    }
    if (!MEM_TRY_GROW(self->members, self->member_count, self->member_capacity, 16)) {
        self->is_failed = true;
        return;
    }
    struct touched *touched = &self->touched[place];
    uint32_t at = self->member_count++;
    self->members[at] = (struct member){id, frontd, CHAIN_END};
    if (touched->first == CHAIN_END) {
        touched->first = at;
    } else {
        self->members[touched->last].next = at;
    }
    touched->last = at;
}

/* The members of a group often have the same exclusions. */
static bool route_excludes(struct route_maker *self, const struct subscription *subscription)
{
    enum { BYTES_PER_STEP = 16 };
    struct span exclusions = subscription_exclusions(subscription);
    if (!span_equal(exclusions, self->exclusions)) {
        self->exclusions = exclusions;
        self->is_excluded = exclusions_cover(exclusions, self->topic);
        self->looked_at += exclusions.size / BYTES_PER_STEP;
    }
    return self->is_excluded;
}

static void route_on_found(void *ud, uint64_t slot)
{
    struct route_maker *self = (struct route_maker *) ud;
    if (self->entities > self->entities_max || self->is_failed) {
        return;
    }
    const struct subscription *subscription = table_at(self->table, (uint32_t) slot);
    self->looked_at++;
    if (table_is_dead(self->table, subscription) ||
        (subscription->exclusion_size != 0 && route_excludes(self, subscription))) {
        return;
    }
    unsigned frontd = subscription_frontd(subscription);
    struct group *group = subscription_group(subscription);
    if (group != NULL) {
        route_put_member(self, group, frontd, subscription->id);
    } else {
        self->entities++;
        route_put_id(self, frontd, subscription->id);
    }
}

/* --- encoding --- */

/* Append a field with RouteMembers for each frontd that has IDs, and clear them. */
static void route_write_members(struct route_maker *self, struct buf *out, uint32_t field)
{
    for (int next = 0; (next = bits_next(&self->used, (unsigned) next)) >= 0;) {
        unsigned frontd = (unsigned) next;
        struct ids *ids = &self->ids[frontd];
        size_t bytes = 8 * ids->count;
        uint32_t name = numbers_name(self->numbers, frontd);
        size_t size = 2 + pb_varint_size(name) + pb_varint_size(bytes) + bytes;
        uint8_t *at = buf_try_reserve(out, PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX + size);
        if (at == NULL) {
            self->is_failed = true;
        } else {
            const uint8_t *begin = at;
            at = pb_put_tag(at, field, PB_BYTES);
            at = pb_put_varint(at, size);
            at = pb_put_tag(at, ROUTE_MEMBERS__FRONTD, PB_VARINT);
            at = pb_put_varint(at, name);
            at = pb_put_tag(at, ROUTE_MEMBERS__IDS, PB_BYTES);
            at = pb_put_varint(at, bytes);
            for (size_t i = 0; i < ids->count; i++, at += 8) {
                bytes_put_u64(at, ids->items[i]);
            }
            buf_advance(out, (size_t) (at - begin));
        }
        ids->count = 0;
        bits_remove(&self->used, frontd);
    }
}

static void route_write_group(struct route_maker *self, const struct touched *touched)
{
    for (uint32_t at = touched->first; at != CHAIN_END; at = self->members[at].next) {
        route_put_id(self, self->members[at].frontd, self->members[at].id);
    }
    buf_reset(&self->group);
    VIEW_WRITE(&self->group, route_group,
               WITH(name, span_make(touched->group->name, touched->group->size)),
               WITH(sticky_by_key, touched->group->is_sticky));
    route_write_members(self, &self->group, ROUTE_GROUP__MEMBERS);
    pb_append_bytes(&self->route, ROUTE__GROUPS, buf_span(&self->group));
}

uint64_t route_make(struct route_maker *self, struct exchange *exchange, struct span topic,
                    uint64_t entities_max, struct buf *out)
{
    self->topic = topic;
    self->exclusions = (struct span){0};
    self->mark++;
    self->member_count = 0;
    self->touched_count = 0;
    self->entities = 0;
    self->entities_max = entities_max;
    self->looked_at = 0;
    self->is_failed = false;
    buf_reset(&self->route);
    if (exchange != NULL) {
        matcher_find(exchange->index, topic, route_on_found, self);
    }
    /* Call this in any case, because it clears what was collected. */
    route_write_members(self, &self->route, ROUTE__PLAIN);
    bool is_over = self->entities > entities_max || self->is_failed;
    for (uint32_t i = 0; i < self->touched_count && !is_over; i++) {
        route_write_group(self, &self->touched[i]);
    }
    if (is_over || self->is_failed) {
        buf_reset(&self->route);
        pb_append_varint(&self->route, ROUTE__CODE, (uint64_t) -ERR_QUOTA);
    }
    pb_append_bytes(out, ROUTE_ROUTES__ROUTES, buf_span(&self->route));
    if (self->looked_at > KEEP_MAX) {
        route_give_back(self);
    }
    return self->looked_at;
}
