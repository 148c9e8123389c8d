/* fresh: see the header. Owns at most one question. Questions are numbered, and a mark names the
 * next one. Must never confirm a mark by a question that was sent before it. */
#include "frontd/amqp/routing/fresh.h"

#include "common/base/backoff.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/hold.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/to_raftd.h"

enum {
    PAUSE_MS = 50,
    HOLD_LOOK_MS = 200,
    /* At first it is short, because another raftd may come into use. Slow links need more. */
    QUESTION_MS_FIRST = 1000,
    QUESTION_MS_MAX = 8000,
};

struct amqp_fresh {
    struct frontd *frontd;
    uint64_t asked;          /* the number of the last question */
    uint64_t confirmed;      /* of the last one whose answer the catalogue here has reached */
    uint64_t revision;       /* that answer */
    unsigned failures;       /* since then */
    struct request *request; /* the open question; its `ud` is NULL after our end */
    bool is_pausing;
    struct wheel_timer pause;
    struct list waiters;
    struct list held; /* waiters whose vhost is on hold */
    struct wheel_timer hold_look;
    uint64_t *questions;
};

static void wake_all(struct amqp_fresh *self)
{
    LIST_POP_EACH (struct amqp_fresh_waiter, waiter, &self->waiters, link) {
        gateway_wake(waiter->client);
    }
}

/* request->number is the leader's revision, or 0 if it is not known. */
static void question_end(struct request *request)
{
    struct amqp_fresh *self = request->ud;
    if (self == NULL) {
        return;
    }
    self->request = NULL;
    if (request->number == 0 || request->number > catalog_revision(self->frontd->catalog)) {
        self->failures++;
        self->is_pausing = true;
        loop_timer_start(self->frontd->loop, &self->pause, PAUSE_MS);
        return;
    }
    self->confirmed = self->asked;
    self->revision = request->number;
    self->failures = 0;
    wake_all(self);
}

static void question_answered(struct request *request, enum bus_outcome outcome,
                              const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0 && request->ud != NULL) {
        request->number = catalog_watch_ok_view(reply->meta).revision;
    }
    if (request->number > catalog_revision(request->frontd->catalog)) {
        request->resume = question_end;
        to_raftd_when(request->frontd->raftd, request, request->number);
    } else {
        question_end(request);
    }
}

static void ask(struct amqp_fresh *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    struct upstream *raftd = to_raftd_upstream(self->frontd->raftd);
    self->is_pausing = upstream_link(raftd) == NULL;
    if (self->is_pausing) {
        loop_timer_start(self->frontd->loop, &self->pause, PAUSE_MS);
        return;
    }
    self->asked++;
    ++*self->questions;
    self->request = frontd_request_new(self->frontd, question_answered);
    self->request->ud = self;
    self->request->is_session_bound = true;
    upstream_ask(raftd, self->request, &out,
                 backoff_after(self->failures, QUESTION_MS_FIRST, QUESTION_MS_MAX));
}

static void pause_end(struct wheel_timer *timer, void *ud)
{
    struct amqp_fresh *self = ud;
    (void) timer;
    self->is_pausing = false;
    if (!list_is_empty(&self->waiters)) {
        ask(self);
    }
}

uint64_t amqp_fresh_mark(const struct amqp_fresh *self)
{
    return self->asked + 1;
}

bool amqp_fresh_has(struct amqp_fresh *self, uint64_t mark, struct amqp_fresh_waiter *waiter)
{
    /* A catalogue that is reloaded may come from a raftd that lags. */
    if (mark <= self->confirmed && self->revision <= catalog_revision(self->frontd->catalog)) {
        return true;
    }
    list_move_back(&self->waiters, &waiter->link);
    if (self->request == NULL && !self->is_pausing) {
        ask(self);
    }
    return false;
}

/* --- holds --- */

/* Each publish to an exchange passes here, so the relay is looked up once for each revision. */
static bool is_on_hold(const struct catalog *catalog, struct amqp_fresh_waiter *waiter)
{
    uint64_t revision = catalog_revision(catalog);
    if (revision == 0 || revision != waiter->free_revision) {
        const struct catalog_stream *relay =
            session_stream(waiter->client->session, span_of(AMQP_RELAY_STREAM));
        if (relay != NULL && stream_spec_view(relay->spec).awaits.size != 0) {
            return true;
        }
        waiter->free_revision = revision;
    }
    return cluster_hold_stops_routing(catalog_mode(catalog));
}

static void wake_held(struct wheel_timer *timer, void *ud)
{
    struct amqp_fresh *self = ud;
    (void) timer;
    LIST_POP_EACH (struct amqp_fresh_waiter, waiter, &self->held, link) {
        gateway_wake(waiter->client);
    }
}

bool amqp_fresh_may_route(struct amqp_fresh *self, uint64_t mark, struct amqp_fresh_waiter *waiter)
{
    if (!amqp_fresh_has(self, mark, waiter)) {
        return false;
    }
    if (!is_on_hold(self->frontd->catalog, waiter)) {
        return true;
    }
    list_move_back(&self->held, &waiter->link);
    if (!wheel_timer_is_running(&self->hold_look)) {
        loop_timer_start(self->frontd->loop, &self->hold_look, HOLD_LOOK_MS);
    }
    return false;
}

/* --- life cycle --- */

static void on_end(void *ud)
{
    struct amqp_fresh *self = ud;
    if (self->request != NULL) {
        self->request->ud = NULL;
    }
}

struct amqp_fresh *amqp_fresh_new(struct frontd *frontd, struct owner *owner)
{
    struct amqp_fresh *self = OWNER_NEW(owner, struct amqp_fresh);
    self->frontd = frontd;
    self->questions =
        metrics_counter(daemon_metrics(frontd->context), "railgun_amqp_route_checks_total",
                        "Questions to the catalogue's leader whether the routes here are current.");
    list_init(&self->waiters);
    list_init(&self->held);
    owner_timer(owner, &self->hold_look, wake_held, self);
    owner_timer(owner, &self->pause, pause_end, self);
    owner_on_end(owner, on_end, self);
    return self;
}
