/* to_raftd: see the header. Owns the connection to raftd, and the requests that wait until the
 * catalogue reaches a revision. While raftd is away, the last known catalogue stays in use, and
 * frontd turns to the raftd of another node (standby.h). */
#include "frontd/catalog/to_raftd.h"

#include "common/base/err.h"
#include "common/daemon/freshness.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/barrier.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/catch_up.h"
#include "frontd/catalog/certificates.h"
#include "frontd/catalog/standby.h"
#include "frontd/conn/listener.h"
#include "frontd/base/line.h"

enum {
    WATCH_AGAIN_MS = 1000,
    WATCH_SOON_MS = 50,
    WHEN_MS_MAX = 5000, /* longest wait for a revision */
};

struct to_raftd {
    struct frontd *frontd;
    struct to_raftd_events events;
    struct upstream *own;      /* the raftd of this node */
    struct upstream *upstream; /* the raftd in use */
    struct line line;          /* to the raftd in use */
    struct line own_line;      /* for requests that the raftd of this node answers itself */
    struct standby *standby;
    bool has_switched; /* changes belong to an earlier watch until the new one is answered */
    struct wheel_timer watch_timer;
    bool is_watch_open;  /* the watch was sent, but not answered yet */
    uint64_t nodes_ms;   /* when the list of nodes last arrived */
    struct list waiting; /* held requests, linked by of_queue */
    struct wheel_timer waiting_timer;
};

static void to_raftd_watch(struct to_raftd *self);
static void waiting_fire(struct wheel_timer *timer, void *ud);

static void watch_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    to_raftd_watch(ud);
}

static void begin_session(struct to_raftd *self)
{
    freshness_set_raftd(self->frontd->freshness, upstream_link(self->upstream));
    upstream_ready(self->upstream);
    to_raftd_watch(self);
    barrier_raftd_changed(self->frontd->barrier);
}

static void use_raftd(void *ud, struct upstream *raftd)
{
    struct to_raftd *self = ud;
    if (raftd == self->upstream) {
        return;
    }
    if (raftd == self->own) {
        log_info("the raftd of this node is used again", "revision=%" PRIu64,
                 catalog_revision(self->frontd->catalog));
    } else {
        log_warn("the raftd of this node does not work",
                 "action=\"the raftd of node %" PRIu32 " is used\"", upstream_node(raftd));
    }
    self->upstream = raftd;
    line_aim(&self->line, raftd, 0);
    self->has_switched = true;
    self->is_watch_open = false;
    catalog_unwatched(self->frontd->catalog);
    begin_session(self);
    frontd_retry(self->frontd);
}

struct to_raftd *to_raftd_new(struct frontd *frontd, struct to_raftd_events events)
{
    struct to_raftd *self = MEM_NEW(struct to_raftd);
    self->frontd = frontd;
    self->events = events;
    list_init(&self->waiting);
    wheel_timer_init(&self->watch_timer, watch_fire, self);
    wheel_timer_init(&self->waiting_timer, waiting_fire, self);
    const struct upstream_options options = {
        .loop = frontd->loop,
        .bus = frontd->bus,
        .daemon = "raftd-0",
        .parked_bytes_max = frontd->settings->parked_bytes_max,
        .request_timeout_ms = &frontd->settings->request_timeout_ms,
        .on_room = frontd_retry,
        .on_end = events.on_end,
        .ud = frontd,
    };
    self->upstream = self->own = upstream_new(&options);
    line_init(&self->line, self->own);
    line_init(&self->own_line, self->own);
    frontd->barrier = barrier_new(frontd, &self->upstream);
    frontd->catch_up = catch_up_new(frontd, events.on_change);
    self->standby = standby_new(frontd, self->own, &options, use_raftd, self);
    return self;
}

static void waiting_resume(struct to_raftd *self, bool all)
{
    uint64_t revision = catalog_revision(self->frontd->catalog);
    struct list due;
    list_init(&due);
    LIST_EACH (struct request, request, &self->waiting, of_queue) {
        bool is_late = loop_now_ms(self->frontd->loop) >= request->asked_ms + WHEN_MS_MAX;
        if (all || is_late || request->number <= revision) {
            list_move_back(&due, &request->of_queue);
        }
    }
    LIST_POP_EACH (struct request, request, &due, of_queue) {
        request->is_held = false;
        request->resume(request);
        if (!request->is_held) {
            self->events.on_end(self->frontd, request);
        }
    }
    if (!list_is_empty(&self->waiting)) {
        loop_timer_start(self->frontd->loop, &self->waiting_timer, WHEN_MS_MAX / 10);
    }
}

static void waiting_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    waiting_resume(ud, false);
}

void to_raftd_destroy(struct to_raftd **self)
{
    struct to_raftd *raftd = *self;
    *self = NULL;
    if (raftd == NULL) {
        return;
    }
    struct wheel *wheel = loop_wheel(raftd->frontd->loop);
    line_release(&raftd->line);
    line_release(&raftd->own_line);
    standby_destroy(&raftd->standby);
    upstream_bus_closed(raftd->own);
    upstream_destroy(&raftd->own);
    waiting_resume(raftd, true);
    wheel_cancel(wheel, &raftd->watch_timer);
    wheel_cancel(wheel, &raftd->waiting_timer);
    mem_free(raftd);
}

struct upstream *to_raftd_upstream(const struct to_raftd *self)
{
    return self->upstream;
}

struct upstream *to_raftd_own(const struct to_raftd *self)
{
    return self->own;
}

uint64_t to_raftd_nodes_ms(const struct to_raftd *self)
{
    return self->nodes_ms;
}

bool to_raftd_has_room(struct to_raftd *self)
{
    return upstream_has_room(self->upstream) && lines_have_room(self->frontd->lines);
}

void to_raftd_ask(struct to_raftd *self, struct request *request, uint16_t type, struct span meta)
{
    struct bus_outgoing out = {.type = type, .meta = meta};
    if (!request->is_session_bound) {
        uint32_t op = type == RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER ? cluster_view(meta).op : 0;
        bool is_local = op == RAILGUN__CLUSTER__OP__STATUS || op == RAILGUN__CLUSTER__OP__RECOVER;
        line_ask(is_local ? &self->own_line : &self->line, request, &out, 0);
        return;
    }
    bool is_about_node = type == RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN;
    upstream_ask(is_about_node ? self->own : self->upstream, request, &out,
                 self->frontd->settings->request_timeout_ms);
}

void to_raftd_when(struct to_raftd *self, struct request *request, uint64_t revision)
{
    request_hold(request);
    request->number = revision;
    request->asked_ms = loop_now_ms(self->frontd->loop);
    list_push_back(&self->waiting, &request->of_queue);
    bool is_reached = revision <= catalog_revision(self->frontd->catalog);
    loop_timer_start(self->frontd->loop, &self->waiting_timer, is_reached ? 0 : WHEN_MS_MAX / 10);
}

/* --- the watch --- */

static void watch_again_later(struct to_raftd *self)
{
    loop_timer_start(self->frontd->loop, &self->watch_timer, WATCH_AGAIN_MS);
}

static void watch_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct frontd *frontd = request->frontd;
    struct to_raftd *self = frontd->raftd;
    struct uuid cluster = {{0}};
    struct catalog_watch_ok_view ok = {0};
    if (self == NULL || request->ud != self->upstream) {
        return; /* shutting down, or another raftd is used */
    }
    self->is_watch_open = false;
    if (outcome != BUS_OK) {
        watch_again_later(self);
        return;
    }
    int result = reply->status != 0 ? reply->status : catalog_watch_ok_view_read(reply->meta, &ok);
    if (result == 0 && ok.has_cluster && uuid_from_bytes(ok.cluster, &cluster) != 0) {
        result = ERR_PROTOCOL;
    }
    if (result == ERR_AGAIN) { /* raftd has just started, and its catalogue is older than ours */
        loop_timer_start(frontd->loop, &self->watch_timer, WATCH_SOON_MS);
        return;
    }
    if (result != 0) {
        log_error("raftd refuses to send the catalogue",
                  "error=%s action=\"asking again in %d ms\"", err_name(result), WATCH_AGAIN_MS);
        watch_again_later(self);
        return;
    }
    frontd->node = self->upstream == self->own ? ok.node : frontd->node;
    self->has_switched = false;
    if (uuid_is_nil(&frontd->cluster) && !uuid_is_nil(&cluster)) {
        frontd->cluster = cluster;
        bus_set_cluster(frontd->bus, &cluster);
    }
    catalog_watched(frontd->catalog, ok.revision);
    catch_up_watched(frontd->catch_up, ok.has_caught_up);
    catch_up_look(frontd->catch_up);
    self->events.on_change(frontd);
}

static void to_raftd_watch(struct to_raftd *self)
{
    struct frontd *frontd = self->frontd;
    if (self->is_watch_open || upstream_link(self->upstream) == NULL) {
        return;
    }
    LOCAL_BUF(meta);
    pb_append_varint(&meta, CATALOG_WATCH__AFTER_REVISION, catalog_revision(frontd->catalog));
    bool is_own = self->upstream == self->own; /* raftd takes the addresses for those of its node */
    if (is_own && listener_address(frontd->listener)[0] != '\0') {
        VIEW_WRITE(&meta, catalog_watch, WITH(client, span_of(listener_address(frontd->listener))),
                   WITH(everywhere, listener_is_everywhere(frontd->listener)));
    }
    buf_append(&meta, is_own ? buf_span(&frontd->gateways) : (struct span){0});
    if (!uuid_is_nil(&frontd->cluster)) {
        pb_append_bytes(&meta, CATALOG_WATCH__CLUSTER, uuid_span(&frontd->cluster));
    }
    struct request *request = frontd_request_new(frontd, watch_done);
    request->ud = self->upstream;
    request->is_session_bound = true;
    self->is_watch_open = true;
    to_raftd_ask(self, request, RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH, buf_span(&meta));
}

bool to_raftd_on_up(struct to_raftd *self, const struct bus_link *link)
{
    if (!upstream_notice(self->own, link)) {
        return standby_on_up(self->standby, link);
    }
    log_info("connected to raftd", "revision=%" PRIu64, catalog_revision(self->frontd->catalog));
    if (self->upstream == self->own) {
        begin_session(self);
    } else {
        upstream_ready(self->own);
    }
    certificates_renew(self->frontd->certificates);
    return true;
}

bool to_raftd_on_down(struct to_raftd *self, const struct bus_link *link)
{
    if (!upstream_is(self->own, link)) {
        return standby_on_down(self->standby, link);
    }
    log_line(self->frontd->is_draining ? LOG_LEVEL_INFO : LOG_LEVEL_WARN,
             "connection to raftd lost",
             "revision=%" PRIu64 " action=\"the last known catalogue is used\"",
             catalog_revision(self->frontd->catalog));
    if (self->upstream == self->own) {
        freshness_set_raftd(self->frontd->freshness, NULL);
        catalog_unwatched(self->frontd->catalog);
    }
    upstream_down(self->own);
    return true;
}

/* Keep the list of nodes, to send it to the routerds, which do not watch the catalogue. */
static void nodes_keep(struct frontd *frontd, const struct catalog_changes_view *changes)
{
    /* The routerds get the mode with the nodes. */
    frontd->has_new_nodes |= frontd->nodes.size != 0 && view_last_bytes(changes->mode).size != 0;
    if (changes->cluster.count != 0) {
        frontd->raftd->nodes_ms = loop_now_ms(frontd->loop);
        frontd->has_new_nodes = true;
        buf_reset(&frontd->nodes);
        pb_append_bytes(&frontd->nodes, CATALOG_CHANGES__CLUSTER,
                        view_last_bytes(changes->cluster));
    }
}

void to_raftd_on_changes(struct to_raftd *self, struct span changes)
{
    if (self->has_switched) {
        return;
    }
    int result = catalog_apply(self->frontd->catalog, changes);
    if (result != 0) {
        log_error("catalogue changes cannot be read", "error=%s action=\"asking for a snapshot\"",
                  err_name(result));
        catalog_distrust(self->frontd->catalog);
        watch_again_later(self);
        return;
    }
    nodes_learn(self->frontd->bus, changes);
    struct catalog_changes_view view = catalog_changes_view(changes);
    self->events.on_nodes(self->frontd, changes);
    nodes_keep(self->frontd, &view);
    catch_up_look(self->frontd->catch_up);
    self->events.on_change(self->frontd);
    freshness_apply(self->frontd->freshness, changes);
    barrier_catalog_changed(self->frontd->barrier);
    waiting_resume(self, false);
}
