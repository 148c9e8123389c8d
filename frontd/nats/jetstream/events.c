/* events: publishes the server's own messages, which belong to no connection. Owns those that wait
 * for a route. Must never delay a client: if too many wait, new ones are dropped and counted. */
#include "frontd/nats/jetstream/private.h"

#include "common/access/guest_rules.h"
#include "common/base/name.h"
#include "common/base/topic.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/to_logd.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/switch/switch.h"

enum { WAITING_BYTES_MAX = 16 << 20, WAIT_MS = 15000, RETRY_MS = 2 };

struct event {
    struct list link;
    const char *mark;
    uint64_t until_ms;
    struct buf namespace_;
    struct buf subject;
    struct buf bytes; /* a batch to store, or the field of an EsMessage */
};

struct denied {
    struct list link;
    const Railgun__User *user;
};

struct jet_events {
    struct jetstream *shared;
    struct list to_store;
    struct list to_route;
    uint64_t bytes;
    uint64_t *dropped;
    struct list denied; /* the users with deny rules for streams */
    uint64_t users_serial;
    struct wheel_timer timer;
};

/* Returns false while the route is not known. *ret_route is NULL if nobody subscribes. */
static bool route_find(struct frontd *frontd, struct span namespace_, struct span topic,
                       const struct route **ret_route)
{
    struct exchange *exchange = NULL;
    enum routes_result result = ROUTES_BAD_TOPIC;
    if (exchanges_ref(frontd->exchanges, namespace_, span_of(""), &exchange) == 0) {
        result = routes_find(frontd->routes, exchange, topic, ret_route);
        exchanges_unref(frontd->exchanges, &exchange);
    }
    if (result != ROUTES_FOUND || ((*ret_route)->entities == 0 && (*ret_route)->error == 0)) {
        *ret_route = NULL;
    }
    return result != ROUTES_WAIT;
}

bool jet_is_watched(struct jetstream *shared, struct span namespace_, const char *mark)
{
    const struct route *route = NULL;
    return !route_find(shared->frontd, namespace_, span_of(mark), &route) || route != NULL;
}

bool jet_event_is_wanted(struct jetstream *shared, struct span namespace_, struct span subject)
{
    return jet_is_watched(shared, namespace_, SCREEN_ADVISORIES) ||
           jet_index_event(shared, namespace_, subject).size != 0;
}

/* --- which stream may store an advisory --- */

static void denied_forget(struct jet_events *self)
{
    LIST_POP_EACH (struct denied, one, &self->denied, link) {
        mem_free(one);
    }
}

static void denied_learn(struct jet_events *self, const struct users *users)
{
    denied_forget(self);
    for (size_t i = 0; i < users_count(users); i++) {
        const Railgun__User *user = users_at(users, i);
        if (rules_have_deny(users_rules(users, user), RULES_STREAM) ||
            guest_rules_have_deny(user)) {
            struct denied *one = MEM_NEW(struct denied);
            one->user = user;
            list_push_back(&self->denied, &one->link);
        }
    }
}

struct span jet_event_stream(struct jetstream *shared, struct span namespace_, struct span subject)
{
    struct jet_events *self = shared->events;
    const struct catalog *catalog = shared->frontd->catalog;
    struct span stream = jet_index_event(shared, namespace_, subject);
    /* programs find their failed jobs by these two: see named_rules_given_up_denial */
    if (stream.size == 0 || span_begins_with(subject, span_of(ADVISORY_TERMINATED)) ||
        span_begins_with(subject, span_of(ADVISORY_SPENT))) {
        return stream;
    }
    if (self->users_serial != catalog_users_serial(catalog)) {
        self->users_serial = catalog_users_serial(catalog);
        denied_learn(self, catalog_users(catalog));
    }
    LIST_EACH (const struct denied, one, &self->denied, link) {
        struct rights rights = rights_in_namespace(catalog_users(catalog), one->user, namespace_);
        struct named_rules rules = {rights.rules, catalog, namespace_, false};
        bool would_leak =
            (named_rules_verbs(rules, rights.verbs, stream) & (ACCESS_SUB | ACCESS_CONSUME)) != 0 &&
            !screen_allows_event(rules, rights.verbs, subject);
        rights_release(&rights);
        if (would_leak) {
            ++*self->dropped;
            return (struct span){0};
        }
    }
    return stream;
}

/* --- the queues --- */

static uint64_t size_of(const struct event *event)
{
    return sizeof(*event) + event->subject.size + event->bytes.size;
}

static void event_add(struct jet_events *self, struct list *queue, struct event *event,
                      struct span namespace_)
{
    struct loop *loop = self->shared->frontd->loop;
    event->until_ms = loop_now_ms(loop) + WAIT_MS;
    buf_append(&event->namespace_, namespace_);
    self->bytes += size_of(event);
    list_push_back(queue, &event->link);
    loop_timer_ensure(loop, &self->timer, 0);
}

static void event_free(struct jet_events *self, struct event *event)
{
    self->bytes -= size_of(event);
    list_remove(&event->link);
    buf_release(&event->namespace_);
    buf_release(&event->subject);
    buf_release(&event->bytes);
    mem_free(event);
}

static void message_append(struct buf *out, const struct nats_message *message)
{
    LOCAL_BUF(topic);
    LOCAL_BUF(headers);
    LOCAL_BUF(reply);
    if (topic_check(message->subject) != NULL) {
        nats_fold(message->subject, &topic, &headers);
    } else {
        buf_append(&topic, message->subject);
    }
    (void) nats_headers_read(message->headers, &headers); /* it takes those that are valid */
    if (message->reply.size != 0 && topic_check(message->reply) == NULL) {
        buf_append_byte(&reply, TOPIC_REPLY_PREFIX);
        buf_append(&reply, message->reply);
    }
    es_append(out, buf_span(&topic), message->payload, (struct span){0}, buf_span(&headers),
              buf_span(&reply));
}

bool jet_events_overflow(struct jetstream *shared, uint64_t count)
{
    bool is_full = shared->events->bytes > WAITING_BYTES_MAX;
    *shared->events->dropped += is_full ? count : 0;
    return is_full;
}

void jet_event_send(struct jetstream *shared, struct span namespace_, const char *mark,
                    const struct nats_message *message)
{
    const struct span none = {0};
    struct jet_events *self = shared->events;
    const struct route *route = NULL;
    if (jet_events_overflow(shared, 1)) {
        return;
    }
    if (strcmp(mark, SCREEN_ADVISORIES) == 0 &&
        jet_index_event(shared, namespace_, message->subject).size != 0) {
        struct event *event = MEM_NEW(struct event);
        buf_append(&event->subject, message->subject);
        batch_append(&event->bytes, message->payload, none, message->subject, none);
        event_add(self, &self->to_store, event, namespace_);
    }
    if (!route_find(shared->frontd, namespace_, span_of(mark), &route) || route != NULL) {
        struct event *event = MEM_NEW(struct event);
        event->mark = mark;
        message_append(&event->bytes, message);
        event_add(self, &self->to_route, event, namespace_);
        if (route != NULL) { /* start the lookup */
            (void) route_find(shared->frontd, namespace_, messages_topic(buf_span(&event->bytes)),
                              &route);
        }
    }
}

/* --- sending --- */

static void stored(struct request *request, enum bus_outcome outcome,
                   const struct bus_message *reply)
{
    uint64_t *dropped = request->ud;
    *dropped += outcome != BUS_OK || reply->status != 0;
}

static void store(const struct jet_events *self, const struct event *event)
{
    struct frontd *frontd = self->shared->frontd;
    struct span namespace_ = buf_span(&event->namespace_);
    struct span name = jet_event_stream(self->shared, namespace_, buf_span(&event->subject));
    const struct catalog_stream *stream =
        name.size != 0 ? catalog_find_stream(frontd->catalog, namespace_, name) : NULL;
    if (stream == NULL) {
        return;
    }
    struct payload *bytes = payload_copy(buf_span(&event->bytes));
    if (bytes == NULL || stored_is_full(frontd->stored, namespace_)) {
        ++*self->dropped;
    } else {
        struct request *request = frontd_request_new(frontd, stored);
        request->ud = self->dropped;
        to_logd_publish(frontd->logd, request, stream, &(struct publish_view){.atomic = true},
                        &(struct slice){bytes, payload_span(bytes)});
    }
    payload_unref(&bytes);
}

/* Returns false if the event must wait. */
static bool deliver(struct frontd *frontd, const struct event *event)
{
    struct span namespace_ = buf_span(&event->namespace_);
    struct run run = {.messages = buf_span(&event->bytes), .count = 1, .origin = ROUTE_LOCAL};
    const struct route *found = NULL;
    if (!route_find(frontd, namespace_, span_of(event->mark), &found) ||
        (found != NULL && !route_find(frontd, namespace_, messages_topic(run.messages), &found)) ||
        (found != NULL && !switch_has_room(frontd, found))) {
        return false;
    }
    if (found != NULL) {
        struct exchange *exchange = exchanges_find(frontd->exchanges, namespace_, span_of(""));
        struct switch_result result;
        exchange->counts.published++;
        switch_run(frontd, exchange, found, &run, &result);
        run_release(&run);
    }
    return true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct jet_events *self = ud;
    struct frontd *frontd = self->shared->frontd;
    LIST_EACH (struct event, event, &self->to_store, link) {
        store(self, event);
        event_free(self, event);
    }
    LIST_EACH (struct event, event, &self->to_route, link) {
        bool is_sent = deliver(frontd, event);
        if (!is_sent && loop_now_ms(frontd->loop) < event->until_ms) {
            loop_timer_start(frontd->loop, timer, RETRY_MS);
            return;
        }
        *self->dropped += !is_sent;
        event_free(self, event);
    }
}

static void on_end(void *ud)
{
    struct jet_events *self = ud;
    denied_forget(self);
    list_move_all(&self->to_route, &self->to_store);
    LIST_EACH (struct event, event, &self->to_route, link) {
        event_free(self, event);
    }
}

struct jet_events *jet_events_new(struct jetstream *shared, struct owner *owner)
{
    struct jet_events *self = OWNER_NEW(owner, struct jet_events);
    self->shared = shared;
    self->dropped = metrics_counter(
        daemon_metrics(shared->frontd->context), "railgun_nats_advisories_dropped_total",
        "Advisories and watched requests that were not routed or stored.");
    list_init(&self->denied);
    list_init(&self->to_store);
    list_init(&self->to_route);
    owner_timer(owner, &self->timer, on_timer, self);
    owner_on_end(owner, on_end, self);
    return self;
}
