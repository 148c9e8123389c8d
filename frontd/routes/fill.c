/* fill: asks routerds for topics that are missing in the cache, at the end of each turn. Makes
 * entries from the answers. A topic is in at most one lookup at a time. An entry is one block of
 * memory: the topic, then its route. */
#include "frontd/routes/private.h"

#include <stdlib.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/routes/tags.h"

enum {
    /* limits of one RouteLookup */
    LOOKUP_TOPICS_MAX = 512,
    LOOKUP_BYTES_MAX = 64 << 10,
    /* How often to ask again when a change has overtaken the answer. Without a limit, a topic whose
     * subscribers change all the time would never get a route. routes.h explains why the next
     * answer can be used. */
    AGAIN_MAX = 2,
    ROUTE_ALIGNMENT = 8,
    ID_SIZE = 8,
};

/* --- asking --- */

static struct lookup *lookup_gather(struct routes *self, struct route_table *table,
                                    struct buf *topics)
{
    struct lookup *lookup = MEM_NEW(struct lookup);
    unsigned count = 0;
    list_init(&lookup->entries);
    while (!list_is_empty(&table->wanted) && count < LOOKUP_TOPICS_MAX &&
           topics->size < LOOKUP_BYTES_MAX) {
        struct route_entry *entry = LIST_ENTRY(table->wanted.next, struct route_entry, link);
        list_remove(&entry->link);
        list_push_back(&lookup->entries, &entry->link);
        entry->state = ROUTE_ASKED;
        entry->lookup = lookup;
        pb_append_bytes(topics, ROUTE_LOOKUP__TOPICS, route_entry_topic(entry));
        count++;
    }
    lookup->number = ++self->number_last;
    lookup->table = table;
    lookup->changes = table->changes;
    return lookup;
}

/* Ask again for these topics, in the same order and before all others. Frees the lookup. */
static void lookup_give_up(struct routes *self, struct lookup *lookup)
{
    struct list later;
    struct list *node = NULL;
    list_take_all(&later, &lookup->table->wanted);
    while ((node = list_pop_front(&lookup->entries)) != NULL) {
        routes_want(self, LIST_ENTRY(node, struct route_entry, link));
    }
    while ((node = list_pop_front(&later)) != NULL) {
        list_push_back(&lookup->table->wanted, node);
    }
    mem_free(lookup);
}

static bool routes_ask_table(struct routes *self, struct route_table *table)
{
    struct buf *topics = &self->frontd->scratch;
    while (!list_is_empty(&table->wanted)) {
        struct lookup *lookup = lookup_gather(self, table, topics);
        lookup->source = self->events.look_up(self->frontd->routers, table->exchange,
                                              lookup->number, buf_span(topics));
        buf_reset(topics);
        if (lookup->source == 0) {
            self->is_blocked = true;
            lookup_give_up(self, lookup);
            return false;
        }
        INVARIANT(routes_source_is_known(self, lookup->source));
        (void) hash64_put(self->lookups, lookup->number, lookup);
    }
    return true;
}

void routes_ask(struct routes *self)
{
    while (!self->is_blocked && !list_is_empty(&self->tables_wanted)) {
        struct route_table *table =
            LIST_ENTRY(self->tables_wanted.next, struct route_table, of_wanted);
        if (routes_ask_table(self, table)) {
            list_remove(&table->of_wanted);
        }
    }
}

void routes_ask_others(struct routes *self, uint64_t source)
{
    size_t cursor = 0;
    struct lookup *lookup = NULL;
    while ((lookup = hash64_next(self->lookups, &cursor)) != NULL) {
        if (lookup->source == source) {
            (void) hash64_remove(self->lookups, lookup->number);
            lookup_give_up(self, lookup);
        }
    }
}

void routes_distrust_answers(struct routes *self)
{
    size_t cursor = 0;
    const struct lookup *lookup = NULL;
    while ((lookup = hash64_next(self->lookups, &cursor)) != NULL) {
        LIST_FOREACH (&lookup->entries, node) {
            struct route_entry *entry = LIST_ENTRY(node, struct route_entry, link);
            entry->is_overtaken = true;
            entry->again = 0;
        }
    }
}

/* --- reading a Route --- */

/* Sizes of the parts of an entry. */
struct route_sizes {
    uint32_t code;
    size_t plain;
    size_t groups;
    size_t group_members;
    size_t ids;
    size_t names; /* bytes of the names */
};

struct members_view {
    uint32_t frontd; /* number of the frontd (common/bus/numbers.h) */
    size_t count;
    struct span bytes; /* an encoded RouteMembers */
};

static int members_read(struct span bytes, struct members_view *ret_view)
{
    struct members_view view = {.bytes = bytes};
    struct pb_field field;
    int result = 0;
    while ((result = pb_next(&bytes, &field)) == 1) {
        if (field.number == ROUTE_MEMBERS__FRONTD && field.type == PB_VARINT) {
            view.frontd = (uint32_t) field.value;
        } else if (field.number == ROUTE_MEMBERS__IDS && field.type == PB_BYTES &&
                   field.bytes.size % ID_SIZE == 0) {
            view.count += field.bytes.size / ID_SIZE;
        } else if (field.number == ROUTE_MEMBERS__IDS) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_view = view;
    }
    return result;
}

/* Count the RouteMembers that have ids, and their ids. `number` is the number of the field that
 * holds RouteMembers. */
static int sizes_add_members(struct span bytes, uint32_t number, size_t *members, size_t *ids)
{
    struct pb_field field;
    int result = 0;
    while ((result = pb_next(&bytes, &field)) == 1) {
        struct members_view view;
        if (field.number != number || field.type != PB_BYTES) {
            continue;
        }
        result = members_read(field.bytes, &view);
        if (result != 0) {
            return result;
        }
        *members += view.count != 0 ? 1 : 0;
        *ids += view.count;
    }
    return result;
}

static int sizes_add_group(struct span bytes, struct route_sizes *sizes)
{
    struct pb_field field;
    size_t members = 0;
    size_t names = 0;
    int result = sizes_add_members(bytes, ROUTE_GROUP__MEMBERS, &members, &sizes->ids);
    if (result != 0) {
        return result;
    }
    while ((result = pb_next(&bytes, &field)) == 1) {
        if (field.number == ROUTE_GROUP__NAME && field.type == PB_BYTES) {
            names += field.bytes.size;
        }
    }
    if (members != 0) {
        sizes->groups++;
        sizes->group_members += members;
        sizes->names += names;
    }
    return result;
}

static int route_measure(struct span bytes, struct route_sizes *ret_sizes)
{
    struct route_sizes sizes = {0};
    struct pb_field field;
    int result = sizes_add_members(bytes, ROUTE__PLAIN, &sizes.plain, &sizes.ids);
    if (result != 0) {
        return result;
    }
    while ((result = pb_next(&bytes, &field)) == 1) {
        if (field.number == ROUTE__GROUPS && field.type == PB_BYTES) {
            result = sizes_add_group(field.bytes, &sizes);
        } else if (field.number == ROUTE__CODE && field.type == PB_VARINT) {
            sizes.code = (uint32_t) field.value;
        }
        if (result < 0) {
            return result;
        }
    }
    if (result == 0) {
        if (sizes.code != 0) { /* a route with an error has no other parts */
            sizes = (struct route_sizes){.code = sizes.code};
        }
        *ret_sizes = sizes;
    }
    return result;
}

/* --- building an entry --- */

/* Where to write the next part of each kind. */
struct route_builder {
    unsigned local; /* our instance */
    struct numbers *frontds;
    struct route_members *members;
    struct route_group *groups;
    uint64_t *ids;
    uint8_t *names;
};

static int id_order(const void *a, const void *b)
{
    uint64_t one = *(const uint64_t *) a;
    uint64_t other = *(const uint64_t *) b;
    return (one > other) - (one < other);
}

static void build_members(struct route_builder *builder, const struct members_view *view)
{
    struct span bytes = view->bytes;
    struct pb_field field;
    uint32_t tagged = 0;
    struct route_members *members = builder->members++;
    *members = (struct route_members){
        .frontd = (uint32_t) numbers_get(builder->frontds, view->frontd),
        .is_local = view->frontd == builder->local,
        .count = (uint32_t) view->count,
        .ids = builder->ids,
    };
    while (pb_next(&bytes, &field) == 1) {
        if (field.number == ROUTE_MEMBERS__IDS) {
            for (size_t at = 0; at < field.bytes.size; at += ID_SIZE) {
                *builder->ids = bytes_get_u64(field.bytes.data + at);
                tagged += *builder->ids++ >> TAG_SHIFT >= TAG_MIN;
            }
        }
    }
    if (tagged > 1 && name_instance(view->frontd) < NUMBERS_OWN_MAX) {
        members->tagged = tagged;
        qsort(builder->ids - view->count, view->count, sizeof(uint64_t), id_order);
    }
}

/* Build all members, local ones first. `number` is the number of the field that holds them. Returns
 * how many ids they have. */
static uint32_t build_all_members(struct route_builder *builder, struct span bytes, uint32_t number)
{
    uint32_t ids = 0;
    for (int pass = 0; pass < 2; pass++) {
        struct span rest = bytes;
        struct span item;
        while (pb_next_bytes(&rest, number, &item)) {
            struct members_view view;
            if (members_read(item, &view) == 0 && view.count != 0 &&
                (view.frontd == builder->local) == (pass == 0)) {
                build_members(builder, &view);
                ids += (uint32_t) view.count;
            }
        }
    }
    return ids;
}

static void build_group(struct route_builder *builder, struct span bytes)
{
    struct route_group group = {.members = builder->members};
    struct pb_field field;
    group.member_count = build_all_members(builder, bytes, ROUTE_GROUP__MEMBERS);
    if (group.member_count == 0) {
        return;
    }
    group.count = (uint32_t) (builder->members - group.members);
    while (pb_next(&bytes, &field) == 1) {
        if (field.number == ROUTE_GROUP__NAME && field.type == PB_BYTES && field.bytes.size != 0) {
            group.name = span_make(builder->names, field.bytes.size);
            memcpy(builder->names, field.bytes.data, field.bytes.size);
            builder->names += field.bytes.size;
        } else if (field.number == ROUTE_GROUP__STICKY_BY_KEY && field.type == PB_VARINT) {
            group.sticky_by_key = field.value != 0;
        }
    }
    *builder->groups++ = group;
}

/* The parts follow the topic, those that need alignment first. */
static size_t route_parts_at(const struct route_entry *entry)
{
    size_t at = sizeof(struct route_entry) + entry->topic_size;
    return (at + ROUTE_ALIGNMENT - 1) / ROUTE_ALIGNMENT * ROUTE_ALIGNMENT;
}

static size_t route_parts_size(const struct route_sizes *sizes)
{
    return (sizes->plain + sizes->group_members) * sizeof(struct route_members) +
           sizes->groups * sizeof(struct route_group) + sizes->ids * sizeof(uint64_t) +
           sizes->names;
}

static void route_build(struct route_entry *entry, const struct route_sizes *sizes,
                        struct span bytes, unsigned local, struct numbers *frontds)
{
    struct span item;
    uint8_t *at = (uint8_t *) entry + route_parts_at(entry);
    struct route_members *members = (void *) at;
    struct route_group *groups = (void *) (members + sizes->plain + sizes->group_members);
    uint64_t *ids = (void *) (groups + sizes->groups);
    struct route_builder builder = {
        .local = local,
        .frontds = frontds,
        .members = members,
        .groups = groups,
        .ids = ids,
        .names = (void *) (ids + sizes->ids),
    };
    struct route route = {.plain = members, .groups = groups};
    if (sizes->code != 0) {
        bool is_ours = sizes->code <= INT32_MAX && err_find((int) sizes->code) != NULL;
        entry->route = (struct route){.error = is_ours ? -(int) sizes->code : ERR_INTERNAL};
        return;
    }
    route.entities = build_all_members(&builder, bytes, ROUTE__PLAIN);
    route.plain_count = (uint32_t) (builder.members - members);
    while (pb_next_bytes(&bytes, ROUTE__GROUPS, &item)) {
        build_group(&builder, item);
    }
    route.group_count = (uint32_t) (builder.groups - groups);
    route.entities += route.group_count;
    entry->route = route;
}

/* Replace the waiting entry with the answer. On ERR_PROTOCOL and ERR_NO_MEMORY nothing has
 * changed. */
static int routes_fill(struct routes *self, const struct lookup *lookup, struct route_entry *entry,
                       struct span bytes)
{
    struct route_sizes sizes;
    int result = route_measure(bytes, &sizes);
    if (result != 0) {
        return result;
    }
    size_t size = route_parts_at(entry) + route_parts_size(&sizes);
    struct route_entry *filled = size <= UINT32_MAX ? mem_try_new(size) : NULL;
    if (filled == NULL) {
        return ERR_NO_MEMORY;
    }
    memcpy(filled, entry, sizeof(*entry) + entry->topic_size);
    filled->bytes = (uint32_t) size;
    filled->source = lookup->source;
    filled->globals = self->globals;
    filled->changes = entry->table->changes;
    filled->age = 0;
    list_init(&filled->link);
    route_build(filled, &sizes, bytes, self->instance, &self->frontd->frontds);
    routes_replace(self, entry, filled);
    return 0;
}

/* --- the answer --- */

static bool lookup_is_overtaken(const struct lookup *lookup, const struct route_entry *entry)
{
    return entry->is_overtaken || route_table_has_changed(lookup->table, route_entry_topic(entry),
                                                          lookup->changes, lookup->source);
}

static void lookup_take_one(struct routes *self, struct lookup *lookup, struct span bytes)
{
    struct list *node = list_pop_front(&lookup->entries);
    if (node == NULL) {
        return; /* no lookup waits for this answer */
    }
    struct route_entry *entry = LIST_ENTRY(node, struct route_entry, link);
    if (entry->again < AGAIN_MAX && lookup_is_overtaken(lookup, entry)) {
        entry->again++;
        self->counts.stale++;
        routes_want(self, entry);
    } else if (routes_fill(self, lookup, entry, bytes) != 0) {
        routes_drop(self, entry); /* a publisher that needs this topic asks again */
    }
}

void routes_answer(struct routes *self, uint64_t source, uint64_t number, struct span answer)
{
    struct lookup *lookup = hash64_get(self->lookups, number);
    struct pb_field field;
    int result = 0;
    if (lookup == NULL || lookup->source != source) {
        return; /* another session was asked in the meantime */
    }
    while ((result = pb_next(&answer, &field)) == 1) {
        if (field.number == ROUTE_ROUTES__ROUTES && field.type == PB_BYTES) {
            lookup_take_one(self, lookup, field.bytes);
        }
    }
    struct list *node = NULL;
    while (result < 0 && (node = list_pop_front(&lookup->entries)) != NULL) {
        routes_drop(self, LIST_ENTRY(node, struct route_entry, link));
    }
    if (list_is_empty(&lookup->entries)) { /* the answer is complete */
        (void) hash64_remove(self->lookups, number);
        mem_free(lookup);
    }
    routes_defer(self); /* the cache may be over its limits now */
    self->events.on_progress(self->events.ud);
}
