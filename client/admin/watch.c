/* watch: follows events and queues them for pulling. Owns the watches. The queue is bounded: events
 * that do not fit are dropped and counted. */
#include "client/admin/watch.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/channel.h"
#include "client/conn/conn.h"
#include "common/wire/client.view.h"

enum {
    WATCH_QUEUE_BYTES_MAX = 1 << 20,
};

struct news {
    struct list node;
    struct slice body; /* events from one frame; empty: the connection was lost here */
};

struct rg_watch {
    struct channel channel;
    struct rg_client *client;
    struct buf request;
    struct list queue; /* struct news */
    size_t queued_bytes;
    uint64_t lost;      /* events that did not fit and are not reported yet */
    struct news *taken; /* used by the thread that pulls */
    struct view_list rest;
    Railgun__Event *event; /* the last event that was returned */
};

static void watch_encode(struct channel *channel, struct buf *out)
{
    buf_append(out, buf_span(&LIST_ENTRY(channel, struct rg_watch, channel)->request));
}

static void watch_put(struct rg_watch *self, struct slice body)
{
    struct news *news = MEM_NEW(struct news);
    news->body = body;
    self->queued_bytes += body.bytes.size;
    list_push_back(&self->queue, &news->node);
    (void) pthread_cond_broadcast(&self->channel.changed);
}

static void watch_attached(struct channel *channel, struct span answer)
{
    struct rg_watch *self = LIST_ENTRY(channel, struct rg_watch, channel);
    (void) answer;
    bool is_noted = !list_is_empty(&self->queue) &&
                    LIST_ENTRY(self->queue.previous, struct news, node)->body.bytes.size == 0;
    if (channel->was_up && !is_noted) {
        watch_put(self, (struct slice){0});
    }
}

static const struct channel_kind watch_kind = {
    .request = RAILGUN__FRAME__BODY_WATCH,
    .answer = RAILGUN__FRAME__BODY_WATCH_OK,
    .encode = watch_encode,
    .attached = watch_attached,
};

/* --- events --- */

int watches_events(struct rg_client *client, uint32_t channel, struct span body)
{
    struct channel *found = channel_find(client, channel);
    if (found == NULL || found->kind != &watch_kind) {
        return 0; /* the watch was closed before this arrived */
    }
    struct rg_watch *self = LIST_ENTRY(found, struct rg_watch, channel);
    if (scan_check(body, &railgun__events__descriptor, &scan_own) != 0) {
        return ERR_PROTOCOL;
    }
    if (self->queued_bytes + body.size > WATCH_QUEUE_BYTES_MAX) {
        self->lost += events_view(body).events.count;
        return 0;
    }
    if (body.size != 0) {
        watch_put(self, session_keep(client, body));
    }
    return 0;
}

static void news_free(struct news *news)
{
    slice_release(&news->body);
    mem_free(news);
}

static void watch_free(struct rg_watch *self)
{
    LIST_POP_EACH (struct news, news, &self->queue, node) {
        news_free(news);
    }
    if (self->taken != NULL) {
        news_free(self->taken);
    }
    SCAN_FREE(&self->event);
    buf_release(&self->request);
    channel_release(&self->channel);
    mem_free(self);
}

int rg_watch_open(struct rg_client *client, const char *stream, const char *group,
                  struct rg_watch **ret_watch)
{
    int result = client_check_blocking(client, "rg_watch_open");
    if (result < 0) {
        return result;
    }
    if (ret_watch == NULL) {
        return error_note(ERR_USAGE, "rg_watch_open: ret_watch is NULL");
    }
    result = group != NULL && stream == NULL
                 ? error_note(ERR_BAD_REQUEST, "rg_watch_open: a group needs its stream")
                 : error_check_names(stream, group);
    if (result < 0) {
        return result;
    }
    struct rg_watch *self = MEM_NEW(struct rg_watch);
    channel_init(&self->channel, client, &watch_kind);
    self->client = client;
    list_init(&self->queue);
    Railgun__Watch request = {MESSAGE(watch), .stream = borrowed(stream), .group = borrowed(group)};
    scan_pack(&self->request, &request.base);
    result = channel_open(&self->channel);
    if (result < 0) {
        watch_free(self);
    } else {
        *ret_watch = self;
    }
    return result;
}

/* Take the events of the next frame, waiting for one. Returns 0, or ERR_AGAIN or ERR_CLOSED, noted
 * for rg_last_error. */
static int watch_take(struct rg_watch *self, uint32_t timeout_ms, uint64_t *ret_lost)
{
    struct rg_client *client = self->client;
    uint64_t until_us = client_now_us() + (uint64_t) timeout_ms * 1000;
    int result = 0;
    client_lock(client);
    while (list_is_empty(&self->queue) && self->lost == 0 && result == 0) {
        result = channel_wait(&self->channel, until_us);
    }
    struct list *node = result == 0 ? list_pop_front(&self->queue) : NULL;
    *ret_lost = 0;
    if (node != NULL) {
        self->taken = LIST_ENTRY(node, struct news, node);
        self->rest = events_view(self->taken->body.bytes).events;
        self->queued_bytes -= self->taken->body.bytes.size;
    } else if (result == 0) {
        *ret_lost = self->lost;
        self->lost = 0;
    }
    client_unlock(client);
    return result;
}

static struct rg_watch_event event_of(const Railgun__Event *event)
{
    return (struct rg_watch_event){
        .type = (enum rg_watch_event_type) event->type,
        .ts_us = event->ts_us,
        .stream = or_empty(event->stream),
        .group = or_empty(event->group),
        .first = event->range != NULL ? event->range->first : 0,
        .last = event->range != NULL ? event->range->last : 0,
        .count = event->count,
        .epoch = event->epoch,
        .consumer = or_empty(event->consumer),
        .detail = or_empty(event->detail),
    };
}

static struct rg_watch_event event_lost(uint64_t count, const char *detail)
{
    return (struct rg_watch_event){.type = RG_WATCH_LOST,
                                   .stream = "",
                                   .group = "",
                                   .count = count,
                                   .consumer = "",
                                   .detail = detail};
}

int rg_watch_next(struct rg_watch *watch, uint32_t timeout_ms, struct rg_watch_event *ret_event)
{
    if (watch == NULL || ret_event == NULL) {
        return error_note(ERR_USAGE, "rg_watch_next: an argument is NULL");
    }
    int checked = client_check(watch->client, "rg_watch_next");
    if (checked < 0) {
        return checked;
    }
    for (;;) {
        for (struct span event; view_next_bytes(&watch->rest, &event);) {
            SCAN_FREE(&watch->event);
            if (SCAN_UNPACK(event, railgun__event, &watch->event) == 0) {
                *ret_event = event_of(watch->event);
                return 0;
            }
        }
        if (watch->taken != NULL) {
            news_free(watch->taken);
            watch->taken = NULL;
            watch->rest = (struct view_list){0};
        }
        uint64_t lost = 0;
        int result = watch_take(watch, timeout_ms, &lost);
        if (result < 0) {
            return result;
        }
        if (lost != 0) {
            *ret_event = event_lost(lost, "they were not read in time");
            return 0;
        }
        if (watch->taken == NULL || watch->taken->body.bytes.size == 0) {
            *ret_event = event_lost(0, "the connection was lost: events may be missing");
            return 0;
        }
    }
}

const char *rg_watch_event_name(enum rg_watch_event_type type)
{
    const ProtobufCEnumValue *value =
        protobuf_c_enum_descriptor_get_value(&railgun__event__type__descriptor, (int) type);
    return value != NULL ? value->name : "UNKNOWN";
}

void rg_watch_close(struct rg_watch **watch)
{
    if (watch == NULL || *watch == NULL) {
        return;
    }
    struct rg_watch *self = *watch;
    struct rg_client *client = self->client;
    *watch = NULL;
    if (client->is_forked) {
        return;
    }
    client_lock(client);
    if (self->channel.state == CHANNEL_UP) {
        channel_cancel(&self->channel);
    }
    channel_remove(&self->channel);
    client_unlock(client);
    watch_free(self);
}
