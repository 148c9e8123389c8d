/* queue: a group as a work queue for programs without a lasting connection. A fetch is a consumer
 * that leaves after its first delivery, and asks for a lease on what it got. The stream's leader
 * keeps the lease, so nothing stays in this frontd, and any other can pass a receipt on. */
#include "frontd/http/api/messaging.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/show/record_json.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/http/api/commit.h"
#include "frontd/http/api/receipts.h"
#include "frontd/http/api/records.h"
#include "frontd/gateway/walk.h"
#include "frontd/stream/partitions/partitions.h"

WEB_FILE(queue_openapi, "frontd/http/api/queue.json");

enum {
    CHANNEL = 1,
    FETCH_BYTES = 1 << 20,
    WAIT_MS_MAX = 5 * 60 * 1000,
    LEASE_MS_MAX = 12 * 3600 * 1000,
    DELAY_MS_MAX = 7 * 24 * 3600 * 1000,
    /* While the group has unacknowledged messages, even a fetch without `wait` waits so long: */
    DELIVERY_MS = 200, /* for them to be read */
    ROLE_MS = 4000,    /* for an exclusive group to choose its active member */
    FETCH_ATTEMPTS_MAX = 3,
};

/* --- fetch --- */

struct fetch {
    struct wheel_timer timer;
    uint64_t until_ms; /* the end of `wait` */
    uint64_t lease_ms;
    struct buf consume;
    unsigned attempts;
    struct buf deliveries; /* for each Deliver, two sizes, the message, and its batch */
    bool is_attached;
    bool is_due; /* leave as soon as it is attached */
    bool is_leaving;
    bool is_paused;
    bool has_backlog;
};

static void fetch_join(struct web_call *call)
{
    struct fetch *self = call->ud;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    buf_reset(&self->deliveries);
    self->is_attached = self->is_due = self->is_leaving = false;
    self->attempts++;
    web_ask(call, CHANNEL, BODY(CONSUME), buf_span(&self->consume));
}

/* Was the stream's leader lost before it had granted a lease, or had said that there is none? */
static bool fetch_must_repeat(const struct fetch *self, struct span cancel_ok)
{
    bool lacks_lease = self->deliveries.size != 0 && cancel_ok_view(cancel_ok).lease_ms == 0;
    return (lacks_lease || cancel_ok.size == 0) && self->attempts < FETCH_ATTEMPTS_MAX;
}

static void fetch_leave(struct web_call *call)
{
    struct fetch *self = call->ud;
    LOCAL_BUF(cancel);
    self->is_due = true;
    if (self->is_attached && !self->is_leaving) {
        self->is_leaving = true;
        VIEW_WRITE(&cancel, cancel, .lease = true, WITH(lease_ms, self->lease_ms));
        web_ask(call, CHANNEL, BODY(CANCEL), buf_span(&cancel));
    }
}

static void fetch_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    fetch_leave(ud);
}

static void fetch_wait(struct web_call *call, uint64_t backlog_ms)
{
    struct fetch *self = call->ud;
    uint64_t now_ms = loop_now_ms(call->frontd->loop);
    uint64_t wait_ms = max_u64(self->until_ms - min_u64(now_ms, self->until_ms),
                               self->has_backlog && !self->is_paused ? backlog_ms : 0);
    loop_timer_start(call->frontd->loop, &self->timer, self->is_due ? 0 : wait_ms);
}

/* Append the messages of one delivery, each with a comma after it. */
static void append_delivery(struct buf *out, struct span meta, struct span batch,
                            struct cancel_ok_view ok)
{
    struct deliver_view deliver = deliver_view(meta);
    struct receipt receipt;
    for (uint32_t i = 0; i <= deliver.partition; i++) {
        (void) view_next_bytes(&ok.leases, &ok.lease); /* a plain stream has only `lease` */
    }
    if (ok.lease.size != sizeof(receipt.lease)) {
        return; /* the group has taken the messages back */
    }
    memcpy(receipt.lease, ok.lease.data, ok.lease.size);
    struct record_walk walk = record_walk_of_delivery(&deliver, batch);
    while (record_walk_next(&walk)) {
        receipt.offset = walk.offset;
        buf_append_text(out, "\n{\"receipt\": ");
        receipt_append(out, &receipt);
        buf_printf(out, ", \"offset\": %" PRIu64 ", \"ts_us\": %" PRIu64 ", \"attempt\": %" PRIu32,
                   walk.offset - position_make(deliver.partition, 0), walk.ts_us, walk.attempt);
        if (deliver.has_partition) {
            buf_printf(out, ", \"partition\": %" PRIu32, deliver.partition);
        }
        if (deliver.epoch != 0) {
            buf_printf(out, ", \"epoch\": %" PRIu64, deliver.epoch);
        }
        buf_append_text(out, ", ");
        if (walk.record.id.size != 0) {
            record_json_field(out, "id", walk.record.id);
            buf_append_text(out, ", ");
        }
        record_json_end(out, walk.record.key, walk.record.raw, walk.record.payload);
        out->data[out->size - 1] = ','; /* instead of the line end */
    }
}

static void fetch_respond(struct web_call *call, struct span cancel_ok)
{
    const struct fetch *self = call->ud;
    struct span rest = buf_span(&self->deliveries);
    size_t sizes[2];
    LOCAL_BUF(out);
    if (cancel_ok.size == 0) {
        web_fail(call, ERR_NO_QUORUM, "the stream's leader has changed, or does not answer");
        return;
    }
    buf_append_text(&out, "{\"messages\": [");
    while (rest.size != 0) {
        memcpy(sizes, rest.data, sizeof(sizes));
        struct span meta = span_make(rest.data + sizeof(sizes), sizes[0]);
        struct span batch = span_make(meta.data + meta.size, sizes[1]);
        rest =
            span_make(batch.data + batch.size, rest.size - sizeof(sizes) - meta.size - batch.size);
        append_delivery(&out, meta, batch, cancel_ok_view(cancel_ok));
    }
    out.size -= out.data[out.size - 1] == ',';
    buf_printf(&out, "], \"lease_ms\": %" PRIu64 ", \"paused\": %s}\n",
               cancel_ok_view(cancel_ok).lease_ms, self->is_paused ? "true" : "false");
    web_respond(call, 200, WEB_JSON, buf_span(&out));
}

static void fetch_event(struct web_call *call, uint64_t type)
{
    struct fetch *self = call->ud;
    if (type == RAILGUN__GROUP_EVENT__TYPE__EVENT_ACTIVE ||
        type == RAILGUN__GROUP_EVENT__TYPE__EVENT_STANDBY) {
        fetch_wait(call, DELIVERY_MS);
    } else if (type == RAILGUN__GROUP_EVENT__TYPE__EVENT_PAUSED ||
               type == RAILGUN__GROUP_EVENT__TYPE__EVENT_BREAKER ||
               type == RAILGUN__GROUP_EVENT__TYPE__EVENT_RESUMED) {
        self->is_paused = type != RAILGUN__GROUP_EVENT__TYPE__EVENT_RESUMED;
    }
}

static void fetch_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct fetch *self = call->ud;
    struct span body = answer->body;
    const size_t sizes[] = {body.size, answer->batch.size};
    switch (answer->type) {
    case BODY(CONSUME_OK):
        self->is_attached = true;
        self->is_paused = consume_ok_view(body).paused;
        self->has_backlog = consume_ok_view(body).floor + 1 < consume_ok_view(body).end_offset;
        fetch_wait(call, group_spec_view(consume_ok_view(body).spec).mode ==
                                 RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE
                             ? ROLE_MS
                             : DELIVERY_MS);
        break;
    case BODY(DELIVER):
        buf_append(&self->deliveries, span_make(sizes, sizeof(sizes)));
        buf_append(&self->deliveries, body);
        buf_append(&self->deliveries, answer->batch);
        fetch_leave(call);
        break;
    case BODY(GO_AWAY):
        fetch_leave(call);
        break;
    case BODY(GROUP_EVENT):
        fetch_event(call, group_event_view(body).type);
        break;
    case BODY(CANCEL): /* the group or the stream was deleted, for example */
        if (cancel_view(body).code == (uint64_t) -ERR_STALE_DELIVERY) {
            /* a keyed group has just taken the messages back: the request was not wrong */
            web_respond(call, 200, WEB_JSON,
                        span_of("{\"messages\": [], \"lease_ms\": 0, \"paused\": false}\n"));
        } else if (cancel_view(body).code != (uint64_t) -ERR_NO_QUORUM || !self->is_leaving) {
            web_fail(call, -(int) cancel_view(body).code, NULL);
        }
        break;
    case BODY(CANCEL_OK):
        if (fetch_must_repeat(self, body)) {
            fetch_join(call);
        } else {
            fetch_respond(call, body);
        }
        break;
    default:
        break;
    }
}

static void fetch_end(struct web_call *call)
{
    struct fetch *self = call->ud;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    buf_release(&self->consume);
    buf_release(&self->deliveries);
}

static void fetch(struct web_call *call)
{
    static const struct web_events events = {.on_answer = fetch_answer, .on_end = fetch_end};
    const char *name = web_param(call, "consumer");
    uint64_t limit = 1;
    uint64_t wait_ms = 0;
    uint64_t lease_ms = 0;
    if (!web_param_number(call, "limit", RECEIPTS_MAX, &limit) ||
        !web_param_duration(call, "wait", WAIT_MS_MAX, &wait_ms) ||
        !web_param_duration(call, "lease", LEASE_MS_MAX, &lease_ms)) {
        return;
    }
    if (limit == 0 || (lease_ms == 0 && web_param(call, "lease") != NULL)) {
        web_fail(call, ERR_BAD_REQUEST, "limit and lease must be above 0");
        return;
    }
    if (call->body.size != 0 && !span_is(text_trim(call->body), "{}")) {
        web_fail(call, ERR_BAD_REQUEST, "a fetch has no body: limit, wait and lease go in the URL");
        return;
    }
    struct fetch *self = web_use_state(call, &events, sizeof(*self));
    self->until_ms = loop_now_ms(call->frontd->loop) + wait_ms;
    self->lease_ms = lease_ms;
    wheel_timer_init(&self->timer, fetch_fire, call);
    call->ends_with_client = wait_ms != 0;
    VIEW_WRITE(&self->consume, consume, WITH(stream, span_of(web_param(call, "stream"))),
               WITH(group, span_of(web_param(call, "group"))),
               WITH(consumer, span_of(name != NULL ? name : "http")), .takes_skips = true,
               .whole_topic = true, .takes_lease = true,
               WITH_MESSAGE(credit, credit, WITH(messages, limit), WITH(bytes, FETCH_BYTES)));
    fetch_join(call);
}

/* --- ack, nack and extend --- */

struct settling {
    struct buf receipts; /* array of struct receipt */
    struct buf members;  /* of the JSON object, each with a comma before it */
};

static void settle_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct settling *self = call->ud;
    const struct receipt *receipts = (const void *) self->receipts.data;
    LOCAL_MESSAGE(Railgun__SettleOk, ok);
    size_t done = 0;
    size_t already = 0;
    int error = 0;
    if (answer->type != BODY(SETTLE_OK)) {
        return;
    }
    if (SCAN_UNPACK(answer->body, railgun__settle_ok, &ok) != 0 ||
        ok->n_codes != self->receipts.size / sizeof(*receipts)) {
        web_fail(call, ERR_INTERNAL, "logd has sent a malformed answer");
        return;
    }
    buf_append_text(&self->members, ",\"failed\":[");
    for (size_t i = 0; i < ok->n_codes; i++) {
        int code = -(int) ok->codes[i];
        done += code == 0;
        already += code == ERR_ALREADY;
        if (code != 0 && code != ERR_ALREADY) {
            buf_append_text(&self->members, error != 0 ? ",{\"receipt\":" : "{\"receipt\":");
            receipt_append(&self->members, &receipts[i]);
            buf_printf(&self->members, ",\"error\":\"%s\"}", err_name(code));
            error = error != 0 ? error : code;
        }
    }
    buf_printf(&self->members, "],\"done\":%zu,\"already\":%zu", done, already);
    if (ok->lease_ms != 0) {
        buf_printf(&self->members, ",\"lease_ms\":%" PRIu64, ok->lease_ms);
    }
    if (error != 0) {
        web_fail(call, error,
                 error == ERR_STALE_DELIVERY ? "its lease is over, or its message is reported"
                 : error == ERR_BAD_CONFIG   ? "reject needs a group with a dead-letter stream"
                                             : NULL);
        return;
    }
    self->members.data[0] = '{';
    buf_append_text(&self->members, "}\n");
    web_respond(call, 200, WEB_JSON, buf_span(&self->members));
}

static void settle_problem(struct web_call *call, struct buf *out)
{
    const struct settling *self = call->ud;
    buf_append(out, buf_span(&self->members));
}

static void settle_end(struct web_call *call)
{
    struct settling *self = call->ud;
    buf_release(&self->receipts);
    buf_release(&self->members);
}

/* `time` names the parameter for Settle.ms. */
static void settle(struct web_call *call, Railgun__Settle__Op op, const char *time, uint64_t ms_max)
{
    static const struct web_events events = {
        .on_answer = settle_answer, .on_problem = settle_problem, .on_end = settle_end};
    struct settling *self = web_use_state(call, &events, sizeof(*self));
    LOCAL_BUF(body);
    uint64_t ms = UINT64_MAX;
    const char *problem = receipts_read(call->body, &self->receipts);
    if (problem != NULL) {
        buf_printf(&body, "the body must be {\"receipts\": [...]}, or a receipt on each line: %s",
                   problem);
        web_fail(call, ERR_BAD_REQUEST, buf_text(&body));
    } else if (web_param_duration(call, time, ms_max, &ms)) {
        VIEW_WRITE(&body, settle, WITH(stream, span_of(web_param(call, "stream"))),
                   WITH(group, span_of(web_param(call, "group"))), WITH(op, op),
                   .whole_topic = true, WITH(reason, span_or_empty(web_param(call, "reason"))));
        if (ms != UINT64_MAX) {
            pb_append_varint(&body, SETTLE__MS, ms);
        }
        receipts_encode(buf_span(&self->receipts), &body, SETTLE__RECEIPTS);
        web_ask(call, 0, BODY(SETTLE), buf_span(&body));
    }
}

static void ack(struct web_call *call)
{
    settle(call, RAILGUN__SETTLE__OP__ACK, "none", 0);
}

static void nack(struct web_call *call)
{
    bool is_reject = false;
    if (web_param_flag(call, "reject", &is_reject)) {
        settle(call, is_reject ? RAILGUN__SETTLE__OP__REJECT : RAILGUN__SETTLE__OP__NACK, "delay",
               DELAY_MS_MAX);
    }
}

static void extend(struct web_call *call)
{
    settle(call, RAILGUN__SETTLE__OP__EXTEND, "lease", LEASE_MS_MAX);
}

/* --- commit --- */

static void commit_answer(struct web_call *call, const struct gateway_answer *answer)
{
    const struct commit_counts *counts = call->ud;
    LOCAL_BUF(out);
    if (answer->type == BODY(TXN_OK)) {
        buf_printf(&out, "{\"done\":%zu,\"records\":%zu}\n", counts->receipts, counts->records);
        web_respond(call, 200, WEB_JSON, buf_span(&out));
    }
}

static void trace_output(void *ud, struct span stream, struct buf *batch)
{
    const struct web_call *call = ud;
    api_trace_batch(call, session_stream(call->session, stream), batch);
}

static void commit(struct web_call *call)
{
    static const struct web_events events = {.on_answer = commit_answer};
    LOCAL_BUF(txn);
    struct commit_counts *counts = web_use_state(call, &events, sizeof(*counts));
    VIEW_WRITE(&txn, txn, WITH(stream, span_of(web_param(call, "stream"))),
               WITH(group, span_of(web_param(call, "group"))), .whole_topic = true);
    LOCAL_BUF(why);
    const char *problem =
        commit_read(call->body, (struct commit_editor){trace_output, call}, &txn, &why, counts);
    if (problem != NULL) {
        buf_reset(&txn);
        buf_printf(&txn,
                   "the body must be {\"receipts\": [...], \"outputs\": [{\"stream\": NAME, "
                   "\"records\": [...]}]}: %s",
                   problem);
        web_fail(call, ERR_BAD_REQUEST, buf_text(&txn));
    } else {
        web_ask(call, 0, BODY(TXN), buf_span(&txn));
    }
}

static const struct web_route routes[] = {
    {"POST", "/v1/streams/{stream}/groups/{group}/fetch", fetch, "limit wait lease consumer", 0},
    {"POST", "/v1/streams/{stream}/groups/{group}/ack", ack, NULL, 0},
    {"POST", "/v1/streams/{stream}/groups/{group}/nack", nack, "delay reject reason", 0},
    {"POST", "/v1/streams/{stream}/groups/{group}/extend", extend, "lease", 0},
    {"POST", "/v1/streams/{stream}/groups/{group}/commit", commit, NULL, 0},
    {0},
};

const struct web_part api_queue = {.routes = routes, .openapi = queue_openapi};
