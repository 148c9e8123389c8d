/* fill: asks routerds for topics that are missing in the cache, at the end of each turn. Makes
 * entries from the answers. A topic is in at most one lookup at a time. An entry is one block of
 * memory: the topic, then its route. */
#include "frontd/topics/routes/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/search.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/topics/routes/tags.h"

enum {
    /* limits of one RouteLookup */
    LOOKUP_TOPICS_MAX = 512,
    LOOKUP_BYTES_MAX = 64 << 10,
    /* How often to ask again when a change has overtaken the answer. Without a limit, a topic whose
     * subscribers change all the time would never get a route. routes.h explains why the next
     * answer can be used. */
    AGAIN_MAX = 2,
    ROUTE_ALIGNMENT = 8,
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
        list_move_back(&lookup->entries, &entry->link);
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
    list_take_all(&later, &lookup->table->wanted);
    LIST_POP_EACH (struct route_entry, entry, &lookup->entries, link) {
        routes_want(self, entry);
    }
    list_move_all(&lookup->table->wanted, &later);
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
    HASH64_EACH (struct lookup, lookup, self->lookups) {
        if (lookup->source == source) {
            (void) hash64_remove(self->lookups, lookup->number);
            lookup_give_up(self, lookup);
        }
    }
}

void routes_distrust_answers(struct routes *self)
{
    HASH64_EACH (const struct lookup, lookup, self->lookups) {
        LIST_EACH (struct route_entry, entry, &lookup->entries, link) {
            entry->is_overtaken = true;
            entry->again = 0;
        }
    }
}

/* --- reading a Route --- */

/* Sizes of the parts of an entry. */
struct route_sizes {
    size_t members;
    size_t groups;
    size_t ids;
    size_t names; /* bytes of the names */
};

/* Count the RouteMembers that have ids, and their ids. Returns false if there is none. */
static bool sizes_add_members(struct route_sizes *sizes, struct view_list list)
{
    size_t before = sizes->members;
    VIEW_EACH (route_members, members, list) {
        sizes->members += members.ids.count != 0 ? 1 : 0;
        sizes->ids += members.ids.count;
    }
    return sizes->members != before;
}

static struct route_sizes route_measure(const struct route_view *route)
{
    struct route_sizes sizes = {0};
    if (route->code != 0) {
        return sizes; /* a route with an error has no other parts */
    }
    (void) sizes_add_members(&sizes, route->plain);
    VIEW_EACH (route_group, group, route->groups) {
        if (sizes_add_members(&sizes, group.members)) {
            sizes.groups++;
            sizes.names += group.name.size;
        }
    }
    return sizes;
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

static void build_members(struct route_builder *builder, const struct route_members_view *view)
{
    struct view_list ids = view->ids;
    uint32_t tagged = 0;
    struct route_members *members = builder->members++;
    *members = (struct route_members){
        .frontd = (uint32_t) numbers_get(builder->frontds, view->frontd),
        .is_local = view->frontd == builder->local,
        .count = ids.count,
        .ids = builder->ids,
    };
    for (uint64_t id = 0; view_next_number(&ids, &id);) {
        *builder->ids++ = id;
        members->has_near |= (id & NEAR_ID_BIT) != 0 && name_node(view->frontd) == 0;
        tagged += id >> TAG_SHIFT >= TAG_MIN;
    }
    if (tagged > 1 && name_instance(view->frontd) < NUMBERS_OWN_MAX) {
        members->tagged = tagged;
        SORT_NUMBERS(builder->ids - ids.count, ids.count);
    }
}

/* Build all members, local ones first. Returns how many ids they have. */
static uint32_t build_all_members(struct route_builder *builder, struct view_list list)
{
    uint32_t ids = 0;
    for (int pass = 0; pass < 2; pass++) {
        VIEW_EACH (route_members, view, list) {
            if (view.ids.count != 0 && (view.frontd == builder->local) == (pass == 0)) {
                build_members(builder, &view);
                ids += view.ids.count;
            }
        }
    }
    return ids;
}

static void build_group(struct route_builder *builder, const struct route_group_view *view)
{
    struct route_group group = {.members = builder->members, .sticky_by_key = view->sticky_by_key};
    group.member_count = build_all_members(builder, view->members);
    if (group.member_count == 0) {
        return;
    }
    group.count = (uint32_t) (builder->members - group.members);
    if (view->name.size != 0) {
        group.name = span_make(builder->names, view->name.size);
        memcpy(builder->names, view->name.data, view->name.size);
        builder->names += view->name.size;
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
    return sizes->members * sizeof(struct route_members) +
           sizes->groups * sizeof(struct route_group) + sizes->ids * sizeof(uint64_t) +
           sizes->names;
}

static void route_build(struct route_entry *entry, const struct route_sizes *sizes,
                        const struct route_view *view, unsigned local, struct numbers *frontds)
{
    uint8_t *at = (uint8_t *) entry + route_parts_at(entry);
    struct route_members *members = (void *) at;
    struct route_group *groups = (void *) (members + sizes->members);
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
    if (view->code != 0) {
        bool is_ours = view->code <= INT32_MAX && err_find((int) view->code) != NULL;
        entry->route = (struct route){.error = is_ours ? -(int) view->code : ERR_INTERNAL};
        return;
    }
    route.entities = build_all_members(&builder, view->plain);
    route.plain_count = (uint32_t) (builder.members - members);
    VIEW_EACH (route_group, group, view->groups) {
        build_group(&builder, &group);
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
    struct route_view route;
    if (route_view_check(bytes, &route) != 0) {
        return ERR_PROTOCOL;
    }
    struct route_sizes sizes = route_measure(&route);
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
    route_build(filled, &sizes, &route, self->instance, &self->frontd->frontds);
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
    struct route_entry *entry = LIST_POP(&lookup->entries, struct route_entry, link);
    if (entry == NULL) {
        return; /* no lookup waits for this answer */
    }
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
    struct route_routes_view answered;
    if (lookup == NULL || lookup->source != source) {
        return; /* another session was asked in the meantime */
    }
    int result = route_routes_view_read(answer, &answered);
    for (struct span route; view_next_bytes(&answered.routes, &route);) {
        lookup_take_one(self, lookup, route);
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
