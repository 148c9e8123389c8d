/* topics: ephemeral messages over HTTP: publishing, subscribing as events, requests and replies.
 * Must never keep more of a body than one line and the messages of one read. */
#include "frontd/http/api/messaging.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/bus/bus.h"
#include "common/show/record_json.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/reply_failure.h"

#include "frontd/http/api/lines.h"
#include "frontd/http/api/records.h"

WEB_FILE(topics_openapi, "frontd/http/api/topics.json");

enum { CHANNEL = 1, FRAME_BYTES = 64 << 10, TIMEOUT_MS_MAX = 600000, REPLIES_MAX = 65535 };
enum { ADDRESS_BYTES = 1024 }; /* more than the server adds to a request */

/* An absent parameter is empty. */
static struct span param(const struct web_call *call, const char *name)
{
    return span_or_empty(web_param(call, name));
}

/* Add the headers of api_keep_headers, or for a line those of api_keep_trace, unless the message
 * would then exceed a limit: clients send those headers unasked. */
static void keep_headers(bool is_line, const struct web_call *call, struct span payload,
                         struct span key, uint64_t bytes_max, struct buf *headers)
{
    struct es_limits limits = es_limits_default();
    struct es_message message;
    size_t given = headers->size;
    if (is_line) {
        api_keep_trace(call, buf_span(headers), headers);
    } else {
        api_keep_headers(call, payload, headers);
    }
    if (headers->size != given &&
        (es_message_read(buf_span(headers), &limits, &message) != 0 ||
         es_append_raw_size(param(call, "topic"), payload, key, buf_span(headers),
                            (struct span){0}) > bytes_max)) {
        headers->size = given;
    }
}

/* Send a frame that is `body`, then the request's body as an EsMessage: as its payload, or as the
 * text of a failure. */
static void ask_with_message(struct web_call *call, uint32_t type, struct buf *body,
                             bool is_failure)
{
    LOCAL_BUF(headers);
    struct span key = {0};
    if (is_failure) {
        es_header_append(&headers, span_of(REPLY_FAILURE_HEADER), reply_failure_cut(call->body));
    }
    if (api_key_and_headers(call, &key, &headers)) {
        struct span payload = is_failure ? span_of("") : call->body;
        keep_headers(false, call, payload, key,
                     es_limits_default().message_bytes_max - ADDRESS_BYTES, &headers);
        es_append(body, param(call, "topic"), payload, key, buf_span(&headers), (struct span){0});
        web_ask(call, 0, type, buf_span(body));
    }
}

/* Append a message as `adminctl es sub -o json` writes it. A reply has no topic.
 * `left_ms` is the time until a request's deadline; 0: it has none. */
static void append_message(struct buf *out, struct span message, bool is_reply, uint64_t left_ms)
{
    struct es_message_view view = es_message_view(message);
    struct span reply_to = view.reply_to;
    buf_append_byte(out, '{');
    if (!is_reply) {
        record_json_field(out, "topic", view.topic);
        buf_append_text(out, ", ");
    }
    if (reply_to.size != 0) {
        record_json_field(out, "reply_to", reply_to);
        buf_append_text(out, ", ");
    }
    if (left_ms != 0) {
        buf_printf(out, "\"time_left_ms\": %" PRIu64 ", ", left_ms);
    }
    record_json_end(out, view.key, message, view.payload);
}

/* --- publishing --- */

struct publishing {
    struct span key;
    struct buf headers; /* of the request; those of a line follow for a moment */
    struct api_lines lines;
    struct buf frame;
    bool is_open; /* a frame waits for its answer */
    uint64_t published;
    uint64_t matched;
};

static void add_message(struct web_call *call, struct span payload, struct span key)
{
    struct publishing *self = call->ud;
    if (self->frame.size == 0) {
        pb_append_bytes(&self->frame, ES_PUBLISH__EXCHANGE, param(call, "exchange"));
    }
    es_append(&self->frame, param(call, "topic"), payload, key.size != 0 ? key : self->key,
              buf_span(&self->headers), (struct span){0});
}

/* Add the message of the next line. Returns false if there is none, or it is refused. */
static bool add_line(struct web_call *call)
{
    struct publishing *self = call->ud;
    struct record_json_header headers[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    if (!api_lines_record(&self->lines, call->frontd->settings->frame_bytes_max, "limits.frame",
                          headers, &record)) {
        return false;
    }
    size_t own_size = self->headers.size;
    for (size_t i = 0; i < record.header_count; i++) {
        es_header_append(&self->headers, record.headers[i].name, record.headers[i].value);
    }
    keep_headers(true, call, record.payload, record.key.size != 0 ? record.key : self->key,
                 call->frontd->settings->record_bytes_max, &self->headers);
    add_message(call, record.payload, record.key);
    self->headers.size = own_size;
    return true;
}

/* One frame is open at a time, so the published messages are the first ones of the body. */
static void publish_go_on(struct web_call *call)
{
    struct publishing *self = call->ud;
    uint64_t bytes_max = api_batch_bytes(call, FRAME_BYTES);
    bool has_more = !self->is_open && self->lines.error == 0 && api_is_json_lines(call);
    while (has_more && self->frame.size < bytes_max) {
        has_more = add_line(call);
    }
    if (self->frame.size != 0) {
        web_ask(call, 0, BODY(ES_PUBLISH), buf_span(&self->frame));
        buf_reset(&self->frame);
        self->is_open = true;
    } else if (!self->is_open && self->lines.error != 0) {
        web_fail(call, self->lines.error, buf_text(&self->lines.problem));
    } else if (!self->is_open && self->lines.is_ended) {
        buf_printf(&self->frame, "{\"published\":%" PRIu64 ",\"matched\":%" PRIu64 "}\n",
                   self->published, self->matched);
        web_respond(call, 200, WEB_JSON, buf_span(&self->frame));
    }
    web_pause_body(call, self->is_open);
    /* if it fails, the call has ended */
    (void) web_keep_body(call, self->lines.text.capacity + self->frame.capacity);
}

static void publish_body(struct web_call *call, struct span piece)
{
    struct publishing *self = call->ud;
    if (api_is_json_lines(call)) {
        api_lines_add(&self->lines, piece);
    } else {
        keep_headers(false, call, piece, self->key, call->frontd->settings->record_bytes_max,
                     &self->headers);
        add_message(call, piece, self->key);
        self->lines.is_ended = true;
    }
    publish_go_on(call);
}

static void publish_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct publishing *self = call->ud;
    if (answer->type != BODY(ES_PUBLISH_OK)) {
        return;
    }
    /* a varint for each message */
    struct view_list matched = es_publish_ok_view(answer->body).matched;
    for (uint64_t count = 0; view_next_number(&matched, &count); self->published++) {
        self->matched += count;
    }
    self->is_open = false;
    publish_go_on(call);
}

static void publish_problem(struct web_call *call, struct buf *out)
{
    const struct publishing *self = call->ud;
    buf_printf(out, ",\"published\":%" PRIu64, self->published);
}

static void publish_end(struct web_call *call)
{
    struct publishing *self = call->ud;
    api_lines_release(&self->lines);
    buf_release(&self->headers);
    buf_release(&self->frame);
}

static void publish(struct web_call *call)
{
    static const struct web_events events = {.on_body = publish_body,
                                             .on_answer = publish_answer,
                                             .on_problem = publish_problem,
                                             .on_end = publish_end};
    struct publishing *self = web_use_state(call, &events, sizeof(*self));
    if (api_key_and_headers(call, &self->key, &self->headers) && !api_is_json_lines(call)) {
        web_collect_body(call, call->frontd->settings->record_bytes_max, "limits.record");
    }
}

/* --- subscribing --- */

static void append_event(struct buf *out, struct span event)
{
    struct group_event_view view = group_event_view(event);
    uint64_t type = view.type;
    if (type == RAILGUN__GROUP_EVENT__TYPE__EVENT_DROPPED) {
        buf_printf(out,
                   "event: dropped\ndata: {\"count\":%" PRIu64 ",\"first_topic\":", view.count);
        json_quoted(out, view.first_topic);
        buf_append_text(out, ",\"last_topic\":");
        json_quoted(out, view.last_topic);
        buf_append_text(out, "}\n\n");
    } else if (type == RAILGUN__GROUP_EVENT__TYPE__EVENT_MISSED) {
        buf_append_text(out, "event: missed\ndata: {\"detail\":");
        json_quoted(out, view.detail);
        buf_append_text(out, "}\n\n");
    }
}

/* Append a message as an event, unless it is a request whose deadline has passed. */
static void append_delivery(struct buf *out, struct span message)
{
    uint64_t due_ms = es_message_view(message).due_ms;
    uint64_t now_ms = due_ms != 0 ? bus_clock_ms() : 0;
    if (due_ms == 0 || due_ms > now_ms) {
        buf_append_text(out, "data: ");
        append_message(out, message, false, due_ms - now_ms);
        buf_append_byte(out, '\n');
    }
}

/* The subscription sends only what the connection has room for, and queues or drops the rest. */
static void subscription_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct span rest = answer->body;
    struct span message;
    LOCAL_BUF(out);
    if (answer->type == BODY(CANCEL)) {
        web_fail(call, -(int) cancel_view(rest).code, "the subscription has ended");
    } else if (answer->type == BODY(GO_AWAY)) {
        web_fail(call, ERR_GOING_AWAY, NULL); /* unless the events have begun, and so ended */
    } else if (answer->type == BODY(ES_SUBSCRIBE_OK)) {
        web_begin(call, WEB_EVENTS);
        web_event(&out, "subscribed", span_of("{}"));
    } else if (answer->type == BODY(GROUP_EVENT)) {
        append_event(&out, rest);
    }
    struct view_list messages = es_deliver_view(rest).messages;
    while (answer->type == BODY(ES_DELIVER) && view_next_bytes(&messages, &message)) {
        append_delivery(&out, message);
    }
    web_write(call, buf_span(&out));
}

static void subscribe(struct web_call *call)
{
    static const struct web_events events = {.on_answer = subscription_answer};
    /* in the order of EsSubscribe.Policy */
    static const char *const policies[] = {"drop-old",   "drop-new", "conflate",
                                           "disconnect", "wait",     NULL};
    struct span name = param(call, "policy");
    LOCAL_BUF(body);
    bool is_sticky = false;
    bool is_near = false;
    bool only_watches = false;
    uint64_t messages_max = 0;
    size_t policy = 0;
    while (name.size != 0 && policies[policy] != NULL && !span_is(name, policies[policy])) {
        policy++;
    }
    if (policies[policy] == NULL) {
        web_fail(call, ERR_BAD_REQUEST, "policy: drop-old, drop-new, conflate, disconnect or wait");
    } else if (str_ends_with(web_param(call, "topic"), ".")) {
        web_fail(call, ERR_BAD_REQUEST, "the matcher ends with a dot; in a URL, write # as %23");
    } else if (web_param_flag(call, "sticky", &is_sticky) &&
               web_param_flag(call, "prefer_near", &is_near) &&
               web_param_flag(call, "only_watches", &only_watches) &&
               web_param_number(call, "max_messages", UINT32_MAX, &messages_max)) {
        call->events = &events;
        call->ends_with_client = true;
        pb_append_bytes(&body, ES_SUBSCRIBE__EXCHANGE, param(call, "exchange"));
        for (struct span rest = param(call, "topic"); rest.size != 0;) {
            pb_append_bytes(&body, ES_SUBSCRIBE__MATCHERS, str_take(&rest, ','));
        }
        VIEW_WRITE(&body, es_subscribe, WITH(group, param(call, "group")),
                   WITH(policy, (uint32_t) policy), WITH(max_messages, (uint32_t) messages_max),
                   WITH(sticky_by_key, is_sticky), .prefer_near = is_near,
                   .only_watches = only_watches, WITH(consumer, span_of("http")));
        web_ask(call, CHANNEL, BODY(ES_SUBSCRIBE), buf_span(&body));
    }
}

/* --- requests and replies --- */

/* Add the headers of a reply as Railgun-Header-NAME. What HTTP allows in no name is
 * percent-encoded. */
static void add_headers(struct web_call *call, struct span message)
{
    struct span name;
    struct span value;
    while (batch_header_next(&message, &name, &value) == 1) {
        LOCAL_BUF(field);
        buf_append_text(&field, "Railgun-Header-");
        for (size_t i = 0; i < name.size; i++) {
            uint8_t byte = name.data[i];
            bool is_token =
                byte > ' ' && byte < 0x7f && strchr("\"(),/:;<=>?@[\\]{}", byte) == NULL;
            buf_printf(&field, is_token ? "%c" : "%%%02X", byte);
        }
        web_add_header(call, buf_text(&field), value);
    }
}

/* Pass a reply on. If it is the first failure, keep its text in `failure` instead. */
static void request_take_reply(struct web_call *call, struct span message, struct buf *failure)
{
    bool is_single = web_param(call, "replies") == NULL;
    struct span text;
    LOCAL_BUF(line);
    if (is_single) {
        add_headers(call, message);
    }
    if (reply_failure_find(message, &text)) {
        buf_append(failure, failure->size == 0 ? text : span_of(""));
    } else if (is_single) {
        web_respond(call, 200, "application/octet-stream", es_message_view(message).payload);
    } else {
        append_message(&line, message, true, 0);
        web_begin(call, WEB_JSON_LINES);
        web_write(call, buf_span(&line));
    }
}

static void request_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct buf *failure = call->ud;
    struct result_view result;
    LOCAL_BUF(detail);
    if (answer->type != BODY(RESULT) || result_view_check(answer->body, &result) != 0) {
        return;
    }
    int error = -(int) result.code;
    if (error == 0) {
        request_take_reply(call, answer->batch.size != 0 ? answer->batch : result.message, failure);
    }
    if (result.more) {
        return;
    }
    if (failure->size != 0) {
        web_fail(call, ERR_RESPONDER_FAILED, buf_text(failure));
    } else if (error != 0 &&
               (!web_has_begun(call) || (error != ERR_RS_TIMEOUT && error != ERR_RESPONDER_LOST))) {
        buf_append(&detail, result.detail);
        /* Only a node that drains cancels it. The request may have been processed. */
        web_fail(call, error == ERR_RS_CANCELLED ? ERR_TIMEOUT : error,
                 detail.size != 0 ? buf_text(&detail) : NULL);
    }
    web_end(call);
}

static void request_end(struct web_call *call)
{
    buf_release(call->ud);
}

static void request(struct web_call *call)
{
    static const struct web_events events = {.on_answer = request_answer, .on_end = request_end};
    LOCAL_BUF(body);
    uint64_t timeout_ms = 0;
    uint64_t replies = 0;
    if (web_param_duration(call, "timeout", TIMEOUT_MS_MAX, &timeout_ms) &&
        web_param_number(call, "replies", REPLIES_MAX, &replies)) {
        (void) web_use_state(call, &events, sizeof(struct buf)); /* for a failure's text */
        call->ends_with_client = timeout_ms != 0;                /* it may be long */
        VIEW_WRITE(&body, request, WITH(exchange, param(call, "exchange")),
                   WITH(timeout_ms, (uint32_t) timeout_ms), WITH(max_replies, (uint32_t) replies));
        ask_with_message(call, BODY(REQUEST), &body, false);
    }
}

static void reply_answer(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type == BODY(REPLY_OK)) {
        web_respond(call, 204, NULL, (struct span){0});
    }
}

static void reply(struct web_call *call)
{
    static const struct web_events events = {.on_answer = reply_answer};
    LOCAL_BUF(body);
    bool is_failure = false;
    call->events = &events;
    if (web_param_flag(call, "fail", &is_failure)) {
        pb_append_bytes(&body, REPLY__REPLY_TO, param(call, "address"));
        ask_with_message(call, BODY(REPLY), &body, is_failure);
    }
}

static const struct web_route routes[] = {
    {"POST", "/v1/topics/{topic}", publish, "exchange key", WEB_BODY_IN_PIECES},
    {"GET", "/v1/topics/{topic}", subscribe,
     "exchange group prefer_near only_watches sticky policy max_messages", WEB_VIEWER},
    {"POST", "/v1/requests/{topic}", request, "exchange key timeout replies", 0},
    {"POST", "/v1/replies/{address}", reply, "key fail", 0},
    {0},
};

const struct web_part api_topics = {.routes = routes, .openapi = topics_openapi};
