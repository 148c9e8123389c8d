/* reach: see the header. Owns the times of last use. Must never disconnect from a node of a stream
 * that has consumers here. */
#include "frontd/stream/reach.h"

#include "common/base/minmax.h"
#include "common/wire/catalog.view.h"
#include "common/wire/near.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/to_logd.h"
#include "frontd/stream/watchers.h"

enum {
    CONNECT_MS = 1500, /* so long a frame waits for a new session */
    RETRY_MS = 20,
    CHANGE_MS = 200, /* changes of the catalogue that follow one another are handled together */
    LOOK_MS = 5000,
    ALL_MS = 15000,
};

struct use {
    uint64_t until_ms; /* UINT64_MAX: always */
    uint64_t woke_ms;  /* of a node: when this frontd began to connect */
};

struct reach {
    struct frontd *frontd;
    size_t node_count;
    bool is_partial;
    struct hash64 *nodes;   /* struct use by number: the other nodes of the catalogue */
    struct hash64 *streams; /* struct use by log group */
    struct wheel_timer look;
    struct wheel_timer retry;
};

static uint64_t now_ms(const struct reach *self)
{
    return loop_now_ms(self->frontd->loop);
}

static uint64_t idle_ms(const struct reach *self)
{
    return cluster_idle_ms(&catalog_mode(self->frontd->catalog)->settings);
}

static struct use *use_of(struct hash64 *table, uint64_t key)
{
    struct use *use = hash64_get(table, key);
    if (use == NULL) {
        use = MEM_NEW(struct use);
        (void) hash64_put(table, key, use); /* the key is new */
    }
    return use;
}

/* Keep a session with this node until then. Returns false while it may still begin. */
static bool keep(struct reach *self, uint64_t node, uint64_t until_ms)
{
    struct use *use = hash64_get(self->nodes, node);
    if (use == NULL) {
        return true; /* this node, or a removed one */
    }
    use->until_ms = max_u64(use->until_ms, until_ms);
    if (use->woke_ms == 0) {
        use->woke_ms = now_ms(self);
        upstream_wake(to_logd_at(self->frontd->logd, (uint32_t) node));
        cut_off_watch(self->frontd->cut_off);
    }
    return !self->is_partial || now_ms(self) >= use->woke_ms + CONNECT_MS ||
           upstream_link(to_logd_at(self->frontd->logd, (uint32_t) node)) != NULL;
}

static void keep_stream(struct reach *self, const struct catalog_stream *stream, uint64_t until_ms)
{
    struct catalog_stream_view entry = catalog_stream_view(stream->message);
    VIEW_EACH (catalog_replica, replica,
               entry.members.count != 0 ? entry.members : entry.founders) {
        (void) keep(self, replica.node, until_ms); /* requests wait for the leader by themselves */
    }
    VIEW_EACH (catalog_replica, replica, entry.placement) {
        (void) keep(self, replica.node, until_ms); /* as above */
    }
    if (!stream->is_replicated) {
        (void) keep(self, stream->home, until_ms); /* as above */
    }
}

void reach_stream(struct reach *self, const struct catalog_stream *stream)
{
    if (!self->is_partial) {
        return;
    }
    struct use *use = use_of(self->streams, stream->log_group);
    bool is_new = use->until_ms == 0;
    use->until_ms = now_ms(self) + idle_ms(self);
    if (is_new) {
        keep_stream(self, stream, use->until_ms);
    }
}

static bool retry_unless(struct reach *self, bool is_ready)
{
    if (!is_ready && !wheel_timer_is_running(&self->retry)) {
        loop_timer_start(self->frontd->loop, &self->retry, RETRY_MS);
    }
    return is_ready;
}

bool reach_node(struct reach *self, uint64_t node)
{
    return retry_unless(self, keep(self, node, now_ms(self) + CONNECT_MS + idle_ms(self)));
}

static bool keep_all(struct reach *self, uint64_t until_ms)
{
    const struct upstream *logd;
    bool is_ready = true;
    for (size_t at = 1; (logd = to_logd_next(self->frontd->logd, &at)) != NULL;) {
        is_ready = keep(self, upstream_node(logd), until_ms) && is_ready;
    }
    return is_ready;
}

bool reach_all(struct reach *self)
{
    uint64_t keep_ms = min_u64(CONNECT_MS + idle_ms(self), ALL_MS);
    return !self->is_partial || retry_unless(self, keep_all(self, now_ms(self) + keep_ms));
}

/* --- time --- */

static void note_consumers(void *ud, struct conn *conn)
{
    struct reach *self = ud;
    const struct session *session = conn_ud(conn);
    if (conn_state(conn) != CONN_READY) {
        return;
    }
    LIST_EACH (struct channel, channel, &session->channels, of_session) {
        struct use *use = use_of(self->streams, channel->log_group);
        use->until_ms = max_u64(use->until_ms, now_ms(self) + idle_ms(self));
    }
}

/* Follow the streams that are used to their present nodes, and forget the others. */
static void look_at_streams(struct reach *self)
{
    const struct catalog_stream *stream;
    struct hash64 *before = self->streams;
    conn_set_each(self->frontd->conns, note_consumers, self);
    self->streams = hash64_new();
    for (size_t at = 0; hash64_count(before) != 0 &&
                        (stream = catalog_walk_streams(self->frontd->catalog, &at)) != NULL;) {
        const struct use *use = hash64_get(before, stream->log_group);
        if (use != NULL && use->until_ms > now_ms(self)) {
            *use_of(self->streams, stream->log_group) = *use;
            keep_stream(self, stream, use->until_ms);
        }
    }
    hash64_destroy_all(&before);
}

static void on_look(struct wheel_timer *timer, void *ud)
{
    struct reach *self = ud;
    struct upstream *logd;
    if (!self->is_partial) {
        return;
    }
    look_at_streams(self);
    if (!watchers_is_empty(self->frontd->watchers)) {
        (void) keep_all(self, now_ms(self)); /* each is asked when it is connected */
    }
    for (size_t at = 1; (logd = to_logd_next(self->frontd->logd, &at)) != NULL;) {
        struct use *use = hash64_get(self->nodes, upstream_node(logd));
        if ((use == NULL || use->until_ms < now_ms(self)) && !upstream_has_requests(logd)) {
            upstream_rest(logd);
            if (use != NULL) {
                use->woke_ms = 0;
            }
        }
    }
    loop_timer_start(self->frontd->loop, timer, min_u64(idle_ms(self), LOOK_MS));
}

static void on_retry(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    frontd_retry(((struct reach *) ud)->frontd);
}

/* The machines form a ring, too. The near nodes may be on one or two of them, which cannot tell
 * whether this node is cut off. `a` and `b` are indexes of nodes. */
static bool is_near(const struct peers *peers, size_t a, size_t b)
{
    return cluster_is_near(peers->node_count, a, b) ||
           cluster_is_near(peers->machine_count, peers->machines[a], peers->machines[b]);
}

static void learn_nodes(struct reach *self, const struct cluster_table *table)
{
    struct hash64 *before = self->nodes;
    const struct cluster_node *own = cluster_table_find(table, (uint32_t) self->frontd->node);
    self->nodes = hash64_new();
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *node = &table->nodes[i];
        const struct use *known = hash64_get(before, node->node);
        if (node->node == self->frontd->node) {
            continue;
        }
        struct use *use = use_of(self->nodes, node->node);
        if (known != NULL) {
            *use = *known;
            use->until_ms = known->until_ms != UINT64_MAX ? known->until_ms : 0;
        }
        (void) to_logd_at(self->frontd->logd, node->node); /* so that to_logd_next has all */
        if (own != NULL && is_near(self->frontd->peers, (size_t) (own - table->nodes), i)) {
            (void) keep(self, node->node, UINT64_MAX); /* nobody waits */
        }
    }
    self->node_count = table->node_count;
    hash64_destroy_all(&before);
}

void reach_learn(struct reach *self, const struct cluster_table *table)
{
    bool was_partial = self->is_partial;
    if (table != NULL) {
        learn_nodes(self, table);
    }
    self->is_partial = cluster_is_large(catalog_mode(self->frontd->catalog), self->node_count);
    if (!self->is_partial && (table != NULL || was_partial)) {
        (void) keep_all(self, 0); /* nobody waits */
    }
    if (self->is_partial && !was_partial) {
        /* so far, nobody has noted which streams are in use */
        const struct upstream *logd;
        for (size_t at = 1; (logd = to_logd_next(self->frontd->logd, &at)) != NULL;) {
            if (upstream_link(logd) != NULL) {
                (void) keep(self, upstream_node(logd), now_ms(self) + LOOK_MS);
            }
        }
    }
    if (self->is_partial &&
        (!wheel_timer_is_running(&self->look) || self->look.due_ms > now_ms(self) + CHANGE_MS)) {
        loop_timer_start(self->frontd->loop, &self->look, CHANGE_MS);
    }
}

bool reach_is_partial(const struct reach *self)
{
    return self->is_partial;
}

static void reach_end(void *ud)
{
    struct reach *self = ud;
    hash64_destroy_all(&self->nodes);
    hash64_destroy_all(&self->streams);
}

struct reach *reach_new(struct frontd *frontd)
{
    struct reach *self = OWNER_NEW(frontd->owner, struct reach);
    *self = (struct reach){.frontd = frontd, .nodes = hash64_new(), .streams = hash64_new()};
    owner_timer(frontd->owner, &self->look, on_look, self);
    owner_timer(frontd->owner, &self->retry, on_retry, self);
    owner_on_end(frontd->owner, reach_end, self);
    return self;
}
