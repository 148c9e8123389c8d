/* to_logd: builds messages to logd and follows the links to all logds. Must never copy a batch. */
#include "frontd/stream/to_logd.h"

#include "common/base/err.h"
#include "common/bus/nodes.h"
#include "common/gateways/kafka_txn.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/majority.h"
#include "frontd/stream/watchers.h"
#include "frontd/stream/deletions.h"
#include "frontd/stream/stored.h"

enum { REPLICAS = 3 };

struct to_logd {
    struct frontd *frontd;
    struct upstream **all; /* the first one is on our own node */
    size_t count;
    struct reach *reach;
    struct majority *majority;
};

static struct upstream *to_logd_add(struct to_logd *self)
{
    struct frontd *frontd = self->frontd;
    struct upstream *logd = upstream_new(&(struct upstream_options){
        .loop = frontd->loop,
        .bus = frontd->bus,
        .daemon = "logd-0",
        .parked_bytes_max = frontd->settings->parked_bytes_max,
        .request_timeout_ms = &frontd->settings->request_timeout_ms,
        .on_room = frontd_retry,
        .on_end = frontd_request_end,
        .ud = frontd,
    });
    self->all = mem_resize(self->all, self->count + 1, sizeof(struct upstream *));
    self->all[self->count++] = logd;
    return logd;
}

struct to_logd *to_logd_new(struct frontd *frontd)
{
    struct to_logd *self = MEM_NEW(struct to_logd);
    self->frontd = frontd;
    self->reach = reach_new(frontd);
    self->majority = majority_new(frontd);
    (void) to_logd_add(self); /* becomes all[0] */
    return self;
}

void to_logd_bus_closed(struct to_logd *self)
{
    for (size_t i = 0; i < self->count; i++) {
        upstream_bus_closed(self->all[i]);
    }
}

void to_logd_destroy(struct to_logd **self)
{
    struct to_logd *logd = *self;
    *self = NULL;
    if (logd == NULL) {
        return;
    }
    for (size_t i = 0; i < logd->count; i++) {
        upstream_destroy(&logd->all[i]);
    }
    mem_free(logd->all);
    mem_free(logd);
}

/* --- which one --- */

static bool is_member(const struct to_logd *self, const struct upstream *logd)
{
    uint32_t node = upstream_node(logd);
    return node == 0 || bus_next_node(self->frontd->bus, node - 1) == node;
}

/* Returns the logd of the node with this number; NULL: it was not used yet. */
static struct upstream *to_logd_known(const struct to_logd *self, uint32_t node)
{
    if (node == self->frontd->node || self->frontd->node == 0) {
        return self->all[0];
    }
    for (size_t i = 1; i < self->count; i++) {
        if (upstream_node(self->all[i]) == node) {
            return self->all[i];
        }
    }
    return NULL;
}

/* The entry of a removed node is used again. */
struct upstream *to_logd_at(struct to_logd *self, uint32_t node)
{
    struct upstream *logd = to_logd_known(self, node);
    if (logd != NULL) {
        return logd;
    }
    for (size_t i = 1; logd == NULL && i < self->count; i++) {
        logd =
            !is_member(self, self->all[i]) && upstream_is_idle(self->all[i]) ? self->all[i] : NULL;
    }
    logd = logd != NULL ? logd : to_logd_add(self);
    upstream_use_node(logd, node);
    return logd;
}

void to_logd_learn(struct to_logd *self, struct span changes)
{
    struct cluster_table *table = self->frontd->node != 0 ? peers_load_nodes(changes) : NULL;
    reach_learn(self->reach, table);
    mem_free(table);
}

uint32_t to_logd_node(const struct frontd *frontd, const struct upstream *logd)
{
    return upstream_node(logd) != 0 ? upstream_node(logd) : (uint32_t) frontd->node;
}

struct reach *to_logd_reach(const struct to_logd *self)
{
    return self->reach;
}

struct upstream *to_logd_next(const struct to_logd *self, size_t *cursor)
{
    return *cursor < self->count ? self->all[(*cursor)++] : NULL;
}

struct upstream *to_logd_of(const struct to_logd *self, const struct bus_link *link)
{
    for (size_t i = 0; i < self->count; i++) {
        if (upstream_is(self->all[i], link)) {
            return self->all[i];
        }
    }
    return NULL;
}

/* Does one of several replicas lead the stream? */
static bool has_leader(const struct to_logd *self, const struct catalog_stream *stream)
{
    return stream->is_replicated ||
           (to_logd_has_replicas(self) && leaders_know(self->frontd->leaders, stream->log_group));
}

struct upstream *to_logd_find(const struct to_logd *self, const struct catalog_stream *stream)
{
    return has_leader(self, stream) ? leaders_find(self->frontd->leaders, stream->log_group)
                                    : to_logd_known(self, stream->home);
}

bool to_logd_has_replicas(const struct to_logd *self)
{
    return self->count >= REPLICAS;
}

bool to_logd_is_linked(const struct to_logd *self)
{
    for (size_t i = 0; i < self->count; i++) {
        if (upstream_link(self->all[i]) != NULL) {
            return true;
        }
    }
    return false;
}

bool to_logd_has_room(struct to_logd *self)
{
    return upstream_has_room(self->all[0]);
}

bool to_logd_reaches(const struct to_logd *self, const struct catalog_stream *stream)
{
    const struct upstream *logd = to_logd_find(self, stream);
    return logd != NULL && upstream_link(logd) != NULL;
}

bool to_logd_reaches_all(const struct to_logd *self)
{
    for (size_t i = 0; self->count > 1 && i < self->count; i++) {
        if (upstream_link(self->all[i]) == NULL && !upstream_rests(self->all[i]) &&
            is_member(self, self->all[i])) {
            return false;
        }
    }
    return true;
}

bool to_logd_is_cut_off(const struct to_logd *self)
{
    return majority_is_lost(self->majority);
}

/* On a node that is alone, all streams wait for the same logd: they need no shares. */
static bool has_shares(const struct to_logd *self, const struct catalog_stream *stream)
{
    return self->count > 1 || to_logd_find(self, stream) != self->all[0];
}

int to_logd_admit(struct session *session, const struct frame_view *view,
                  const struct catalog_stream *stream, enum share_kind kind, int error)
{
    struct to_logd *self = session->frontd->logd;
    if (!has_shares(self, stream)) {
        return to_logd_has_room(self) ? 0 : ERR_AGAIN;
    }
    int result =
        shares_check(self->frontd->shares, session, stream, kind, to_logd_reaches(self, stream));
    return result == ERR_NO_QUORUM ? to_logd_refuse(session, view, stream, error) : result;
}

int to_logd_refuse(struct session *session, const struct frame_view *view,
                   const struct catalog_stream *stream, int error)
{
    if (session->refused_stream == NULL) {
        session->refused_stream = mem_text(stream->name.data, stream->name.size);
    }
    return session_refuse_step(session, view, error,
                               "the stream does not answer, and too many requests wait for it");
}

/* --- requests --- */

void to_logd_publish(struct to_logd *self, struct request *request,
                     const struct catalog_stream *stream, const struct publish_view *publish,
                     const struct slice *batch)
{
    struct buf *meta = &self->frontd->scratch;
    reach_stream(self->reach, stream);
    if (publish->has_expect) {
        pb_append_bytes(meta, LOG_PUBLISH__EXPECT, publish->expect);
        if (kafka_txn_is_urgent(stream->name, publish->expect, batch->bytes)) {
            pb_append_varint(meta, LOG_PUBLISH__URGENT, 1);
        }
    }
    if (deletions_only(batch->bytes, stream->spec)) {
        VIEW_WRITE(meta, log_publish, .deletes = true,
                   .at_quota = stored_is_full(self->frontd->stored, stream->namespace_));
    }
    if (publish->fence.size != 0) {
        pb_append_bytes(meta, LOG_PUBLISH__FENCE, publish->fence);
    }
    if (!publish->atomic) {
        pb_append_varint(meta, LOG_PUBLISH__ATOMIC, 0);
    }
    if (publish->has_after) {
        pb_append_varint(meta, LOG_PUBLISH__AFTER, publish->after);
    }
    if (request->session != NULL && (request->session->outlet->checks_limits || publish->large) &&
        catalog_mode(self->frontd->catalog)->level >= CLUSTER_LEVEL_FOUR) {
        pb_append_varint(meta, LOG_PUBLISH__LARGE, 1);
    }
    VIEW_WRITE(meta, log_publish, WITH(revision, catalog_revision(self->frontd->catalog)),
               WITH(stream_id, uuid_span(&stream->id)), .transactional = publish->transactional,
               .transaction_id = publish->transaction_id);
    bool is_led = has_leader(self, stream);
    if (!is_led && publish->number != 0) {
        /* A stream with one replica has no use for this yet. But it may have more replicas when the
         * client sends the publish again. */
        leaders_put_origin(meta, publish->producer, publish->number, publish->oldest);
    }
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
        .subject = stream->log_group,
        .meta = buf_span(meta),
        .body = *batch,
    };
    if (has_shares(self, stream)) {
        shares_take(self->frontd->shares, request, stream, SHARE_PUBLISHES, batch->bytes.size);
    }
    loop_expect_pause(self->frontd->loop);
    if (is_led) {
        leaders_publish(self->frontd->leaders, request, &out, publish);
    } else {
        upstream_ask(to_logd_at(self, stream->home), request, &out,
                     self->frontd->settings->request_timeout_ms);
    }
    buf_reset(meta);
}

/* May this request be sent twice without harm? */
static bool is_safe(uint16_t type)
{
    return type == RAILGUN__BUS_TYPE__BUS_LOG_READ || type == RAILGUN__BUS_TYPE__BUS_LOG_ATTACH ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_READ_STATE ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_PENDING ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT;
}

void to_logd_send(struct to_logd *self, struct request *request,
                  const struct catalog_stream *stream, struct bus_outgoing *out, uint64_t wait_ms)
{
    uint64_t timeout_ms = self->frontd->settings->request_timeout_ms + wait_ms;
    out->subject = stream->log_group;
    reach_stream(self->reach, stream);
    if (has_shares(self, stream)) {
        shares_take(self->frontd->shares, request, stream, SHARE_QUESTIONS,
                    out->meta.size + out->body.bytes.size);
    }
    if (has_leader(self, stream)) {
        leaders_ask(self->frontd->leaders, request, out, timeout_ms, is_safe(out->type));
    } else {
        upstream_ask(to_logd_at(self, stream->home), request, out, timeout_ms);
    }
}

void to_logd_ask(struct to_logd *self, struct request *request, uint16_t type,
                 const struct catalog_stream *stream, struct span meta, uint64_t wait_ms)
{
    to_logd_send(self, request, stream, &(struct bus_outgoing){.type = type, .meta = meta},
                 wait_ms);
}

/* --- links --- */

bool to_logd_on_up(struct to_logd *self, struct bus_link *link)
{
    struct upstream *logd = NULL;
    for (size_t i = 0; logd == NULL && i < self->count; i++) {
        logd = upstream_notice(self->all[i], link) ? self->all[i] : NULL;
    }
    if (logd == NULL) {
        return false;
    }
    log_info("logd is there", "node=%" PRIu32 " parked=%" PRIu64, to_logd_node(self->frontd, logd),
             upstream_parked_count(logd));
    upstream_ready(logd);
    channels_logd_up(self->frontd->channels);
    watchers_logd_up(self->frontd->watchers, logd);
    return true;
}

void to_logd_on_down(struct to_logd *self, struct upstream *logd)
{
    log_line(self->frontd->is_draining || upstream_rests(logd) ? LOG_LEVEL_INFO : LOG_LEVEL_WARN,
             "connection to logd lost",
             "node=%" PRIu32 " consumers=%" PRIu64
             " action=\"requests wait, consumers are attached again later\"",
             to_logd_node(self->frontd, logd), channels_count(self->frontd->channels));
    leaders_lose(self->frontd->leaders, logd);
    ends_forget_all(self->frontd); /* the other logds may have lost their majority, too */
    channels_logd_down(self->frontd->channels, logd);
    upstream_down(logd);
    cut_off_watch(self->frontd->cut_off);
}

void to_logd_on_credit(struct to_logd *self, struct upstream *logd)
{
    upstream_ready(logd);
    channels_flush(self->frontd->channels);
}
