/* session: see the header. Frees itself when its connection closes: open requests continue without
 * a session, and consumers are detached. Must never touch the bytes of records. */
#include "frontd/session/session.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/daemon/freshness.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"
#include "common/wire/pb.h"

#include "frontd/base/answer.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/peers.h"
#include "frontd/catalog/timer_tables.h"
#include "frontd/session/urls.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

void session_set_namespace(struct session *self, const char *name)
{
    if (name != NULL && name[0] != 0) {
        mem_free(self->namespace_text);
        self->namespace_text = mem_strdup(name);
        self->namespace_ = span_of(self->namespace_text);
    }
}

void session_go_away(struct session *self, uint64_t deadline_ms, const char *reason)
{
    if (conn_state(self->conn) != CONN_READY) {
        return; /* before Hello: GoAway is sent after the answer to Hello */
    }
    LOCAL_BUF(body);
    self->leaves_by_ms = loop_now_ms(self->frontd->loop) + deadline_ms;
    VIEW_WRITE(&body, go_away, WITH(deadline_ms, (uint32_t) deadline_ms),
               WITH(reason, span_of(reason)));
    session_send(self, 0, 0, BODY(GO_AWAY), buf_span(&body));
    conn_set_draining(self->conn);
}

void session_drain(struct session *self, uint64_t deadline_ms)
{
    session_go_away(self, deadline_ms, "this node drains");
}

void session_tell_peers(struct session *self, struct span more)
{
    if (conn_state(self->conn) != CONN_READY) {
        return; /* before Hello: the answer to Hello has them */
    }
    const struct peers *peers = self->frontd->peers;
    LOCAL_BUF(body);
    for (size_t i = 0; i < peers->count; i++) {
        pb_append_bytes(&body, PEERS__PEERS, span_of(peers->address[i]));
    }
    buf_append(&body, more);
    session_send(self, 0, 0, BODY(PEERS), buf_span(&body));
}

bool session_is_idle(const struct session *self)
{
    return self->request_count == 0 && self->channel_count == 0 && list_is_empty(&self->asked);
}

/* --- answers --- */

static bool is_tapped(struct session *self, const struct frame_view *frame,
                      const struct slice *batch)
{
    return self->tap != NULL && self->tap->take(self->tap, frame, batch);
}

void session_send(struct session *self, uint32_t channel, uint64_t corr, uint32_t field,
                  struct span body)
{
    LOCAL_BUF(error);
    if (field == BODY(ERROR)) {
        answer_complete_error(&error, body);
        if (self->output_at_fault != 0) {
            pb_append_varint(&error, ERROR__OUTPUT, self->output_at_fault - 1);
        }
        body = buf_span(&error);
        if (self->plan != NULL) {
            buf_set(self->plan->refusal, body);
            return;
        }
    }
    LOCAL_BUF(room);
    body = urls_hide(self, field, body, &room);
    if (!is_tapped(self, &(struct frame_view){channel, corr, field, body}, &(struct slice){0})) {
        self->outlet->send(self, channel, corr, field, body);
    }
}

void session_send_batch(struct session *self, uint32_t channel, uint64_t corr, uint32_t field,
                        struct span meta, const struct slice *batch)
{
    if (batch->bytes.size == 0) {
        session_send(self, channel, corr, field, meta);
        return;
    }
    if (!is_tapped(self, &(struct frame_view){channel, corr, field, meta}, batch)) {
        self->outlet->send_batch(self, channel, corr, field, meta, batch);
    }
}

const char *session_frame_problem(const struct session *self, struct span meta, struct span record)
{
    return FRAME_HEAD_SIZE_MAX + meta.size + record.size > self->frontd->settings->frame_bytes_max
               ? "the next record is larger than a frame: raise limits.frame of frontd"
               : NULL;
}

void session_send_error_body(struct session *self, uint32_t channel, uint64_t corr,
                             struct span body)
{
    ++*self->frontd->counters.errors;
    if (corr != 0) {
        session_send(self, channel, corr, BODY(ERROR), body);
    }
}

void session_send_error(struct session *self, uint32_t channel, uint64_t corr, int error,
                        const char *detail)
{
    ++*self->frontd->counters.errors;
    if (corr == 0) {
        return;
    }
    LOCAL_BUF(body);
    answer_error_body(&body, error, detail);
    session_send(self, channel, corr, BODY(ERROR), buf_span(&body));
}

void session_send_refusal(struct session *self, const struct frame_view *view, int error,
                          const char *detail)
{
    struct session_refusal *refusal = &self->unreported;
    if (view->corr == 0 && refusal->error == 0 &&
        (view->field == BODY(ES_PUBLISH) || view->field == BODY(REPLY))) {
        struct span text = span_of_field(detail);
        text.size = text.size < sizeof(refusal->detail) ? text.size : sizeof(refusal->detail) - 1;
        while (!pb_is_text(text)) { /* do not cut a character in two */
            text.size--;
        }
        refusal->error = error;
        span_copy(refusal->detail, text);
        refusal->detail[text.size] = '\0';
    }
    session_send_error(self, view->channel, view->corr, error, detail);
}

int frame_refuse(struct session *self, const struct frame_view *view, int error, const char *detail)
{
    if (error == ERR_NOT_FOUND || error == ERR_ENSURE_FIRST || error == ERR_STREAM_DELETED) {
        int result = frame_await_leader(self, view);
        if (result != 0) {
            return result;
        }
    }
    session_send_refusal(self, view, error, detail);
    return FRAME_ANSWERED;
}

int session_reply(struct session *self, const struct frame_view *view, uint32_t field,
                  struct span body)
{
    if (view->corr != 0) {
        session_send(self, view->channel, view->corr, field, body);
    }
    return FRAME_ANSWERED;
}

void session_answer(const struct request *request, uint32_t field, struct span body)
{
    session_send(request->session, request->channel, request->corr, field, body);
}

void session_fail_request(struct request *request, int error, const char *detail)
{
    request->error = error;
    if (request->session != NULL) {
        session_send_error(request->session, request->channel, request->corr, error, detail);
    }
}

static void session_send_no_answer(struct request *request, enum bus_outcome outcome)
{
    char detail[96];
    const char *daemon = request->upstream != NULL ? upstream_name(request->upstream) : "logd";
    if (request->upstream == NULL) {
        (void) snprintf(detail, sizeof(detail),
                        "no node leads the stream, or this node cannot reach it");
    } else if (outcome == BUS_FAILED) {
        uint32_t node = upstream_node(request->upstream);
        (void) snprintf(detail, sizeof(detail),
                        node == 0 ? "%s is not reachable" : "%s of node %u is not reachable",
                        daemon, (unsigned) node);
    } else {
        (void) snprintf(detail, sizeof(detail), "no answer from %s", daemon);
    }
    session_fail_request(request, request->error, detail);
}

void session_pass_reply(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply, uint32_t field)
{
    struct session *self = request->session;
    request->error = outcome == BUS_OK                                ? reply->status
                     : outcome == BUS_UNKNOWN && !request->only_reads ? ERR_TIMEOUT
                                                                      : ERR_NO_QUORUM;
    if (self == NULL) {
        return;
    }
    if (outcome != BUS_OK) {
        session_send_no_answer(request, outcome);
    } else if (reply->status == ERR_STREAM_DELETED && freshness_is_stuck(self->frontd->freshness)) {
        /* a new stream may have its name */
        session_send_error(self, request->channel, request->corr, ERR_NO_QUORUM, NODE_IS_OUTDATED);
    } else if (reply->status == ERR_NOT_FOUND && request->may_miss_group) {
        session_send_error(self, request->channel, request->corr, ERR_NO_QUORUM,
                           barrier_problem(self->frontd->barrier));
    } else if (reply->status != 0 && reply->meta.size == 0) {
        session_send_error(self, request->channel, request->corr, reply->status, NULL);
    } else if (reply->status != 0) {
        session_send_error_body(self, request->channel, request->corr, reply->meta);
    } else if (request->corr != 0) {
        session_send(self, request->channel, request->corr, field, reply->meta);
    }
}

void session_pass_answer(struct request *self, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(self, outcome, reply, self->answer);
}

/* --- requests --- */

bool session_corr_is_open(const struct session *self, uint64_t corr)
{
    return corr != 0 && self->by_corr != NULL && hash64_get(self->by_corr, corr) != NULL;
}

void session_corr_open(struct session *self, uint64_t corr)
{
    if (corr == 0) {
        return;
    }
    if (self->by_corr == NULL) {
        self->by_corr = hash64_new();
    }
    /* The number is new, so no older value is lost. For a Request, asked_open later stores the
     * request instead of `self`. */
    (void) hash64_put(self->by_corr, corr, self);
}

void session_corr_close(struct session *self, uint64_t corr)
{
    if (corr != 0 && self->by_corr != NULL) {
        (void) hash64_remove(self->by_corr, corr); /* the value does not matter */
    }
}

int session_request(struct session *self, const struct frame_view *view, request_done_fn *done,
                    struct request **ret_request)
{
    if (self->request_count >= self->frontd->settings->requests_max) {
        return ERR_AGAIN;
    }
    if (self->frontd->is_grace_over) {
        return frame_refuse(self, view, ERR_GOING_AWAY, NULL);
    }
    if (session_corr_is_open(self, view->corr)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "corr is in use by an open request");
    }
    struct request *request = frontd_request_new(self->frontd, done);
    request->session = self;
    request->client = self->publisher;
    request->outlives_client = session_is_marked(self, view->corr, SESSION_CORR_OWN);
    request->channel = view->channel;
    request->corr = view->corr;
    request->may_miss_group = self->wait.has_failed;
    if (patience_applies(self, view)) {
        request->arrived_ms = self->patience.arrived_ms;
        request->deadline_ms = self->patience.deadline_ms;
        request->is_awaited = self->patience.is_awaited;
    }
    session_corr_open(self, view->corr);
    list_push_back(&self->requests, &request->of_session);
    self->request_count++;
    *ret_request = request;
    return 0;
}

int session_query(struct session *self, const struct frame_view *view, request_done_fn *done,
                  struct request **ret_request)
{
    if (view->corr == 0) {
        /* only counts the error: a request with corr 0 gets no answer */
        return frame_refuse(self, view, ERR_BAD_REQUEST, NULL);
    }
    return session_request(self, view, done, ret_request);
}

void session_request_end(struct session *self, struct request *request)
{
    session_corr_close(self, request->corr);
    list_remove(&request->of_session);
    self->request_count--;
    self->publish_bytes -= request->publish_bytes;
    read_budget_release(self, request);
    conn_retry(self->conn);
}

/* --- the read barrier --- */

enum barrier_state session_check_barrier(struct session *self, struct barrier_wait *wait,
                                         uint64_t patience_ms)
{
    const struct frontd *frontd = self->frontd;
    if (frontd->peers->node_count <= 1 && __builtin_popcountll(frontd->frontds_live) == 1 &&
        !freshness_is_stuck(frontd->freshness)) {
        wait->has_failed = false;
        return BARRIER_PASSED;
    }
    return barrier_check(frontd->barrier, wait, patience_ms, &self->waiter);
}

int frame_await_leader(struct session *self, const struct frame_view *view)
{
    const struct frontd *frontd = self->frontd;
    bool is_known = catalog_is_known(frontd->catalog);
    enum barrier_state state =
        is_known ? session_check_barrier(self, &self->wait, frontd->settings->request_timeout_ms)
                 : BARRIER_FAILED;
    if (state == BARRIER_PASSED) {
        return 0;
    }
    if (state == BARRIER_WAITS || (!is_known && frontd_is_starting(frontd))) {
        return ERR_AGAIN;
    }
    session_send_refusal(self, view, ERR_NO_QUORUM, barrier_problem(frontd->barrier));
    return FRAME_ANSWERED;
}

int frame_await_leader_briefly(struct session *self)
{
    uint64_t patience_ms = min_u64(BARRIER_BRIEF_MS, self->frontd->settings->request_timeout_ms);
    return session_check_barrier(self, &self->wait, patience_ms) == BARRIER_WAITS ? ERR_AGAIN : 0;
}

/* --- names --- */

const char *session_name_problem(const char *what, struct span name, char *out, size_t capacity)
{
    const char *problem = name_check(name);
    if (problem == NULL) {
        return NULL;
    }
    (void) snprintf(out, capacity, "%s: %s", what, problem); /* a long text is truncated */
    return out;
}

/* Refuse a frame that names a stream which the catalogue here lacks, or let the frame wait. */
static int refuse_unknown_stream(struct session *self, const struct frame_view *view,
                                 struct span name, int unknown_error)
{
    struct frontd *frontd = self->frontd;
    char text[128];
    const char *problem = session_name_problem("stream", name, text, sizeof(text));
    if (problem != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    if (catalog_find_deleted(frontd->catalog, self->namespace_, name) != NULL) {
        return frame_refuse(self, view, ERR_STREAM_DELETED, NULL);
    }
    LOCAL_BUF(hint);
    const struct catalog_stream *target =
        timer_tables_target_by_name(frontd->catalog, self->namespace_, name);
    return frame_refuse(self, view, unknown_error,
                        target != NULL ? timer_tables_explain(target, &hint) : NULL);
}

int session_find_stream(struct session *self, const struct frame_view *view, struct span name,
                        struct span pin, int unknown_error,
                        const struct catalog_stream **ret_stream)
{
    const struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = session_stream(self, name);
    if (stream == NULL) {
        return refuse_unknown_stream(self, view, name, unknown_error);
    }
    /* With several replicas, the leader hears of a change from the others. The only one may be on
     * this node, and hear of nobody. */
    bool may_have_changed = !stream->is_replicated && freshness_is_stuck(frontd->freshness) &&
                            freshness_lacks_stream(frontd->freshness, stream->log_group);
    bool is_other = pin.size != 0 && !span_equal(pin, uuid_span(&stream->id));
    int result = may_have_changed || is_other ? frame_await_leader(self, view) : 0;
    if (result != 0) {
        return result;
    }
    if (is_other) {
        LOCAL_BUF(body);
        answer_error_body(&body, ERR_STREAM_CHANGED, NULL);
        pb_append_bytes(&body, ERROR__STREAM_ID, uuid_span(&stream->id));
        session_send_error_body(self, view->channel, view->corr, buf_span(&body));
        return FRAME_ANSWERED;
    }
    if (patience_meets_newer_stream(self, view, stream->created_us)) {
        return frame_refuse(self, view, ERR_NO_QUORUM, err_text(ERR_SUPERSEDED));
    }
    *ret_stream = stream;
    return 0;
}

int session_find_any_group(struct session *self, const struct catalog_stream *stream,
                           struct span name, const struct catalog_group **ret_group)
{
    const struct frontd *frontd = self->frontd;
    *ret_group = catalog_find_group(frontd->catalog, stream, name);
    /* Gateways often name groups in memory, and have passed the barrier for their client's call. */
    bool has_passed = frontd->ports != NULL && !barrier_is_in_doubt(frontd->barrier) &&
                      !freshness_is_stuck(frontd->freshness);
    return *ret_group != NULL || name.size == 0 || has_passed ? 0
                                                              : frame_await_leader_briefly(self);
}

int session_find_group(struct session *self, const struct frame_view *view,
                       const struct catalog_stream *stream, struct span name,
                       const struct catalog_group **ret_group)
{
    *ret_group = catalog_find_group(self->frontd->catalog, stream, name);
    return *ret_group != NULL ? 0 : frame_refuse(self, view, ERR_NOT_FOUND, "no such group");
}
