/* upstream: see the header. Owns queued and sent requests until their outcome. Must never reorder
 * requests, nor let clients make the queue grow beyond its limit. */
#include "frontd/base/upstream.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/bus/nodes.h"

enum {
    PARKED_COUNT_MAX = 65536,
    /* a smaller slice is copied, as it would keep a much larger read buffer in memory */
    PARKED_COPY_BELOW = 64 << 10,
    PARKED_OVERHEAD = 256, /* memory of a queued request besides its body */
};

struct queued {
    uint64_t count;
    uint64_t bytes;
    bool wants_room;
};

struct upstream {
    struct upstream_options options;
    struct bus_peer *peer;       /* NULL while it rests, and when the bus is closed */
    const struct bus_link *link; /* the last link that came up; only compared, never dereferenced */
    struct list queue;           /* list of struct request, in the order of asking */
    struct list in_flight;       /* list of struct request: sent, but without an outcome */
    uint64_t count;
    /* What is queued, apart from requests that have a share: */
    struct queued general;
    struct queued of_session; /* requests that are bound to the session */
    uint64_t unknown_count;
    uint64_t away_ms;         /* when the last link was lost, or the first one was wanted */
    bool is_closed;           /* the bus is */
    struct wheel_timer timer; /* the deadline of the first request in the queue */
};

static void upstream_timer_fire(struct wheel_timer *timer, void *ud);

struct upstream *upstream_new(const struct upstream_options *options)
{
    struct upstream *self = MEM_NEW(struct upstream);
    self->options = *options;
    self->away_ms = loop_now_ms(options->loop);
    list_init(&self->queue);
    list_init(&self->in_flight);
    wheel_timer_init(&self->timer, upstream_timer_fire, self);
    self->peer = options->node == 0
                     ? bus_connect(options->bus, options->daemon)
                     : bus_connect_node(options->bus, options->node, options->daemon);
    return self;
}

void upstream_use_node(struct upstream *self, uint32_t node)
{
    upstream_rest(self);
    self->options.node = node;
    self->peer = NULL;
    self->link = NULL; /* on_up sets the new link */
}

void upstream_rest(struct upstream *self)
{
    if (self->options.node != 0) {
        bus_peer_rest(self->peer);
        self->peer = NULL;
    }
}

void upstream_wake(struct upstream *self)
{
    if (!self->is_closed) {
        self->away_ms = loop_now_ms(self->options.loop);
        self->peer = bus_connect_node(self->options.bus, self->options.node, self->options.daemon);
    }
}

bool upstream_rests(const struct upstream *self)
{
    return self->peer == NULL;
}

static uint64_t upstream_now_ms(const struct upstream *self)
{
    return loop_now_ms(self->options.loop);
}

/* End the request with `outcome`. */
static void upstream_end(struct upstream *self, struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    if (outcome == BUS_UNKNOWN) {
        self->unknown_count++;
    }
    request->is_answered = outcome == BUS_OK && reply->status != ERR_NOT_LEADER;
    if (request->done != NULL) {
        request->done(request, outcome, reply);
    }
    if (!request->is_held) {
        self->options.on_end(self->options.ud, request);
    }
}

static uint64_t request_cost(const struct request *request)
{
    return PARKED_OVERHEAD + request->meta.size + request->body.bytes.size;
}

static struct queued *queued_of(struct upstream *self, const struct request *request)
{
    return request->is_session_bound ? &self->of_session : &self->general;
}

static void upstream_unpark(struct upstream *self, struct request *request)
{
    struct queued *queued = queued_of(self, request);
    list_remove(&request->of_queue);
    self->count--;
    if (request->share != NULL) {
        return;
    }
    queued->count--;
    queued->bytes -= request_cost(request);
    if (queued->wants_room && queued->bytes < self->options.parked_bytes_max / 2 &&
        queued->count < PARKED_COUNT_MAX / 2) {
        queued->wants_room = false;
        self->options.on_room(self->options.ud);
    }
}

void upstream_bus_closed(struct upstream *self)
{
    INVARIANT(list_is_empty(&self->in_flight)); /* the bus has ended every request */
    self->peer = NULL;
    self->is_closed = true;
}

void upstream_destroy(struct upstream **self)
{
    struct upstream *upstream = *self;
    *self = NULL;
    if (upstream == NULL) {
        return;
    }
    while (!list_is_empty(&upstream->queue)) {
        struct request *request = LIST_ENTRY(upstream->queue.next, struct request, of_queue);
        upstream_unpark(upstream, request);
        upstream_end(upstream, request, BUS_FAILED, NULL);
    }
    LIST_POP_EACH (struct request, request, &upstream->in_flight, of_queue) {
        bus_request_cancel(upstream->options.bus, request->bus_id);
        upstream_end(upstream, request, BUS_UNKNOWN, NULL);
    }
    wheel_cancel(loop_wheel(upstream->options.loop), &upstream->timer);
    mem_free(upstream);
}

const char *upstream_name(const struct upstream *self)
{
    return self->options.daemon;
}

uint32_t upstream_node(const struct upstream *self)
{
    return self->options.node;
}

struct bus_link *upstream_link(const struct upstream *self)
{
    return self->peer != NULL ? bus_peer_link(self->peer) : NULL;
}

bool upstream_is_away(const struct upstream *self, uint64_t ms)
{
    return !upstream_rests(self) && self->link == NULL &&
           upstream_now_ms(self) >= self->away_ms + ms;
}

bool upstream_is_near(const struct upstream *self, uint64_t ms)
{
    return !upstream_rests(self) && !upstream_is_away(self, ms);
}

bool upstream_is(const struct upstream *self, const struct bus_link *link)
{
    return link != NULL && link == self->link;
}

bool upstream_notice(struct upstream *self, const struct bus_link *link)
{
    if (link == NULL || link != upstream_link(self)) {
        return false;
    }
    self->link = link;
    return true;
}

static bool queued_has_room(const struct upstream *self, struct queued *queued)
{
    bool has_room =
        queued->bytes < self->options.parked_bytes_max && queued->count < PARKED_COUNT_MAX;
    if (!has_room) {
        queued->wants_room = true;
    }
    return has_room;
}

bool upstream_has_room(struct upstream *self)
{
    return queued_has_room(self, &self->general);
}

bool upstream_has_session_room(struct upstream *self)
{
    return queued_has_room(self, &self->of_session);
}

bool upstream_is_idle(const struct upstream *self)
{
    return self->link == NULL && !upstream_has_requests(self);
}

bool upstream_has_requests(const struct upstream *self)
{
    return self->count != 0 || !list_is_empty(&self->in_flight);
}

uint64_t upstream_parked_count(const struct upstream *self)
{
    return self->count;
}

uint64_t upstream_unknown_count(const struct upstream *self)
{
    return self->unknown_count;
}

static void upstream_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct request *request = ud;
    list_remove(&request->of_queue);
    request->bus_id = 0;
    upstream_end(request->upstream, request, outcome, reply);
}

/* Hand the request to the bus. Returns 0; ERR_AGAIN or ERR_CLOSED if it cannot be sent now; or
 * ERR_TOO_LARGE if it can never be sent. */
static int upstream_send(struct upstream *self, struct request *request,
                         const struct bus_outgoing *out)
{
    struct bus_link *link = upstream_link(self);
    if (request->done == NULL) {
        return bus_event(link, out);
    }
    uint64_t waited_ms = upstream_now_ms(self) - request->asked_ms;
    uint64_t timeout_ms = request->timeout_ms > waited_ms ? request->timeout_ms - waited_ms : 1;
    return bus_request(link, out, timeout_ms, upstream_done, request, &request->bus_id);
}

static void upstream_sent(struct upstream *self, struct request *request)
{
    if (request->done != NULL) {
        list_push_back(&self->in_flight, &request->of_queue);
    } else {
        self->options.on_end(self->options.ud, request);
    }
}

static void upstream_watch_first(struct upstream *self)
{
    if (list_is_empty(&self->queue)) {
        wheel_cancel(loop_wheel(self->options.loop), &self->timer);
        return;
    }
    const struct request *first = LIST_ENTRY(self->queue.next, struct request, of_queue);
    wheel_add(loop_wheel(self->options.loop), &self->timer,
              first->asked_ms + *self->options.request_timeout_ms);
}

void request_copy_body(struct request *request)
{
    struct slice *body = &request->body;
    struct payload *copy = body->bytes.size != 0 && body->bytes.size < PARKED_COPY_BELOW &&
                                   payload_span(body->owner).size > body->bytes.size
                               ? payload_copy(body->bytes)
                               : NULL;
    if (copy != NULL) {
        slice_release(body);
        *body = (struct slice){copy, payload_span(copy)};
    }
}

static void upstream_park(struct upstream *self, struct request *request,
                          const struct bus_outgoing *out)
{
    if (!request->is_kept) {
        request->type = out->type;
        request->subject = out->subject;
        request->expires = out->expires;
        buf_append(&request->meta, out->meta);
        request->body = slice_ref(&out->body);
    }
    request_copy_body(request);
    bool is_first = list_is_empty(&self->queue);
    list_push_back(&self->queue, &request->of_queue);
    self->count++;
    if (request->share == NULL) {
        queued_of(self, request)->count++;
        queued_of(self, request)->bytes += request_cost(request);
    }
    if (is_first) {
        upstream_watch_first(self);
    }
}

static void upstream_put(struct upstream *self, struct request *request,
                         const struct bus_outgoing *out)
{
    request->upstream = self;
    request->asked_ms = upstream_now_ms(self);
    int result = ERR_AGAIN;
    if (list_is_empty(&self->queue)) {
        result = upstream_send(self, request, out);
    }
    if (result != 0) {
        upstream_park(self, request, out);
    } else {
        upstream_sent(self, request);
    }
}

void upstream_ask(struct upstream *self, struct request *request, const struct bus_outgoing *out,
                  uint64_t timeout_ms)
{
    INVARIANT(request->done != NULL);
    request->timeout_ms = timeout_ms;
    upstream_put(self, request, out);
}

void upstream_recall(struct upstream *self, struct request *request)
{
    if (request->bus_id != 0) {
        bus_request_cancel(self->options.bus, request->bus_id);
        list_remove(&request->of_queue);
        request->bus_id = 0;
    } else {
        upstream_unpark(self, request);
        upstream_watch_first(self);
    }
}

void upstream_abandon(struct upstream *self, struct request *request)
{
    upstream_recall(self, request);
    upstream_end(self, request, BUS_UNKNOWN, NULL);
}

void upstream_tell(struct upstream *self, struct request *request, const struct bus_outgoing *out)
{
    INVARIANT(request->done == NULL);
    request->is_session_bound = true;
    upstream_put(self, request, out);
}

void upstream_ready(struct upstream *self)
{
    while (!list_is_empty(&self->queue)) {
        struct request *request = LIST_ENTRY(self->queue.next, struct request, of_queue);
        struct bus_outgoing out = request_outgoing(request);
        bool is_late = request->done != NULL && !request->is_session_bound &&
                       upstream_now_ms(self) >= request->asked_ms + request->timeout_ms;
        int result = is_late ? ERR_TIMEOUT : upstream_send(self, request, &out);
        if (result == ERR_AGAIN || result == ERR_CLOSED) {
            break;
        }
        upstream_unpark(self, request);
        if (result != 0) {
            upstream_end(self, request, BUS_FAILED, NULL);
            continue;
        }
        if (!request->is_kept) {
            slice_release(&request->body); /* the bus has its own reference */
        }
        upstream_sent(self, request);
    }
    upstream_watch_first(self);
}

void upstream_down(struct upstream *self)
{
    struct list due;
    self->link = NULL;
    self->away_ms = upstream_now_ms(self);
    list_init(&due);
    LIST_EACH (struct request, request, &self->queue, of_queue) {
        if (request->is_session_bound) {
            upstream_unpark(self, request);
            list_push_back(&due, &request->of_queue);
        }
    }
    LIST_POP_EACH (struct request, each, &due, of_queue) {
        upstream_end(self, each, BUS_UNKNOWN, NULL);
    }
    upstream_watch_first(self);
}

static void upstream_timer_fire(struct wheel_timer *timer, void *ud)
{
    struct upstream *self = ud;
    uint64_t now_ms = upstream_now_ms(self);
    (void) timer;
    while (!list_is_empty(&self->queue)) {
        struct request *request = LIST_ENTRY(self->queue.next, struct request, of_queue);
        if (now_ms < request->asked_ms + *self->options.request_timeout_ms) {
            break;
        }
        upstream_unpark(self, request);
        upstream_end(self, request, BUS_FAILED, NULL);
    }
    upstream_watch_first(self);
}
