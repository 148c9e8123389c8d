/* watchers: see the header. Owns one struct for each open Watch. */
#include "frontd/stream/watchers.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"
#include "frontd/stream/to_logd.h"
#include "frontd/base/upstream.h"

enum { WATCHERS_SESSION_MAX = 16 };

struct watcher {
    struct list node;
    struct session *session;
    uint32_t channel;
    uint64_t number; /* number for logd; never reused */
    struct buf watch;
    uint64_t corr; /* of the Watch */
    bool is_open;  /* WatchOk was sent */
    uint64_t lost; /* events lost since the client was last told */
};

struct watchers {
    struct frontd *frontd;
    struct list all;
    uint64_t last_number;
    watchers_given_up_fn *on_given_up;
    void *ud;
};

struct watchers *watchers_new(struct owner *owner, struct frontd *frontd)
{
    struct watchers *self = OWNER_NEW(owner, struct watchers);
    self->frontd = frontd;
    list_init(&self->all);
    return self;
}

static struct watcher *watchers_find(const struct watchers *self, const struct session *session,
                                     uint32_t channel)
{
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        if (watcher->session == session && watcher->channel == channel) {
            return watcher;
        }
    }
    return NULL;
}

static struct watcher *watchers_find_number(const struct watchers *self, uint64_t number)
{
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        if (watcher->number == number) {
            return watcher;
        }
    }
    return NULL;
}

bool watchers_has(const struct watchers *self, const struct session *session, uint32_t channel)
{
    return watchers_find(self, session, channel) != NULL;
}

bool watchers_is_empty(const struct watchers *self)
{
    return list_is_empty(&self->all);
}

static void unwatch(struct frontd *frontd, struct upstream *logd, uint64_t number)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_UNWATCH, .subject = number};
    upstream_tell(logd, frontd_request_new(frontd, NULL), &out);
}

static void watcher_remove(struct watchers *self, struct watcher *watcher)
{
    WALK_EACH (struct upstream, logd, to_logd_next, self->frontd->logd) {
        unwatch(self->frontd, logd, watcher->number);
    }
    list_remove(&watcher->node);
    buf_release(&watcher->watch);
    mem_free(watcher);
}

static void watch_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct watchers *self = request->frontd->watchers;
    struct watcher *watcher = watchers_find_number(self, request->consumer);
    if (watcher == NULL) {
        /* The watch was cancelled while logd was asked. A repeat may have followed the Unwatch. */
        if (outcome == BUS_OK && reply->status == 0) {
            unwatch(request->frontd, request->upstream, request->consumer);
        }
        return;
    }
    watcher->is_open = outcome == BUS_OK && reply->status == 0;
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_WATCH_OK);
    if (!watcher->is_open) {
        watcher_remove(self, watcher);
    }
}

static size_t watchers_count(const struct watchers *self, const struct session *session)
{
    size_t count = 0;
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        count += watcher->session == session;
    }
    return count;
}

/* Ask a logd for the events of the streams that it leads. */
static void watcher_ask(const struct watcher *self, struct request *request, struct upstream *logd)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_WATCH,
                               .subject = self->number,
                               .meta = buf_span(&self->watch)};
    request->consumer = self->number;
    if (request->is_session_bound) { /* watchers_logd_up asks again in the next session */
        upstream_ask(logd, request, &out, request->frontd->settings->request_timeout_ms);
    } else {
        to_logd_ask_node(request->frontd->logd, logd, request, &out);
    }
}

int watchers_open(struct watchers *self, struct session *session, const struct frame_view *view)
{
    struct request *request = NULL;
    if (watchers_count(self, session) >= WATCHERS_SESSION_MAX) {
        return frame_refuse(session, view, ERR_QUOTA, "at most 16 watchers a connection");
    }
    if (!to_logd_has_room(self->frontd->logd) || !reach_all(to_logd_reach(self->frontd->logd))) {
        return ERR_AGAIN;
    }
    int result = session_query(session, view, watch_done, &request);
    if (result != 0) {
        return result;
    }
    struct watcher *watcher = MEM_NEW(struct watcher);
    list_init(&watcher->node);
    watcher->session = session;
    watcher->channel = view->channel;
    watcher->corr = view->corr;
    watcher->number = ++self->last_number;
    buf_append(&watcher->watch, view->body);
    /* This replaces a namespace that the client has sent: the last value of a field counts. */
    pb_append_bytes(&watcher->watch, WATCH__NAMESPACE, session->namespace_);
    list_push_back(&self->all, &watcher->node);
    size_t cursor = 0;
    struct upstream *logd = to_logd_next(self->frontd->logd, &cursor);
    watcher_ask(watcher, request, logd);
    while ((logd = to_logd_next(self->frontd->logd, &cursor)) != NULL) {
        if (upstream_link(logd) != NULL) { /* other logds are asked when they are connected */
            /* It has no client, which gets only the first logd's answer. */
            request = frontd_request_new(self->frontd, session_pass_answer);
            request->is_session_bound = true;
            watcher_ask(watcher, request, logd);
        }
    }
    return 0;
}

bool watchers_cancel(struct watchers *self, struct session *session, uint32_t channel)
{
    struct watcher *watcher = watchers_find(self, session, channel);
    if (watcher == NULL) {
        return false;
    }
    watcher_remove(self, watcher);
    return true;
}

void watchers_session_closed(struct watchers *self, struct session *session)
{
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        if (watcher->session == session) {
            watcher_remove(self, watcher);
        }
    }
}

static void watcher_deny(const struct watcher *self)
{
    if (!self->is_open) {
        session_send_error(self->session, self->channel, self->corr, ERR_DENIED, AUTH_RIGHT_LOST);
        return;
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, cancel, WITH(code, (uint32_t) -ERR_DENIED),
               WITH(detail, span_of(AUTH_RIGHT_LOST)));
    session_send(self->session, self->channel, 0, RAILGUN__FRAME__BODY_CANCEL, buf_span(&body));
}

void watchers_check_rights(struct watchers *self, const struct session *session)
{
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        if (watcher->session != session ||
            session_is_marked(session, watcher->corr, SESSION_CORR_OWN)) {
            continue;
        }
        struct watch_view watch = watch_view(buf_span(&watcher->watch));
        struct span streams = watch.stream.size != 0 ? watch.stream : span_of("#");
        if (!auth_still_allows(session, ACCESS_SUB, streams, watch.group)) {
            watcher_deny(watcher);
            watcher_remove(self, watcher);
        }
    }
}

/* --- the watcher 0 of a NATS gateway --- */

static void given_up_ask(const struct watchers *self, struct upstream *logd)
{
    struct watcher gateway = {0};
    if (self->on_given_up != NULL && self->frontd->is_ready && upstream_link(logd) != NULL) {
        struct request *request = frontd_request_new(self->frontd, session_pass_answer);
        request->is_session_bound = true;
        pb_append_bytes(&gateway.watch, WATCH__NAMESPACE, span_of("")); /* so it gets no Events */
        watcher_ask(&gateway, request, logd);
        buf_release(&gateway.watch);
    }
}

void watchers_ask_given_up(const struct watchers *self)
{
    WALK_EACH (struct upstream, logd, to_logd_next, self->frontd->logd) {
        given_up_ask(self, logd);
    }
}

void watchers_follow_given_up(struct watchers *self, watchers_given_up_fn *on_given_up, void *ud)
{
    self->on_given_up = on_given_up;
    self->ud = ud;
    if (on_given_up != NULL) {
        watchers_ask_given_up(self);
    }
}

void watchers_on_given_up(const struct watchers *self, const struct bus_message *message)
{
    if (self->on_given_up != NULL) {
        self->on_given_up(self->ud, message);
    }
}

/* --- events --- */

static void watcher_tell_lost(struct watcher *self, const char *detail)
{
    LOCAL_BUF(events);
    VIEW_WRITE(&events, events,
               WITH_MESSAGE(events, event, WITH(type, RAILGUN__EVENT__TYPE__LOST),
                            .count = self->lost, WITH(detail, span_of(detail))));
    session_send(self->session, self->channel, 0, RAILGUN__FRAME__BODY_EVENTS, buf_span(&events));
    self->lost = 0;
}

void watchers_on_events(struct watchers *self, const struct bus_message *message)
{
    struct watcher *watcher = watchers_find_number(self, message->subject);
    if (watcher == NULL) {
        return;
    }
    struct session *session = watcher->session;
    uint64_t room = self->frontd->settings->outbound_bytes_max / 2;
    if (conn_outbound_bytes(session->conn) + message->meta.size > room) {
        watcher->lost += events_view(message->meta).events.count;
        return;
    }
    if (watcher->lost != 0) {
        watcher_tell_lost(watcher, "they were not read in time");
    }
    session_send(session, watcher->channel, 0, RAILGUN__FRAME__BODY_EVENTS, message->meta);
}

static void rewatch_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct watchers *self = request->frontd->watchers;
    struct watcher *watcher = watchers_find_number(self, request->consumer);
    if (watcher == NULL || outcome != BUS_OK || reply->status != 0) {
        return; /* the watch was cancelled, or logd is gone again and is asked when it is back */
    }
    watcher_tell_lost(watcher, "logd was not reachable: events may be missing");
}

void watchers_logd_up(struct watchers *self, struct upstream *logd)
{
    given_up_ask(self, logd);
    LIST_EACH (struct watcher, watcher, &self->all, node) {
        if (!watcher->is_open) {
            continue; /* the watcher's first request is still queued */
        }
        struct request *request = frontd_request_new(self->frontd, rewatch_done);
        request->is_session_bound = true;
        watcher_ask(watcher, request, logd);
    }
}
