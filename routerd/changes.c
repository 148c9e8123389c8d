/* changes: see the header. Owns the collected changes. Each exchange stores its own changes, so an
 * empty exchange is freed only after they were sent. While the router is not ready, an exchange
 * with very many changes is reported as a single matcher for all its topics. */
#include "routerd/changes.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/wire/fields.h"

#include "routerd/router_private.h"

enum {
    CHANGES_BYTES_MAX = 1 << 20, /* above this, changes are sent at once */
    CHANGES_MATCHERS_MAX = 8192, /* matchers per exchange that are collected while not ready */
};

void changes_init(struct changes *self)
{
    *self = (struct changes){.batch = 1, .seed = entropy_u64()};
    list_init(&self->exchanges);
}

bool changes_are_due(const struct changes *self)
{
    return self->is_wanted || !list_is_empty(&self->exchanges);
}

static void changes_add_matcher(struct changes *self, struct exchange *exchange,
                                struct span matcher)
{
    uint64_t hash = hash_bytes(matcher, self->seed ^ (uint64_t) (uintptr_t) exchange);
    struct changes_recent *recent = &self->recent[hash % CHANGES_RECENT];
    if (recent->batch == self->batch && recent->exchange == exchange &&
        exchange->changed.data != NULL &&
        span_equal(span_make(exchange->changed.data + recent->at, recent->size), matcher)) {
        return; /* the change is in the batch already */
    }
    size_t before = exchange->changed.size;
    pb_append_bytes(&exchange->changed, ROUTE_CHANGE__MATCHERS, matcher);
    exchange->changed_count++;
    self->bytes += exchange->changed.size - before;
    *recent = (struct changes_recent){exchange, self->batch,
                                      (uint32_t) (exchange->changed.size - matcher.size),
                                      (uint32_t) matcher.size};
}

/* Does the matcher begin with `$`? Then `#` does not match its topics. */
static bool matcher_is_special(struct span matcher)
{
    return matcher.size > 0 && matcher.data[0] == '$';
}

static void changes_make_all(struct changes *self, struct exchange *exchange)
{
    struct buf old = exchange->changed;
    exchange->changed = (struct buf){0};
    exchange->changed_count = 0;
    exchange->is_changed_all = true;
    self->bytes -= old.size;
    self->batch++; /* invalidates `recent`: the texts it points to have moved */
    struct view_list matchers = route_change_view(buf_span(&old)).matchers;
    for (struct span matcher; view_next_bytes(&matchers, &matcher);) {
        if (matcher_is_special(matcher)) {
            changes_add_matcher(self, exchange, matcher);
        }
    }
    changes_add_matcher(self, exchange, span_of("#"));
    buf_release(&old);
}

void changes_put(struct router *router, const struct subscription *subscription)
{
    struct changes *self = &router->changes;
    struct exchange *exchange = subscription->home->exchange;
    if (!list_is_linked(&exchange->of_changed)) {
        list_push_back(&self->exchanges, &exchange->of_changed);
        self->bytes += exchange->namespace_.size + exchange->name.size;
    }
    struct span matcher;
    for (uint32_t at = 0; subscription_next(subscription, &at, &matcher);) {
        if (!exchange->is_changed_all || matcher_is_special(matcher)) {
            changes_add_matcher(self, exchange, matcher);
        }
    }
    if (!router->is_ready && !exchange->is_changed_all &&
        exchange->changed_count > CHANGES_MATCHERS_MAX) {
        changes_make_all(self, exchange);
    }
}

static void changes_write(struct router *router, struct buf *out)
{
    struct changes *self = &router->changes;
    LIST_EACH (struct exchange, exchange, &self->exchanges, of_changed) {
        size_t change = pb_begin(out, ROUTE_CHANGES__CHANGES);
        VIEW_WRITE(out, route_change,
                   WITH_MESSAGE(exchange, route_exchange, WITH(namespace_, exchange->namespace_),
                                WITH(name, exchange->name)));
        buf_append(out, buf_span(&exchange->changed));
        pb_end(out, change);
        buf_release(&exchange->changed);
        exchange->changed_count = 0;
        exchange->is_changed_all = false;
        list_remove(&exchange->of_changed);
        exchanges_trim(router->exchanges, exchange);
    }
}

static void changes_send(struct router *router, struct frontd *frontd, const struct buf *meta,
                         struct payload **shared)
{
    uint64_t seq = router->changes.seq;
    if (!frontd_is_owing(frontd)) {
        frontd->quiet_ms = router->now_ms; /* from now on we wait for its answer */
    }
    frontd->sent = seq;
    if (!router->is_ready || !frontd->wants_ready) {
        frontd_send(router, frontd, RAILGUN__BUS_TYPE__BUS_ROUTE_CHANGES, buf_span(meta), shared);
        return;
    }
    LOCAL_BUF(own);
    buf_append(&own, buf_span(meta));
    VIEW_WRITE(&own, route_changes, .ready = true, .round = frontd->round);
    frontd->wants_ready = false;
    frontd->round = 0;
    frontd->settled = seq;
    frontd_send(router, frontd, RAILGUN__BUS_TYPE__BUS_ROUTE_CHANGES, buf_span(&own), NULL);
}

void changes_tell(struct router *router)
{
    struct changes *self = &router->changes;
    LOCAL_BUF(number);
    LOCAL_BUF(meta);
    struct payload *shared = NULL;
    self->seq++;
    self->batch++;
    pb_append_varint(&number, ROUTE_CHANGES__SEQ, self->seq);
    buf_append(&meta, buf_span(&number));
    changes_write(router, &meta);
    INVARIANT(list_is_empty(&self->exchanges));
    self->bytes = 0;
    self->is_wanted = false;
    router->counts.changes++;
    for (unsigned i = 0; i < router->frontd_count; i++) {
        struct frontd *frontd = &router->frontds[i];
        if (!frontd->is_up) {
            continue;
        }
        if (!router_is_remote(router, frontd)) {
            changes_send(router, frontd, &meta, &shared);
        } else if (router->is_ready && frontd->wants_ready) {
            /* A frontd of another node has no routes from this routerd, so it gets only the number
             * of the change. */
            changes_send(router, frontd, &number, NULL);
        }
    }
    payload_unref(&shared);
}

bool changes_are_many(const struct changes *self)
{
    return self->bytes >= CHANGES_BYTES_MAX;
}
