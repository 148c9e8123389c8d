/* to_logd: builds messages to logd and follows the links to all logds. Must never copy a large
 * batch. */
#include "frontd/stream/to_logd.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/bus/nodes.h"
#include "common/gateways/kafka_txn.h"
#include "common/run/log.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/packed_summary.h"
#include "common/wire/publish_reply.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/majority.h"
#include "frontd/stream/pacer.h"
#include "frontd/stream/watchers.h"
#include "frontd/stream/deletions.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/moves.h"

enum {
    REPLICAS = 3,
    LIGHT_BYTES = 64 << 10, /* a client with no more open publishes never waits for its turn */
    RECORD_BYTES = 256,     /* a record makes logd about as much work as so many bytes */
    PACER_LOOK_MS = 10,
};

struct to_logd {
    struct frontd *frontd;
    struct upstream **all; /* the first one is on our own node */
    struct line **lines;   /* for each logd: the requests that are about no stream */
    size_t count;
    struct reach *reach;
    struct majority *majority;
    struct pacer *pacer;
    struct wheel_timer pacer_timer; /* makes turns while publishes wait */
};

/* A publish, from to_logd_publish until its outcome. */
struct publishing {
    struct paced paced;
    struct request *request;
    request_done_fn *done; /* these two were the request's */
    void *ud;
    uint64_t move_cost;
    uint32_t home;
    bool is_replicated;
    bool is_again;
    struct buf meta; /* while it waits; the request then has the batch */
};

static pacer_send_fn publishing_send_waiting;

static void to_logd_turn_end(void *ud)
{
    const struct frontd *frontd = ud;
    struct to_logd *self = frontd->logd;
    if (self != NULL && pacer_waiting_bytes(self->pacer) != 0) {
        pacer_run(self->pacer, loop_now_us(frontd->loop));
        loop_timer_ensure(frontd->loop, &self->pacer_timer, PACER_LOOK_MS);
    }
}

static void to_logd_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    to_logd_turn_end(ud);
}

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
    self->lines = mem_resize(self->lines, self->count + 1, sizeof(struct line *));
    self->lines[self->count] = MEM_NEW(struct line);
    line_init(self->lines[self->count], logd);
    self->all[self->count++] = logd;
    return logd;
}

struct to_logd *to_logd_new(struct frontd *frontd)
{
    struct to_logd *self = MEM_NEW(struct to_logd);
    self->frontd = frontd;
    self->reach = reach_new(frontd);
    self->majority = majority_new(frontd);
    self->pacer = pacer_new(publishing_send_waiting);
    wheel_timer_init(&self->pacer_timer, to_logd_on_timer, frontd);
    loop_on_turn_end(frontd->loop, to_logd_turn_end, frontd);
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
        line_release(logd->lines[i]);
        mem_free(logd->lines[i]);
        upstream_destroy(&logd->all[i]);
    }
    wheel_cancel(loop_wheel(logd->frontd->loop), &logd->pacer_timer);
    pacer_destroy(&logd->pacer);
    mem_free(logd->lines);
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

static bool was_elected(const struct to_logd *self, uint64_t log_group)
{
    return to_logd_has_replicas(self) && leaders_know(self->frontd->leaders, log_group);
}

/* Does one of several replicas lead the stream? */
static bool has_leader(const struct to_logd *self, const struct catalog_stream *stream)
{
    return stream->is_replicated || was_elected(self, stream->log_group);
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
    return upstream_has_room(self->all[0]) && lines_have_room(self->frontd->lines);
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
        /* Each answer lets its client try again. */
        bool has_enough =
            kind == SHARE_PUBLISHES && session->publish_bytes > LIGHT_BYTES &&
            pacer_waiting_bytes(self->pacer) >= self->frontd->settings->parked_bytes_max;
        return !has_enough && to_logd_has_room(self) ? 0 : ERR_AGAIN;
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
    return frame_refuse(session, view, error,
                        "the stream does not answer, and too many requests wait for it");
}

static struct line *line_of(struct to_logd *self, uint64_t log_group, bool is_replicated,
                            uint32_t home)
{
    return leaders_line(self->frontd->leaders, log_group,
                        is_replicated ? NULL : to_logd_at(self, home));
}

/* --- publishes --- */

static void publishing_done(struct request *request, enum bus_outcome outcome,
                            const struct bus_message *reply)
{
    struct publishing *self = request->ud;
    /* Duplicates are answered without a sync, so their time says nothing. */
    bool is_stored = outcome == BUS_OK && reply->status == 0 && !self->is_again &&
                     publish_ok_view(reply->meta).count != 0;
    if (is_stored && reply->subject == PUBLISH_REPLY_SHARED) {
        pacer_note_shared(request->frontd->logd->pacer, loop_now_us(request->frontd->loop));
    }
    pacer_end(&self->paced, is_stored, loop_now_us(request->frontd->loop));
    if (!is_stored && request->session != NULL) {
        moves_refund(request->session, self->move_cost);
    }
    request->done = self->done;
    request->ud = self->ud;
    mem_free(self);
    request->done(request, outcome, reply);
}

static void publishing_send(const struct publishing *self, struct span meta,
                            const struct slice *batch)
{
    const struct frontd *frontd = self->request->frontd;
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
        .subject = self->paced.stream,
        .meta = meta,
        .body = *batch,
    };
    loop_expect_pause(frontd->loop);
    line_ask(line_of(frontd->logd, out.subject, self->is_replicated, self->home), self->request,
             &out, 0);
}

static void publishing_send_waiting(struct paced *publish)
{
    struct publishing *self = LIST_ENTRY(publish, struct publishing, paced);
    struct slice batch = self->request->body;
    publishing_send(self, buf_span(&self->meta), &batch);
    buf_release(&self->meta);
    slice_release(&batch);
}

/* A logd has two paths, because a stream with several replicas also waits for other nodes. */
static uint64_t path_of(const struct to_logd *self, const struct catalog_stream *stream)
{
    const struct upstream *logd = to_logd_find(self, stream);
    if (logd == NULL || upstream_link(logd) == NULL) {
        return PACER_NO_PATH;
    }
    return PACER_LOCAL_PATH + 2 * (uint64_t) upstream_node(logd) +
           (has_leader(self, stream) ? 1 : 0);
}

/* The first record stands for all. A rough figure suffices, because the allowance adapts. */
static uint64_t work_of(struct span batch)
{
    struct span rest = batch;
    struct batch_record first;
    bool is_plain = !batch_is_packed(batch) && batch_next(&rest, &first) == 1;
    uint64_t records = is_plain ? batch.size / max_u64(batch.size - rest.size, 16) : 0;
    return batch.size + RECORD_BYTES * (records + 1);
}

/* Send the publish now, or in its client's turn. frontd's own publishes never wait. */
static void publishing_begin(struct request *request, const struct catalog_stream *stream,
                             const struct publish_view *publish, struct buf *meta,
                             const struct slice *batch)
{
    const struct frontd *frontd = request->frontd;
    struct session *session = request->session;
    struct to_logd *logd = frontd->logd;
    struct publishing *self = MEM_NEW(struct publishing);
    *self = (struct publishing){
        .paced = {.client = session != NULL ? session->publisher : UINT64_MAX,
                  .stream = stream->log_group,
                  .bytes = work_of(batch->bytes),
                  .memory_bytes = sizeof(*self) + sizeof(*request) + batch->bytes.size,
                  .is_light = session == NULL || session->publish_bytes <= LIGHT_BYTES},
        .request = request,
        .done = request->done,
        .ud = request->ud,
        .move_cost = session != NULL ? moves_spend(session, batch->bytes.size) : 0,
        .home = stream->home,
        .is_replicated = stream->is_replicated,
        .is_again = publish->again,
    };
    request->done = publishing_done;
    request->ud = self;
    /* Its frame may have waited long for room, and many clients never send a publish again. */
    request->arrived_ms = loop_now_ms(frontd->loop);
    request->deadline_ms = request->arrived_ms + frontd->settings->request_timeout_ms;
    if (pacer_add(logd->pacer, &self->paced, path_of(logd, stream), loop_now_us(frontd->loop),
                  clock_real_us())) {
        publishing_send(self, buf_span(meta), batch);
        return;
    }
    buf_append(&self->meta, buf_span(meta));
    request->body = slice_ref(batch);
    request_copy_body(request);
    loop_timer_ensure(frontd->loop, &logd->pacer_timer, PACER_LOOK_MS);
}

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
    } else if (request->session != NULL &&
               stored_lets_logd_decide(request->session, request->corr, stream, batch->bytes)) {
        pb_append_varint(meta, LOG_PUBLISH__AT_QUOTA, 1);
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
    if (request->session != NULL && (request->session->outlet->checks_limits || publish->large)) {
        pb_append_varint(meta, LOG_PUBLISH__LARGE, 1);
    }
    VIEW_WRITE(meta, log_publish, WITH(revision, catalog_revision(self->frontd->catalog)),
               WITH(stream_id, uuid_span(&stream->id)), .transactional = publish->transactional,
               .transaction_id = publish->transaction_id, .imported = publish->imported,
               .moves = request->session != NULL && moves_allow(request->session, request->corr),
               .relayed =
                   request->session != NULL && moves_is_relay(request->session, request->corr),
               .tells_timers = request->answer == FRAME__TIMERS_OK);
    request->has_own_number = publish->producer != 0 && publish->number != 0;
    if (request->has_own_number) {
        VIEW_WRITE(meta, log_publish, WITH(producer, publish->producer),
                   WITH(number, publish->number), WITH(oldest, publish->oldest));
    }
    if (has_shares(self, stream)) {
        shares_take(self->frontd->shares, request, stream, SHARE_PUBLISHES, batch->bytes.size);
    }
    publishing_begin(request, stream, publish, meta, batch);
    buf_reset(meta);
}

uint64_t to_logd_waiting_bytes(const struct to_logd *self)
{
    return pacer_waiting_bytes(self->pacer);
}

void to_logd_flush(const struct session *session)
{
    const struct frontd *frontd = session->frontd;
    if (session->publish_bytes != 0) {
        pacer_flush(frontd->logd->pacer, session->publisher, 0, loop_now_us(frontd->loop));
    }
}

/* --- other requests --- */

void to_logd_send(struct to_logd *self, struct request *request,
                  const struct catalog_stream *stream, struct bus_outgoing *out, uint64_t wait_ms)
{
    out->subject = stream->log_group;
    if (request->session != NULL) { /* only a read may pass publishes, and only to other streams */
        bool is_read = out->type == RAILGUN__BUS_TYPE__BUS_LOG_READ;
        pacer_flush(self->pacer, request->session->publisher, is_read ? stream->log_group : 0,
                    loop_now_us(self->frontd->loop));
    }
    reach_stream(self->reach, stream);
    if (has_shares(self, stream)) {
        shares_take(self->frontd->shares, request, stream, SHARE_QUESTIONS,
                    out->meta.size + out->body.bytes.size);
    }
    line_ask(line_of(self, stream->log_group, stream->is_replicated, stream->home), request, out,
             wait_ms);
}

void to_logd_ask(struct to_logd *self, struct request *request, uint16_t type,
                 const struct catalog_stream *stream, struct span meta, uint64_t wait_ms)
{
    to_logd_send(self, request, stream, &(struct bus_outgoing){.type = type, .meta = meta},
                 wait_ms);
}

void to_logd_ask_node(struct to_logd *self, const struct upstream *logd, struct request *request,
                      const struct bus_outgoing *out)
{
    size_t index = 0;
    while (self->all[index] != logd) {
        index++;
    }
    line_ask(self->lines[index], request, out, 0);
}

void to_logd_ask_briefly(struct to_logd *self, const struct upstream *logd, struct request *request,
                         const struct bus_outgoing *out, uint64_t timeout_ms)
{
    request->skips_absent = true;
    request->arrived_ms = loop_now_ms(self->frontd->loop);
    request->deadline_ms = request->arrived_ms + timeout_ms;
    to_logd_ask_node(self, logd, request, out);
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
