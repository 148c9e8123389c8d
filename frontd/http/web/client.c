/* client: a connection that uses HTTP. It takes one request at a time, passes frames to the session
 * and answers to the route, and watches deadlines. Must never pass a frame to the session, or end a
 * call, from inside the outlet: only client_input does. */
#include "frontd/http/web/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"

#include "frontd/base/answer.h"
#include "frontd/login/bearer.h"

enum {
    STEPS_PER_TURN = 1024,
    IDLE_HEARTBEATS = 12,  /* without a request, or without progress of the output */
    SILENT_HEARTBEATS = 3, /* within a body */
    BODY_RATE_MIN = 1024,  /* bytes a second, for a body that is collected */
    KEPT_BYTES_MAX = 2048, /* a larger buffer is freed after the call */
};

/* --- frames for the session --- */

static bool account(struct web_client *self)
{
    return conn_keep_input(self->gateway.conn,
                           self->gateway.queued_bytes + self->body.size + self->now.kept_bytes);
}

bool web_keep_body(struct web_call *call, size_t bytes)
{
    struct web_client *self = client_of(call);
    self->now.kept_bytes = bytes;
    if (!account(self)) {
        web_fail(call, ERR_OVERLOADED, "too much is being received at once");
    }
    return self->now.writing != WRITING_DONE;
}

void web_ask_parts(struct web_call *call, uint32_t channel, uint32_t type, struct span first,
                   struct span second)
{
    struct web_client *self = client_of(call);
    uint64_t corr = ++self->gateway.corr;
    if (self->now.writing == WRITING_DONE) {
        return;
    }
    if (conn_input_since_ms(self->gateway.conn) != self->gateway.patience.arrived_ms) {
        self->gateway.patience = patience_of_input(self->gateway.session, 0);
    }
    if (!gateway_try_send(&self->gateway, channel, corr, type, first, second)) {
        web_fail(call, ERR_OVERLOADED, "no memory for the request");
    }
    self->now.used_channels |= channel != 0;
}

void web_ask(struct web_call *call, uint32_t channel, uint32_t type, struct span body)
{
    web_ask_parts(call, channel, type, body, (struct span){0});
}

/* Returns false if the frame must wait. */
static bool pass_frame(struct web_client *self)
{
    int result = gateway_pass(&self->gateway);
    if (result != 0 && result != ERR_AGAIN) {
        web_fail(&self->call, ERR_BAD_REQUEST, GATEWAY_BAD_TEXT);
    }
    return result != ERR_AGAIN;
}

/* --- the outlet --- */

static void client_error(struct web_client *self, const struct gateway_answer *answer)
{
    const struct web_events *events = self->call.events;
    if (events != NULL && events->on_error != NULL) {
        events->on_error(&self->call, answer);
    } else {
        web_fail_with(&self->call, answer->body);
    }
}

static void refuse_login(struct web_client *self, const struct gateway_answer *answer)
{
    int code = answer->error;
    self->is_last = true;
    if (code == ERR_QUOTA) { /* unlike other quotas, this one passes by itself */
        web_refuse(self, HTTP_STATUS_TOO_MANY_REQUESTS, code,
                   "the namespace has as many connections as its quota allows");
    } else if (code == ERR_AUTH_FAILED && self->token.size != 0) {
        web_fail(&self->call, code,
                 bearer_is_token(self->call.frontd, buf_span(&self->token))
                     ? "the issuer's token is refused: the node's log has the cause"
                     : "the token (rgt1..., without the rest of a connection string) is wrong, "
                       "expired, revoked or not for this namespace, or it came without TLS");
    } else {
        web_fail_with(&self->call, answer->body);
    }
}

static void client_answer(void *ud, const struct gateway_answer *answer)
{
    struct web_client *self = ud;
    struct web_call *call = &self->call;
    if (answer->type == BODY(GO_AWAY)) {
        self->is_last = true;
        if (self->now.writing == WRITING_EVENTS) {
            web_end(call);
        }
        gateway_wake(&self->gateway);
    }
    if (answer->corr != 0 && answer->corr == self->hello_corr) {
        self->hello_corr = 0;
        if (answer->type == BODY(HELLO_OK) && self->now.is_started) { /* after web_log_in */
            call->events->on_answer(call, answer);
        } else if (answer->type == BODY(HELLO_OK)) {
            web_logged_in(self);
        } else {
            refuse_login(self, answer);
        }
    } else if (!self->now.is_started || self->now.writing == WRITING_DONE ||
               (answer->corr != 0 && answer->corr < self->now.first_corr) ||
               (answer->channel == 0 &&
                (answer->type == BODY(CREDIT) || answer->type == BODY(PEERS)))) {
        return;
    } else if (answer->type == BODY(ERROR)) {
        client_error(self, answer);
    } else if (call->events != NULL && call->events->on_answer != NULL) {
        call->events->on_answer(call, answer);
    }
}

/* --- the end of a call --- */

void *web_use_state(struct web_call *call, const struct web_events *events, size_t size)
{
    call->events = events;
    call->ud = gateway_new_array(&client_of(call)->inner, 1, size);
    return call->ud;
}

static void end_route(struct web_client *self)
{
    struct web_call *call = &self->call;
    const struct web_events *events = call->events;
    call->events = NULL;
    if (events != NULL && events->on_end != NULL) {
        events->on_end(call);
    }
    gateway_call_end(&self->inner);
    gateway_drop_queue(&self->gateway);
    gzip_destroy(&self->gzip);
    self->hello_corr = 0;
    self->now.kept_bytes = 0;
}

static void empty(struct buf *buffer)
{
    if (buffer->capacity > KEPT_BYTES_MAX) {
        buf_release(buffer);
    }
    buf_reset(buffer);
}

static void next_call(struct web_client *self)
{
    struct web_call *call = &self->call;
    if (self->now.used_channels || !session_is_idle(call->session)) {
        web_log_out(self);
    }
    limits_end_use(call->frontd->limits, &call->session->use);
    *call = (struct web_call){.frontd = call->frontd, .session = call->session};
    self->now = (struct progress){.since_ms = web_now_ms(self)};
    empty(&self->head);
    empty(&self->params);
    empty(&self->body);
    empty(&self->headers);
    empty(&self->token);
    web_parser_init(self);
}

/* Close when all output is written: a closing connection has only a second for that. */
static void finish(struct web_client *self)
{
    if (conn_outbound_bytes(self->gateway.conn) == 0) {
        conn_finish(self->gateway.conn);
    } else {
        conn_want_room_below(self->gateway.conn, 1);
    }
}

static void client_free(struct web_client *self)
{
    web_response_done(self);
    end_route(self);
    wheel_cancel(loop_wheel(self->call.frontd->loop), &self->timer);
    self->web->connections--;
    buf_erase(&self->head);
    buf_erase(&self->login);
    buf_erase(&self->token);
    buf_release(&self->params);
    buf_release(&self->body);
    buf_release(&self->headers);
    gateway_free(&self->gateway);
}

/* --- the connection --- */

/* May the next request begin? Without a login, only one response is kept in memory. */
static bool may_begin(struct web_client *self)
{
    if (conn_state(self->gateway.conn) == CONN_CONNECTED &&
        conn_outbound_bytes(self->gateway.conn) != 0) {
        conn_want_room_below(self->gateway.conn, 1);
        return false;
    }
    return web_has_room(&self->call);
}

static bool client_step(void *ud, struct span *input)
{
    struct web_client *self = ud;
    struct web_call *call = &self->call;
    struct progress *now = &self->now;
    if (now->writing == WRITING_DONE) {
        end_route(self);
    }
    if (self->gateway.queued_bytes != 0) {
        return pass_frame(self);
    }
    bool is_over = now->writing == WRITING_DONE && now->reading == READING_DONE;
    if (self->is_last && (is_over || now->reading == READING_NOTHING)) {
        finish(self);
        return false;
    }
    if (is_over) {
        next_call(self);
        return true;
    }
    if (now->is_redeemed && now->writing == WRITING_NOTHING) {
        now->is_redeemed = false;
        web_use_credential(self);
        return true;
    }
    if (now->is_admitted && now->writing == WRITING_NOTHING) {
        if (!now->is_started && (web_starts_early(self) || now->reading == READING_DONE)) {
            now->is_started = true;
            call->body = buf_span(&self->body);
            now->route->start(call);
            return !self->is_upgraded;
        }
        if (!now->is_continued && now->reading == READING_BODY && !call->is_body_paused) {
            now->is_continued = true;
            if (!now->is_old && web_header_has(call, "Expect", "100-continue")) {
                struct span line = span_of("HTTP/1.1 100 Continue\r\n\r\n");
                conn_send(self->gateway.conn, &line, 1, NULL);
            }
        }
    }
    if (self->gzip != NULL && gzip_has_more(self->gzip) && !call->is_body_paused) {
        web_expand(self);
        return true;
    }
    if (input->size == 0 || now->reading == READING_DONE ||
        (now->reading == READING_BODY && now->writing != WRITING_DONE && call->is_body_paused) ||
        (now->reading == READING_NOTHING && !may_begin(self))) {
        return false;
    }
    if (self->foreign != NULL && gateway_begins_tls(&self->gateway, input)) {
        return false;
    }
    if (self->gateway.partial.size != 0) { /* neither TLS nor HTTP */
        conn_fail(self->gateway.conn, ERR_PROTOCOL, NULL);
        return false;
    }
    web_take_input(self, input);
    return true;
}

static void client_input(void *ud, struct span *input, struct payload *owner)
{
    struct web_client *self = ud;
    (void) owner;
    (void) gateway_work(&self->gateway, input);
    if (self->is_upgraded) {
        (void) conn_keep_input(self->gateway.conn, 0);
        client_free(self);
        return;
    }
    (void) account(self); /* web_keep_body enforces the limit */
}

static void client_end(void *ud)
{
    struct web_client *self = ud;
    self->is_last = true;
    if (self->now.reading == READING_HEAD || self->now.reading == READING_BODY) {
        web_fail(&self->call, ERR_BAD_REQUEST, "the request is incomplete");
        self->now.reading = READING_DONE;
    }
    if (self->call.ends_with_client && self->now.writing != WRITING_DONE) {
        conn_abort(self->gateway.conn);
    }
    conn_wake(self->gateway.conn);
}

static void client_last(void *ud, int error, const char *detail)
{
    struct web_client *self = ud;
    LOCAL_BUF(message);
    self->is_last = true;
    if (self->now.reading == READING_NOTHING || self->now.writing == WRITING_DONE) {
        return;
    }
    if (error == 0 && self->now.writing == WRITING_EVENTS) {
        web_end(&self->call);
        return;
    }
    /* The session may have passed on a change. */
    const struct session *session = self->call.session;
    bool is_unsure = self->parser.method != HTTP_GET && self->now.writing == WRITING_NOTHING &&
                     (session->request_count != 0 || !list_is_empty(&session->asked));
    error = is_unsure ? ERR_TIMEOUT : error != 0 ? error : ERR_GOING_AWAY;
    answer_error_body(&message, error, detail);
    struct gateway_answer last = gateway_answer_of(BODY(ERROR), buf_span(&message));
    client_error(self, &last);
    web_fail_with(&self->call, buf_span(&message)); /* unless the route has done so */
}

static void client_room(void *ud)
{
    struct web_client *self = ud;
    const struct web_events *events = self->call.events;
    if (self->now.wants_room && web_has_room(&self->call)) {
        self->now.wants_room = false;
        if (events != NULL && events->on_room != NULL && self->now.writing != WRITING_DONE) {
            events->on_room(&self->call);
        }
    }
    conn_wake(self->gateway.conn);
}

static void client_closed(void *ud)
{
    struct web_client *self = ud;
    self->call.session->is_dead = true; /* the outlet must not reach the client any more */
    client_free(self);
}

/* --- deadlines --- */

static bool request_is_slow(struct web_client *self)
{
    const struct settings *settings = self->call.frontd->settings;
    const struct progress *now = &self->now;
    uint64_t passed_ms = web_now_ms(self) - now->since_ms;
    if (now->reading != READING_BODY) {
        return now->reading == READING_HEAD && passed_ms >= settings->hello_timeout_ms;
    }
    if (now->writing == WRITING_DONE) {
        return passed_ms >= settings->frame_grace_ms; /* the rest of the body is being skipped */
    }
    if (self->gateway.queued_bytes != 0 || self->call.is_body_paused) {
        web_restart_body_clock(self); /* it is this frontd that does not read */
        return false;
    }
    if (now->body_max == 0) {
        return web_now_ms(self) >= now->heard_ms + SILENT_HEARTBEATS * settings->heartbeat_ms;
    }
    return passed_ms >= settings->frame_grace_ms &&
           now->body_bytes < passed_ms * BODY_RATE_MIN / 1000;
}

static void client_tick(struct wheel_timer *timer, void *ud)
{
    struct web_client *self = ud;
    const struct settings *settings = self->call.frontd->settings;
    uint64_t quiet_ms = web_now_ms(self) - conn_sent_ms(self->gateway.conn);
    uint64_t idle_ms = IDLE_HEARTBEATS * settings->heartbeat_ms;
    uint64_t tick_ms = min_u64(settings->heartbeat_ms,
                               min_u64(settings->hello_timeout_ms, settings->frame_grace_ms));
    bool had_output = self->had_output; /* else it may have been queued in this turn */
    self->had_output = conn_outbound_bytes(self->gateway.conn) != 0;
    loop_timer_start(self->call.frontd->loop, timer, tick_ms / 2);
    if (request_is_slow(self)) {
        self->is_last = true;
        web_refuse(self, HTTP_STATUS_REQUEST_TIMEOUT, ERR_BAD_REQUEST,
                   "the request came too slowly");
        conn_finish(self->gateway.conn);
    } else if (conn_outbound_bytes(self->gateway.conn) != 0) {
        if (had_output && quiet_ms >= idle_ms) {
            conn_abort(self->gateway.conn);
        }
    } else if (self->now.writing == WRITING_EVENTS && quiet_ms >= settings->heartbeat_ms) {
        web_write(&self->call, span_of(":\n\n"));
    } else if (self->now.reading == READING_NOTHING &&
               (quiet_ms >= idle_ms || self->now.since_ms == 0)) { /* or it has never asked */
        conn_finish(self->gateway.conn);
    }
}

void web_client_begin(void *web, struct conn *conn)
{
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("http"), .closes_when_it_gives_up = true},
        .conn = {client_input, client_end, client_last, .on_room = client_room, client_closed},
        .step = client_step,
        .steps_max = STEPS_PER_TURN,
        .on_frame = client_answer,
    };
    struct web_client *self = MEM_NEW(struct web_client);
    struct session *session = conn_ud(conn);
    self->web = web;
    self->web->connections++;
    self->call = (struct web_call){.frontd = session->frontd, .session = session};
    gateway_call_begin(&self->inner, &self->gateway, NULL);
    memcpy(self->peer_text, session->address_text, sizeof(self->peer_text));
    web_parser_init(self);
    wheel_timer_init(&self->timer, client_tick, self);
    loop_timer_start(session->frontd->loop, &self->timer,
                     session->frontd->settings->hello_timeout_ms);
    gateway_begin(&self->gateway, session, &protocol);
}

void web_serve(struct session *session, const struct web_route *routes, void *state)
{
    web_client_begin(session->frontd->web, session->conn);
    struct web_client *self = session->outlet_ud;
    self->foreign = routes;
    self->foreign_state = state;
}

struct gateway_client *web_gateway_of(struct web_call *call)
{
    return &client_of(call)->gateway;
}

struct web_call *web_call_of(struct gateway_client *gateway)
{
    return &((struct web_client *) gateway)->call;
}
