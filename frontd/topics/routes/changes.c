/* changes: makes routes stale when routerds report changes or their sessions end. A change without
 * a wildcard names one topic, whose route is removed at once. Changes with a wildcard are kept in a
 * ring for each exchange. When a route is next used, it is checked against the changes since its
 * last check. If the ring has lost one of these changes, the route is stale. */
#include "frontd/topics/routes/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/topic.h"
#include "common/wire/router.view.h"

enum { RING_MIN = 16 };

/* --- the ring --- */

static struct route_change *ring_at(const struct route_table *self, uint64_t number)
{
    return &self->ring[(number - 1) & (self->ring_capacity - 1)];
}

static size_t ring_bytes(size_t capacity)
{
    return capacity * sizeof(struct route_change);
}

static void ring_drop_oldest(struct route_table *self)
{
    struct route_change *change = ring_at(self, self->changes - self->ring_count + 1);
    routes_account(self->routes, 0, change->size);
    MEM_FREE(change->text);
    self->ring_count--;
}

void route_table_free_ring(struct route_table *self)
{
    while (self->ring_count > 0) {
        ring_drop_oldest(self);
    }
    routes_account(self->routes, 0, ring_bytes(self->ring_capacity));
    MEM_FREE(self->ring);
    self->ring_capacity = 0;
}

static void ring_grow(struct route_table *self)
{
    size_t capacity = self->ring_capacity != 0 ? 2 * self->ring_capacity : RING_MIN;
    struct route_change *ring = MEM_NEW_ARRAY(capacity, struct route_change);
    for (size_t i = 0; i < self->ring_count; i++) {
        uint64_t number = self->changes - i;
        ring[(number - 1) & (capacity - 1)] = *ring_at(self, number);
    }
    mem_free(self->ring);
    routes_account(self->routes, ring_bytes(capacity), ring_bytes(self->ring_capacity));
    self->ring = ring;
    self->ring_capacity = capacity;
}

/* Length of the text that all matching topics begin with: the words before the first wildcard. The
 * dot after them is not included, because `a.#` also matches `a`. */
static size_t matcher_literal_size(struct span matcher)
{
    size_t size = 0;
    while (size < matcher.size && matcher.data[size] != '*' && matcher.data[size] != '#') {
        size++;
    }
    /* `*` and `#` may also be part of a word: then the text is only shorter than it could be */
    return size > 0 && size < matcher.size ? size - 1 : size;
}

static void ring_push(struct route_table *self, uint64_t source, struct span matcher)
{
    if (self->ring_count == ROUTES_RING_MAX) {
        ring_drop_oldest(self);
    } else if (self->ring_count == self->ring_capacity) {
        ring_grow(self);
    }
    self->changes++;
    self->ring_count++;
    *ring_at(self, self->changes) = (struct route_change){
        .source = source,
        .text = mem_copy(matcher.data, matcher.size),
        .size = (uint16_t) matcher.size,
        .literal_size = (uint16_t) matcher_literal_size(matcher),
    };
    routes_account(self->routes, matcher.size, 0);
}

static bool route_change_matches(const struct route_change *self, struct span topic)
{
    return topic.size >= self->literal_size &&
           (self->literal_size == 0 || memcmp(topic.data, self->text, self->literal_size) == 0) &&
           topic_matches(span_make(self->text, self->size), topic);
}

bool route_table_has_changed(const struct route_table *self, struct span topic, uint64_t changes,
                             uint64_t but_for)
{
    INVARIANT(changes <= self->changes);

    if (self->changes - changes > self->ring_count) {
        return true;
    }
    for (uint64_t number = changes + 1; number <= self->changes; number++) {
        const struct route_change *change = ring_at(self, number);
        if ((but_for == 0 || change->source != but_for) && route_change_matches(change, topic)) {
            return true;
        }
    }
    return false;
}

/* --- changes --- */

static void table_change_topic(struct routes *self, struct route_table *table, uint64_t source,
                               struct span topic)
{
    struct route_entry *entry = route_table_find(table, topic, hash_bytes(topic, self->seed));
    if (entry == NULL) {
        return;
    }
    if (entry->state == ROUTE_FILLED) {
        self->counts.stale++;
        routes_drop(self, entry);
    } else if (entry->state == ROUTE_ASKED && entry->lookup->source != source) {
        entry->is_overtaken = true;
    }
}

static void table_change(struct routes *self, struct route_table *table, uint64_t source,
                         struct span matcher)
{
    if (!topic_has_wildcard(matcher)) {
        table_change_topic(self, table, source, matcher);
    } else if (table->count != 0) {
        ring_push(table, source, matcher);
    }
}

/* Check the whole message, before anything is changed. */
static int change_read(struct span bytes, struct route_change_view *ret_change)
{
    int result = route_change_view_check(bytes, ret_change);
    struct view_list matchers = ret_change->matchers;
    for (struct span matcher; view_next_bytes(&matchers, &matcher);) {
        if (topic_check_matcher(matcher) != NULL) {
            return ERR_PROTOCOL;
        }
    }
    return ret_change->has_exchange ? result : ERR_PROTOCOL;
}

/* Make all routes stale, including those that are being looked up. */
static void routes_drop_all(struct routes *self)
{
    LIST_FOREACH (&self->clock, node) {
        self->counts.stale++;
        routes_drop(self, LIST_ENTRY(node, struct route_entry, link));
    }
    routes_distrust_answers(self);
}

int routes_change(struct routes *self, uint64_t source, struct span change)
{
    struct route_change_view changed;
    int result = change_read(change, &changed);
    if (result != 0) {
        routes_drop_all(self);
        return result;
    }
    struct route_exchange_view named = route_exchange_view(changed.exchange);
    const struct exchange *exchange =
        exchanges_find(self->frontd->exchanges, named.namespace_, named.name);
    if (exchange == NULL || exchange->routes == NULL) {
        return 0; /* this frontd has not used the exchange */
    }
    for (struct span matcher; view_next_bytes(&changed.matchers, &matcher);) {
        table_change(self, exchange->routes, source, matcher);
    }
    return 0;
}

/* --- sessions --- */

static size_t routes_find_source(const struct routes *self, uint64_t id)
{
    size_t at = 0;
    while (at < self->source_count && self->sources[at].id != id) {
        at++;
    }
    return at;
}

bool routes_source_is_known(const struct routes *self, uint64_t source)
{
    return routes_find_source(self, source) < self->source_count;
}

static bool routes_has_source_up(const struct routes *self)
{
    for (size_t i = 0; i < self->source_count; i++) {
        if (self->sources[i].is_up) {
            return true;
        }
    }
    return false;
}

/* Forget the sessions that have ended. Their routes are stale for good, as they may have missed
 * changes. */
static void routes_void_gone(struct routes *self)
{
    size_t kept = 0;
    for (size_t i = 0; i < self->source_count; i++) {
        if (self->sources[i].is_up) {
            self->sources[kept++] = self->sources[i];
        }
    }
    if (kept != self->source_count) {
        self->source_count = kept;
        self->globals++;
    }
}

void routes_source_ready(struct routes *self, uint64_t source)
{
    INVARIANT(source != 0);
    INVARIANT(!routes_source_is_known(self, source));

    routes_void_gone(self);
    INVARIANT(self->source_count < ROUTES_SOURCES_MAX);
    self->sources[self->source_count++] = (struct route_source){.id = source, .is_up = true};
    routes_can_ask(self);
}

void routes_source_gone(struct routes *self, uint64_t source)
{
    size_t at = routes_find_source(self, source);
    if (at < self->source_count) {
        self->sources[at].is_up = false;
        if (routes_has_source_up(self)) {
            routes_void_gone(self);
        }
    }
    routes_ask_others(self, source);
}

void routes_can_ask(struct routes *self)
{
    self->is_blocked = false;
    if (!list_is_empty(&self->tables_wanted)) {
        routes_defer(self);
    }
}
