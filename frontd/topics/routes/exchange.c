/* exchange: see the header. Owns the exchanges; routes.c owns their routes. A named exchange exists
 * only while the catalogue has it. Unused ones are forgotten after a minute, so that clients cannot
 * fill the memory with invented names. */
#include "frontd/topics/routes/exchange.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/name.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/catalog.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/routes/traffic.h"

enum {
    EXCHANGES_MAX = 10000,
    EXCHANGE_IDLE_MS = 60 * 1000,
    EXCHANGE_LOOK_MS = 5 * 1000,
    KEY_SIZE_MAX = 2 * NAME_SIZE_MAX + 1,
};

struct exchange_node {
    struct exchange exchange;
    struct list of_idle; /* member of a list while there are no references */
    uint64_t idle_since_ms;
    bool is_deleted; /* the exchange is no longer in the catalogue */
    size_t key_size;
    uint8_t key[]; /* the namespace, a NUL, and the name */
};

struct exchanges {
    struct frontd *frontd;
    exchange_gone_fn *on_gone;
    struct hash *by_key;
    struct list idle;
    struct wheel_timer timer;
    struct exchange_counts forgotten; /* sums of the exchanges that were forgotten */
    struct traffic *traffic;
};

static struct exchange_node *exchange_node_of(struct exchange *exchange)
{
    return (struct exchange_node *) exchange; /* the exchange is the first member of the node */
}

static struct span exchange_node_key(const struct exchange_node *node)
{
    return span_make(node->key, node->key_size);
}

static void exchanges_look(struct wheel_timer *timer, void *ud);

/* Add the exchange's counters to the totals. Queued messages are not added: they stay with the
 * exchange until they are delivered or dropped. */
static void exchanges_forget_counts(struct exchanges *self, struct exchange *exchange)
{
    struct exchange_counts *counts = &exchange->counts;
    self->forgotten.published += counts->published;
    self->forgotten.unmatched += counts->unmatched;
    self->forgotten.refused += counts->refused;
    self->forgotten.matched += counts->matched - exchange->queued;
    self->forgotten.delivered += counts->delivered;
    self->forgotten.dropped += counts->dropped;
    self->forgotten.requests += counts->requests;
    *counts = (struct exchange_counts){.matched = exchange->queued};
}

struct exchanges *exchanges_new(struct owner *owner, struct frontd *frontd,
                                exchange_gone_fn *on_gone)
{
    struct exchanges *self = OWNER_NEW(owner, struct exchanges);
    self->frontd = frontd;
    self->on_gone = on_gone;
    self->by_key = owner_hash(owner, mem_free);
    self->traffic = traffic_new(owner);
    list_init(&self->idle);
    owner_timer(owner, &self->timer, exchanges_look, self);
    return self;
}

/* --- finding and creating --- */

/* Writes the key and returns its size. Returns 0 if the names are too long for any exchange. */
static size_t exchange_key(struct span namespace_, struct span name, uint8_t key[KEY_SIZE_MAX])
{
    size_t size = namespace_.size + 1 + name.size;
    if (namespace_.size > NAME_SIZE_MAX || name.size > NAME_SIZE_MAX) {
        return 0;
    }
    memset(key, 0, size);
    span_copy(key, namespace_);
    span_copy(key + namespace_.size + 1, name);
    return size;
}

struct exchange *exchanges_find(const struct exchanges *self, struct span namespace_,
                                struct span name)
{
    uint8_t key[KEY_SIZE_MAX];
    size_t size = exchange_key(namespace_, name, key);
    struct exchange_node *node = hash_get(self->by_key, span_make(key, size));
    return size != 0 && node != NULL ? &node->exchange : NULL;
}

static struct exchange_node *exchange_node_new(struct span key, size_t namespace_size)
{
    struct exchange_node *node = mem_new(sizeof(*node) + key.size);
    node->key_size = key.size;
    memcpy(node->key, key.data, key.size);
    node->exchange.namespace_ = span_make(node->key, namespace_size);
    node->exchange.name = span_make(node->key + namespace_size + 1, key.size - namespace_size - 1);
    list_init(&node->of_idle);
    return node;
}

static void exchange_take_spec(struct exchange *self, struct span spec)
{
    /* the catalogue has checked the specification */
    struct exchange_spec_view limits = exchange_spec_view(spec);
    self->subscriptions_max = limits.max_subscriptions;
    self->topics_max = limits.max_topics;
    self->fanout_max = limits.max_fanout;
}

/* May an exchange with this name be used? Sets *ret_spec for named ones only. */
static int exchanges_check_name(const struct exchanges *self, struct span namespace_,
                                struct span name, struct span *ret_spec)
{
    const struct catalog *catalog = self->frontd->catalog;
    if (name.size == 0) {
        return 0;
    }
    if (name_check(name) != NULL) {
        return ERR_BAD_REQUEST;
    }
    if (!catalog_is_known(catalog)) {
        const struct frontd *frontd = self->frontd;
        uint64_t until_ms = frontd->started_ms + frontd->settings->catalog_wait_ms;
        return loop_now_ms(frontd->loop) < until_ms ? ERR_AGAIN : ERR_NO_QUORUM;
    }
    const struct catalog_exchange *entry = catalog_find_exchange(catalog, namespace_, name);
    if (entry == NULL) {
        return ERR_NOT_FOUND;
    }
    *ret_spec = entry->spec;
    return 0;
}

int exchanges_ref(struct exchanges *self, struct span namespace_, struct span name,
                  struct exchange **ret_exchange)
{
    struct span spec = {0};
    int result = exchanges_check_name(self, namespace_, name, &spec);
    if (result != 0) {
        return result;
    }
    uint8_t key[KEY_SIZE_MAX];
    size_t size = exchange_key(namespace_, name, key);
    if (size == 0) {
        return ERR_BAD_REQUEST;
    }
    struct exchange_node *node = hash_get(self->by_key, span_make(key, size));
    if (node == NULL) {
        if (hash_count(self->by_key) >= EXCHANGES_MAX) {
            return ERR_QUOTA;
        }
        node = exchange_node_new(span_make(key, size), namespace_.size);
        (void) hash_put(self->by_key, exchange_node_key(node), node);
    }
    exchange_take_spec(&node->exchange, spec);
    node->is_deleted = false;
    list_remove(&node->of_idle);
    node->exchange.references++;
    *ret_exchange = &node->exchange;
    return 0;
}

const char *exchanges_problem(int error)
{
    switch (error) {
    case ERR_NOT_FOUND:
        return "no such exchange";
    case ERR_NO_QUORUM:
        return "raftd is not reachable";
    case ERR_QUOTA:
        return "too many exchanges and namespaces are in use";
    default:
        return "exchange: no valid name";
    }
}

void exchanges_unref(struct exchanges *self, struct exchange **exchange)
{
    struct exchange_node *node = exchange_node_of(*exchange);
    *exchange = NULL;
    INVARIANT(node->exchange.references > 0);

    node->exchange.references--;
    if (node->exchange.references == 0) {
        node->idle_since_ms = loop_now_ms(self->frontd->loop);
        list_push_back(&self->idle, &node->of_idle);
        loop_timer_ensure(self->frontd->loop, &self->timer, EXCHANGE_LOOK_MS);
    }
}

/* --- forgetting --- */

/* Can this unused exchange be forgotten? Not while it has live routes: then clients still publish
 * to it. */
static bool exchange_node_is_over(const struct exchange_node *node, uint64_t now_ms)
{
    return routes_live_topics(&node->exchange) == 0 &&
           (node->is_deleted || now_ms - node->idle_since_ms >= EXCHANGE_IDLE_MS);
}

void exchanges_forget_idle(struct exchanges *self, uint64_t now_ms)
{
    LIST_EACH (struct exchange_node, node, &self->idle, of_idle) {
        if (exchange_node_is_over(node, now_ms)) {
            routes_forget(&node->exchange);
            exchanges_forget_counts(self, &node->exchange);
            list_remove(&node->of_idle);
            mem_free(hash_remove(self->by_key, exchange_node_key(node)));
        }
    }
}

static void exchanges_look(struct wheel_timer *timer, void *ud)
{
    struct exchanges *self = ud;
    exchanges_forget_idle(self, loop_now_ms(self->frontd->loop));
    if (!list_is_empty(&self->idle)) {
        loop_timer_start(self->frontd->loop, timer, EXCHANGE_LOOK_MS);
    }
}

void exchanges_catalog_changed(struct exchanges *self)
{
    if (!catalog_is_known(self->frontd->catalog)) {
        return;
    }
    traffic_forget_deleted(self->traffic, self->frontd->catalog);
    WALK_EACH (struct exchange, exchange, exchanges_next, self) {
        struct exchange_node *node = exchange_node_of(exchange);
        struct span spec = {0};
        if (exchange->name.size == 0 || node->is_deleted) {
            continue;
        }
        if (exchanges_check_name(self, exchange->namespace_, exchange->name, &spec) == 0) {
            exchange_take_spec(exchange, spec);
            continue;
        }
        /* The exchange is freed with its last reference. If the same name is created before that,
         * it starts with new counters. */
        node->is_deleted = true;
        self->on_gone(self->frontd->subscriptions, exchange, ERR_NOT_FOUND);
        exchanges_forget_counts(self, exchange);
    }
}

struct traffic *exchanges_traffic(const struct exchanges *self)
{
    return self->traffic;
}

const struct exchange_counts *exchanges_forgotten(const struct exchanges *self)
{
    return &self->forgotten;
}

struct exchange *exchanges_next(const struct exchanges *self, size_t *cursor)
{
    struct exchange_node *node = hash_next(self->by_key, cursor);
    return node != NULL ? &node->exchange : NULL;
}
