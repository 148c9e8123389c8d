/* events: see the header. Owns the watchers and the events not sent to them yet. These are limited:
 * a watcher that is too slow loses events and is told how many. Must never block anything. */
#include "logd/base/events.h"

#include "common/base/name.h"
#include "common/bus/nodes.h"
#include "common/wire/client.view.h"
#include "logd/base/answer.h"
#include "logd/base/clocks.h"
#include "logd/base/core.h"

enum {
    EVENTS_WATCHERS_MAX = 1000,
    EVENTS_PENDING_MAX = 64 << 10, /* bytes waiting for one watcher */
};

struct watcher {
    struct list node;
    struct bus_link *link;
    uint64_t number; /* number given by the frontd */
    char *namespace_;
    char *stream; /* NULL: all streams */
    char *group;
    struct buf pending; /* Events, encoded */
    uint64_t lost;      /* events lost since the last report of lost events */
    bool is_blocked;
};

struct events {
    struct logd *logd;
    events_path_fn *path_of;
    events_reports_fn *reports;
    struct list watchers;
    size_t count;
    struct buf one; /* the current event, encoded */
};

static void watcher_destroy(struct events *self, struct watcher *watcher)
{
    list_remove(&watcher->node);
    mem_free(watcher->namespace_);
    mem_free(watcher->stream);
    mem_free(watcher->group);
    buf_release(&watcher->pending);
    mem_free(watcher);
    self->count--;
}

static void events_on_end(void *ud)
{
    struct events *self = ud;
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        watcher_destroy(self, watcher);
    }
    buf_release(&self->one);
}

struct events *events_new(struct logd *logd, events_path_fn *path_of, events_reports_fn *reports)
{
    struct events *self = OWNER_NEW(logd->owner, struct events);
    self->logd = logd;
    self->path_of = path_of;
    self->reports = reports;
    list_init(&self->watchers);
    owner_on_end(logd->owner, events_on_end, self);
    return self;
}

/* --- sending --- */

static void event_encode(struct buf *out, uint64_t now_us, struct span stream,
                         const struct event *event)
{
    struct offset_range_view range = {WITH(first, event->first), WITH(last, event->last)};
    buf_reset(out);
    VIEW_WRITE(out, event, WITH(type, (uint32_t) event->type), WITH(ts_us, now_us),
               .stream = stream, .group = event->group,
               .range_view = event->first != 0 ? &range : NULL, .count = event->count,
               .epoch = event->epoch, .consumer = event->consumer, .detail = event->detail);
}

static void watcher_send(struct events *self, struct watcher *watcher)
{
    if (watcher->lost != 0 && watcher->pending.size < EVENTS_PENDING_MAX) {
        event_encode(&self->one, clocks_real_us(self->logd), (struct span){0},
                     &(struct event){.type = RAILGUN__EVENT__TYPE__LOST, .count = watcher->lost});
        pb_append_bytes(&watcher->pending, EVENTS__EVENTS, buf_span(&self->one));
        watcher->lost = 0;
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_EVENTS,
                               .subject = watcher->number,
                               .meta = buf_span(&watcher->pending)};
    int error = bus_event(watcher->link, &out);
    watcher->is_blocked = error == ERR_AGAIN;
    if (error == 0) {
        buf_reset(&watcher->pending);
    }
}

bool events_are_own(const struct events *self, const struct stream *stream)
{
    return self->reports(stream);
}

void events_note(struct events *self, const struct stream *stream, const struct event *event)
{
    if (self->count == 0 || !(event->is_local || events_are_own(self, stream))) {
        return;
    }
    struct span path = self->path_of(stream);
    struct span namespace_ = name_path_namespace(path);
    struct span name = name_path_name(path);
    bool is_encoded = false;
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        if (!span_is(namespace_, watcher->namespace_) ||
            (watcher->stream != NULL && !span_is(name, watcher->stream)) ||
            (watcher->group != NULL && !span_is(event->group, watcher->group))) {
            continue;
        }
        if (!is_encoded) {
            event_encode(&self->one, clocks_real_us(self->logd), name, event);
            is_encoded = true;
        }
        if (watcher->pending.size + self->one.size > EVENTS_PENDING_MAX) {
            watcher->lost++;
        } else {
            pb_append_bytes(&watcher->pending, EVENTS__EVENTS, buf_span(&self->one));
        }
    }
}

struct bus_link *events_gateway(const struct events *self, uint64_t bytes)
{
    struct bus_link *found = NULL;
    LIST_EACH (const struct watcher, watcher, &self->watchers, node) {
        if (watcher->number == 0 && bus_link_has_credit(watcher->link, bytes) &&
            (found == NULL || bus_link_node(watcher->link) == 0)) { /* this node's is best */
            found = watcher->link;
        }
    }
    return found;
}

void events_flush(struct events *self)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        if (!watcher->is_blocked && (watcher->pending.size != 0 || watcher->lost != 0)) {
            watcher_send(self, watcher);
        }
    }
}

/* --- watchers --- */

static struct watcher *watcher_find(const struct events *self, const struct bus_link *link,
                                    uint64_t number)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        if (watcher->link == link && watcher->number == number) {
            return watcher;
        }
    }
    return NULL;
}

static char *text_of(const char *text)
{
    return text != NULL && text[0] != '\0' ? mem_strdup(text) : NULL;
}

void events_handle_watch(const struct request *request)
{
    struct events *self = request->logd->events;
    const Railgun__Watch *watch = request->fields;
    int error = 0;
    if (watcher_find(self, request->link, request->message->subject) != NULL) {
        error = ERR_BAD_REQUEST; /* a frontd must give each watcher its own number */
    } else if (self->count >= EVENTS_WATCHERS_MAX) {
        error = ERR_QUOTA;
    }
    if (error != 0) {
        answer_status(self->logd, request->message->ticket, error);
        return;
    }
    struct watcher *watcher = MEM_NEW(struct watcher);
    list_init(&watcher->node);
    watcher->link = request->link;
    watcher->number = request->message->subject;
    watcher->namespace_ =
        mem_strdup(watch->namespace_ != NULL ? watch->namespace_ : NAME_NAMESPACE);
    watcher->stream = text_of(watch->stream);
    watcher->group = text_of(watch->group);
    list_push_back(&self->watchers, &watcher->node);
    self->count++;
    answer_ok(self->logd, request->message->ticket, request->message->type, (struct span){0}, NULL);
}

void events_handle_unwatch(const struct request *request)
{
    struct events *self = request->logd->events;
    struct watcher *watcher = watcher_find(self, request->link, request->message->subject);
    if (watcher != NULL) {
        watcher_destroy(self, watcher);
    }
}

void events_link_ready(struct events *self, struct bus_link *link)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        if (watcher->link == link) {
            watcher->is_blocked = false;
        }
    }
}

void events_link_down(struct events *self, struct bus_link *link)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, node) {
        if (watcher->link == link) {
            watcher_destroy(self, watcher);
        }
    }
}
