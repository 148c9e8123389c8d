/* client: a connection that uses NATS: INFO, the login, the order of commands, pings and errors.
 * Must never take a command before the earlier ones are in effect, if the client could tell. */
#include "frontd/nats/core/private.h"

#include <inttypes.h>

#include "common/access/token.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/gateways/jet_cluster.h"
#include "common/gateways/jet_version.h"
#include "common/wire/fields.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/conn/budget.h"
#include "frontd/conn/encrypted.h"
#include "frontd/conn/listener.h"
#include "frontd/login/certificate.h"
#include "frontd/login/passwords.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/subject_rights.h"
#include "frontd/stream/to_logd.h"

#define HELLO_CORR UINT64_MAX
#define WAITS      SIZE_MAX

enum {
    STEPS_PER_TURN = 8192,
    PIECE_BYTES_MIN = 256, /* added to an incomplete command at once */
    KEPT_BYTES_MAX = 4096, /* a larger buffer is freed when it is empty */
    OWN_NUMBER_MAX = JET_NUMBERS_FROM - 1,
};

static void send_text(struct nats_client *self, const char *text)
{
    nats_write(self, span_of(text), span_of(""), NULL);
}

uint32_t nats_next_number(struct nats_client *self)
{
    do {
        self->last_number = self->last_number % OWN_NUMBER_MAX + 1;
    } while (hash64_get(self->by_channel, self->last_number) != NULL);
    return self->last_number;
}

/* --- errors --- */

static void append_printable(struct buf *out, struct span text)
{
    for (size_t i = 0; i < min_u64(text.size, TOPIC_SIZE_MAX); i++) {
        buf_append_byte(out, text.data[i] < ' ' ? '?' : text.data[i]);
    }
}

void nats_refuse(struct nats_client *self, const char *what, struct span subject,
                 struct span reason)
{
    LOCAL_BUF(line);
    ++*self->nats->refused;
    buf_printf(&line, "-ERR 'Permissions Violation for %s to \"", what);
    append_printable(&line, subject);
    buf_append_text(&line, "\": ");
    append_printable(&line, reason);
    buf_append_text(&line, "'\r\n");
    send_text(self, buf_text(&line));
}

/* Clients give up for good after most texts. So failures that pass are not reported: the client
 * then connects again. */
static void send_error(struct nats_client *self, int error, const char *detail)
{
    LOCAL_BUF(line);
    bool is_revoked =
        error == ERR_AUTH_EXPIRED && detail != NULL && self->gateway.session->who.holder != NULL;
    const char *text = is_revoked                    ? "User Authentication Revoked"
                       : error == ERR_PROTOCOL       ? detail
                       : error == ERR_AUTH_FAILED    ? "Authorization Violation"
                       : error == ERR_AUTH_EXPIRED   ? "User Authentication Expired"
                       : error == ERR_HELLO_REQUIRED ? "Authentication Timeout"
                       : error == ERR_HEARTBEAT_LOST ? "Stale Connection"
                       : error == ERR_QUOTA          ? "Maximum Connections Exceeded"
                                                     : NULL;
    if (text != NULL) {
        buf_printf(&line, "-ERR '%s'\r\n", text);
        send_text(self, buf_text(&line));
    }
}

static void client_last(void *ud, int error, const char *detail)
{
    struct nats_client *self = ud;
    self->figures.error = error != 0 || self->is_ended ? error : ERR_GOING_AWAY;
    if (error == 0 && self->jet != NULL && !self->is_ended) { /* a failure may be inside a send */
        jet_shutdown(self->jet);
        jet_abandon(self->jet);
    }
    send_error(self, error, detail);
    if (self->socket != NULL) {
        nats_socket_close(self);
    }
}

/* --- INFO and CONNECT --- */

/* Would a token be refused unless it comes with TLS? */
static bool token_needs_tls(const struct session *session)
{
    return !limits_address_is_loopback(&session->address) &&
           !session->frontd->settings->insecure_listen;
}

/* Would a login without a token be refused? */
static bool login_needs_token(const struct nats_client *self)
{
    const struct session *session = self->gateway.session;
    return self->needs_token || auth_needs_token(session);
}

/* TLS is required or not offered: nats.js would use an optional one, and distrust it. */
bool nats_needs_tls(const struct session *session)
{
    return session->frontd->settings->nats_needs_tls || token_needs_tls(session);
}

/* Some clients send their login only if INFO asks for it. */
static bool asks_for_login(const struct nats_client *self)
{
    struct passwords *passwords = self->nats->frontd->passwords;
    return login_needs_token(self) || passwords_kind_is_bound(passwords, BINDING_PASSWORD) ||
           passwords_kind_is_bound(passwords, BINDING_NKEY);
}

/* After a nonce, some clients send only their key, and not their token. */
static bool needs_nonce(const struct frontd *frontd)
{
    return passwords_kind_is_bound(frontd->passwords, BINDING_NKEY) ||
           (catalog_users_serial(frontd->catalog) == 0 && !catalog_is_known(frontd->catalog));
}

static void send_info(struct nats_client *self)
{
    const struct frontd *frontd = self->nats->frontd;
    const struct session *session = self->gateway.session;
    const struct gateway_module *module =
        self->socket != NULL ? &nats_websocket_module : &nats_module;
    bool has_tls = nats_needs_tls(session) || conn_is_encrypted(session->conn);
    uint64_t port = 0;
    LOCAL_BUF(line);
    buf_printf(&line,
               "INFO {\"server_id\":\"%s\",\"server_name\":\"" NATS_SERVER_PREFIX "%" PRIu64 "\","
               "\"version\":\"" JET_VERSION "\",\"proto\":1,\"go\":\"\",\"headers\":true,"
               "\"jetstream\":true,"
               "\"max_payload\":%" PRIu64 ",\"client_id\":%" PRIu64 ",\"port\":%u,\"host\":",
               self->nats->id, frontd->node, self->payload_max, session->publisher,
               listener_port(ports_listener(frontd, module->name)));
    json_quoted(&line, span_of(frontd->settings->listen_address));
    buf_append_text(&line, ",\"client_ip\":");
    json_quoted(&line, nats_host_of(session->address_text, &port));
    buf_printf(&line, ",\"api_lvl\":%d", JET_API_LEVEL);
    if (self->nonce[0] != '\0') {
        buf_printf(&line, ",\"nonce\":\"%s\"", self->nonce);
    }
    if (frontd->peers->node_count > 1) {
        buf_append_text(&line, ",\"cluster\":\"" NATS_CLUSTER_NAME "\"");
    }
    if (frontd->settings->nats_domain[0] != '\0') {
        buf_printf(&line, ",\"domain\":\"%s\"", frontd->settings->nats_domain);
    }
    buf_append_text(&line, asks_for_login(self) ? ",\"auth_required\":true" : "");
    buf_append_text(&line, has_tls ? ",\"tls_required\":true" : "");
    buf_append_text(&line, self->is_leaving ? ",\"ldm\":true" : "");
    buf_append_text(&line, ",\"connect_urls\":[");
    for (size_t i = 0; i < frontd->peers->count; i++) {
        const char *url =
            self->socket != NULL ? frontd->peers->nats_websocket[i] : frontd->peers->nats[i];
        if (url[0] != '\0') {
            buf_append_text(&line, line.data[line.size - 1] != '[' ? "," : "");
            json_quoted(&line, span_of(url));
        }
    }
    buf_append_text(&line, "]}\r\n");
    self->told_payload_max = self->payload_max;
    send_text(self, buf_text(&line));
}

static bool shows_key(const struct nats_options *options)
{
    return options->signature.size != 0 || options->nkey.size != 0 || options->jwt.size != 0;
}

/* Returns false if the client has a token, or nothing. */
static bool offer_proof(struct nats_client *self, const struct nats_options *options)
{
    struct span id;
    bool has_key = shows_key(options) && (options->token.size == 0 || self->nonce[0] != '\0');
    if (has_key && token_id(options->token, &id) != 0) {
        struct nkey_login login = {
            .nonce = span_of(self->nonce),
            .signature = options->signature,
            .key = options->nkey,
            .jwt = options->jwt,
            .use = {clock_real_us(), self->socket != NULL},
            .responses = &self->responses,
            .payload_max = &self->payload_max,
        };
        nkey_offer(self->gateway.session, &login);
        return true;
    }
    if (options->token.size == 0) { /* nor a password */
        proof_offer(self->gateway.session, certificate_proof_new(self->gateway.session));
        return self->gateway.session->proof != NULL;
    }
    return passwords_offer(self->gateway.session, options->user, options->token);
}

static void log_in(struct nats_client *self, struct span text)
{
    struct nats_options options = self->options;
    LOCAL_SECRET(json);
    struct buf hello = {0};
    self->has_connected = true;
    buf_append(&json, text);
    if (!nats_options_read(&json, &options)) {
        conn_fail(self->gateway.conn, ERR_PROTOCOL, "Parser Error");
    } else if (nats_needs_tls(self->gateway.session) && !conn_is_encrypted(self->gateway.conn)) {
        conn_fail(self->gateway.conn, ERR_PROTOCOL, "Secure Connection - TLS Required");
    } else if (self->needs_token && options.token.size == 0 && !shows_key(&options)) {
        audit_refusal(self->gateway.session, "login refused", NULL,
                      "no token, from a web page, proxy or host name that needs one");
        conn_fail(self->gateway.conn, ERR_AUTH_FAILED, NULL);
    } else {
        bool has_token = !offer_proof(self, &options) && options.token.size != 0;
        nats_figures_name(self, &options);
        gateway_put_hello(&hello, options.name.size != 0 ? options.name : options.language,
                          has_token ? &options.token : NULL);
        gateway_send(&self->gateway, 0, HELLO_CORR, BODY(HELLO), buf_span(&hello));
        buf_erase(&hello);
    }
    options.token = options.user = options.nkey = options.jwt = options.signature =
        (struct span){0};
    options.name = options.language = options.version = (struct span){0};
    options.takes_no_responders &= options.takes_headers;
    self->options = options;
}

/* Without the catalogue, messages for streams would not be stored. So the login waits. If that
 * takes too long, the connection ends without -ERR, and the client keeps what it has buffered. */
static bool knows_streams(struct nats_client *self)
{
    const struct frontd *frontd = self->nats->frontd;
    if (catalog_is_known(frontd->catalog)) {
        return true;
    }
    if (auth_users_known(frontd) == ERR_AGAIN) {
        conn_block(self->gateway.conn);
    } else {
        conn_fail(self->gateway.conn, ERR_NO_QUORUM, NULL);
    }
    return false;
}

static void client_ping(void *ud)
{
    send_text(ud, "PING\r\n");
}

static void client_tick(struct wheel_timer *timer, void *ud)
{
    struct nats_client *self = ud;
    const struct frontd *frontd = self->nats->frontd;
    if (!self->has_connected) {
        conn_fail(self->gateway.conn, self->gateway.is_waiting ? ERR_NO_QUORUM : ERR_HELLO_REQUIRED,
                  NULL);
    } else if (budget_waits_since_ms(self->gateway.conn) != UINT64_MAX) {
        self->pings = 0; /* its PONG may be unread */
    } else if (self->pings++ > NATS_PINGS_MAX) {
        conn_fail(self->gateway.conn, ERR_HEARTBEAT_LOST, NULL);
    } else if (self->pings > 1) {
        client_ping(self);
    }
    loop_timer_start(frontd->loop, timer, NATS_PING_HEARTBEATS * frontd->settings->heartbeat_ms);
}

/* --- commands --- */

/* A subscription must not see earlier messages. PONG follows everything. */
static bool must_wait(struct nats_client *self, const struct nats_command *command)
{
    if (command->op == NATS_PUB || command->op == NATS_PONG || command->op == NATS_EMPTY) {
        return false;
    }
    nats_flush(self);
    jet_flush(self->jet);
    return !list_is_empty(&self->batches) ||
           (command->op == NATS_PING && (self->unconfirmed != 0 || jet_is_busy(self->jet)));
}

/* Returns false if the command must wait. */
static bool take(struct nats_client *self, const struct nats_command *command)
{
    if (!self->is_logged_in && command->op != NATS_EMPTY) {
        if (!self->has_connected && knows_streams(self)) {
            /* people who type the commands leave out CONNECT */
            log_in(self, command->op == NATS_CONNECT ? command->message.payload : span_of("{}"));
        }
        return false;
    }
    if (must_wait(self, command)) {
        return false;
    }
    self->is_denied = false;
    switch (command->op) {
    case NATS_PUB:
        if (!nats_publish(self, &command->message)) {
            return false;
        }
        self->figures.traffic.in_messages++;
        self->figures.traffic.in_bytes +=
            command->message.headers.size + command->message.payload.size;
        break;
    case NATS_SUB:
        nats_subscribe(self, command);
        break;
    case NATS_UNSUB:
        nats_unsubscribe(self, command);
        break;
    case NATS_PING:
        send_text(self, "PONG\r\n");
        if (self->options.takes_info && self->told_payload_max != self->payload_max) {
            send_info(self); /* clients expect nothing before their first PONG */
        }
        return true;
    case NATS_CONNECT:
        break;
    case NATS_PONG:
    case NATS_EMPTY:
        return true;
    }
    if (self->options.is_verbose && !self->is_denied) {
        send_text(self, "+OK\r\n");
    }
    return true;
}

/* --- input --- */

/* Remove a whole command from the front of *input, and return 0. Or return how many bytes the
 * incomplete command has at least. After WAITS, the same bytes come again. */
static size_t take_command(struct nats_client *self, struct span *input)
{
    struct nats_command command;
    self->pings = 0;
    int result = nats_parse(*input, self->payload_max, &command);
    if (result == ERR_INCOMPLETE &&
        (self->is_logged_in || command.op == NATS_CONNECT || command.size <= NATS_LINE_SIZE_MAX)) {
        return command.size;
    }
    if (result == ERR_PROTOCOL) {
        conn_fail(self->gateway.conn, result, command.problem);
        return WAITS;
    }
    command.op = result == 0 ? command.op : NATS_PUB; /* a large one comes after the login */
    self->gateway.is_waiting = !take(self, &command);
    if (self->gateway.is_waiting) {
        return WAITS;
    }
    *input = span_make(input->data + command.size, input->size - command.size);
    return 0;
}

static bool ask_budget(const struct nats_client *self)
{
    size_t arrived = self->gateway.partial.size;
    bool is_unfinished = arrived != 0 && self->needed > arrived;
    return budget_ask(self->gateway.conn, arrived, is_unfinished ? self->needed : 0);
}

/* Take a command. Returns false if it waits, or needs more than has arrived. */
static bool take_input(struct nats_client *self, struct span *input)
{
    struct buf *partial = &self->gateway.partial;
    if (partial->size == 0) {
        size_t result = input->size != 0 ? take_command(self, input) : WAITS;
        if (result != 0 && result != WAITS) {
            self->needed = result;
            (void) gateway_keep_input(&self->gateway, input, input->size);
        }
        return result == 0;
    }
    size_t added = 0;
    if (self->needed > partial->size) {
        size_t missing = self->needed - partial->size;
        if (!ask_budget(self)) {
            return false;
        }
        added = gateway_keep_input(&self->gateway, input, max_u64(missing, PIECE_BYTES_MIN));
        if (added < missing) {
            return false;
        }
    }
    struct span rest = buf_span(partial);
    size_t result = take_command(self, &rest);
    self->needed = result != WAITS ? result : 0;
    if (rest.size <= added && result == 0) { /* what follows is still in the input */
        *input =
            rest.size != 0 ? span_make(input->data - rest.size, input->size + rest.size) : *input;
        rest.size = 0;
    }
    buf_consume(partial, partial->size - rest.size);
    (void) ask_budget(self); /* the next command must queue up again */
    if (partial->size == 0 && partial->capacity > KEPT_BYTES_MAX) {
        buf_release(partial);
    }
    return result != WAITS;
}

static bool client_step(void *ud, struct span *input)
{
    struct nats_client *self = ud;
    struct gateway_client *gateway = &self->gateway;
    if (gateway->queued_bytes != 0) {
        int result = gateway_pass(gateway);
        if (result != 0 && result != ERR_AGAIN) {
            conn_fail(gateway->conn, result, GATEWAY_BAD_TEXT);
        }
        return result != ERR_AGAIN;
    }
    gateway->is_woken = false;
    if (nats_holds_input(self->nats)) {
        conn_block(gateway->conn);
    } else if ((!gateway_begins_tls(gateway, input) && take_input(self, input)) ||
               gateway->queued_bytes != 0) {
        return true;
    }
    if (conn_state(gateway->conn) < CONN_CLOSING) { /* the input at hand is taken, or waits */
        nats_subscriptions_sweep(self);
        nats_flush(self);
        if (self->jet != NULL) {
            jet_flush(self->jet);
        }
    }
    return gateway->is_woken;
}

void nats_take_input(struct nats_client *self, struct span *input)
{
    struct gateway_client *gateway = &self->gateway;
    bool waits = !gateway_work(gateway, input) || gateway->queued_bytes != 0 ||
                 (gateway->has_begun && gateway->partial.size != 0 && self->needed == 0);
    /* take_input enforces the limit */
    (void) conn_keep_input(gateway->conn, gateway->queued_bytes + gateway->partial.size);
    (void) ask_budget(self);
    if (self->is_ended && !self->is_done && !waits &&
        (self->jet == NULL || (!jet_is_busy(self->jet) && !jet_holds_acks(self->jet)))) {
        self->is_done = true;
        conn_end_input(gateway->conn); /* the session may still hold the connection open */
    }
}

static void client_input(void *ud, struct span *input, struct payload *owner)
{
    struct nats_client *self = ud;
    (void) owner;
    if (self->socket != NULL) {
        nats_socket_input(self, input);
    } else {
        nats_take_input(self, input);
    }
}

/* What the peer has sent before it ended its side is still passed on. */
static void client_end(void *ud)
{
    struct nats_client *self = ud;
    self->is_ended = true;
    if (self->is_done) {
        conn_finish(self->gateway.conn);
    } else {
        conn_wake(self->gateway.conn);
    }
}

static void client_frame(void *ud, const struct gateway_answer *frame)
{
    struct nats_client *self = ud;
    struct gateway_client *gateway = &self->gateway;
    if (frame->type == BODY(PING)) { /* deliveries wait for this after a change of leader */
        static_assert(PING__DATA == PONG__DATA, "a Pong has the bytes of its Ping");
        gateway_send(gateway, 0, frame->corr, BODY(PONG), frame->body);
    } else if (frame->type == BODY(HELLO_OK)) {
        self->is_logged_in = true;
        proof_offer(gateway->session, NULL);
        self->has_subject_rules = subject_rights_stand_alone(gateway->session);
        nats_answers_follow_rules(self);
        nats_figures_begin(self);
        self->jet = jet_new(self->nats->jetstream, gateway, &nats_jet_host);
    } else if (frame->corr == HELLO_CORR) { /* the session then finishes the connection */
        send_error(self, frame->error, NULL);
    } else if (frame->channel >= JET_NUMBERS_FROM || frame->corr >= JET_NUMBERS_FROM) {
        jet_output(self->jet, frame);
    } else if (frame->channel != 0) {
        nats_channel_frame(self, frame);
    } else if (frame->corr != 0) {
        nats_published(self, frame);
    } else if (frame->type == BODY(PEERS) && peers_view(frame->body).cut_off.count != 0 &&
               to_logd_is_cut_off(gateway->frontd->logd)) {
        self->has_missed = true;
    } else if ((frame->type == BODY(GO_AWAY) || frame->type == BODY(PEERS)) &&
               self->options.takes_info) {
        self->is_leaving |= frame->type == BODY(GO_AWAY);
        send_info(self);
    }
}

static void client_rights_changed(struct session *session)
{
    struct nats_client *self = session->outlet_ud;
    bool had_subject_rules = self->has_subject_rules;
    self->has_subject_rules = subject_rights_stand_alone(session);
    if (!self->is_logged_in) {
        return;
    }
    if (self->has_subject_rules && !had_subject_rules && self->gateway.queued_bytes != 0) {
        /* no subject was checked for these frames, and the session would check nothing now */
        conn_fail(self->gateway.conn, ERR_GOING_AWAY, NULL);
        return;
    }
    nats_flush(self); /* a batch remembers that its subject is allowed */
    nats_answers_follow_rules(self);
    nats_subscriptions_check(self);
    jet_rights_changed(self->jet);
}

/* --- life cycle --- */

static void client_closed(void *ud)
{
    struct nats_client *self = ud;
    self->gateway.session->is_dead = true; /* the outlet must not reach the client any more */
    wheel_cancel(loop_wheel(self->nats->frontd->loop), &self->timer);
    jet_destroy(&self->jet);
    nats_figures_end(self);
    nats_socket_destroy(&self->socket);
    nats_answers_free(self);
    nats_batches_free(self);
    nats_subscriptions_free(self);
    list_remove(&self->link);
    self->nats->connections--;
    gateway_free(&self->gateway);
}

void nats_client_begin(struct session *session, struct nats_socket *socket, bool needs_token)
{
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("nats"), .checks_limits = true, .checks_subjects = true,
                   .serves_jetstream = true, .batches_messages = true, .key_start = nats_key_start,
                   .subject_of = nats_channel_subject, .on_rights_changed = client_rights_changed},
        .conn = {client_input, client_end, client_last, client_ping, .on_closed = client_closed},
        .step = client_step,
        .steps_max = STEPS_PER_TURN,
        .on_frame = client_frame,
    };
    struct nats_client *self = MEM_NEW(struct nats_client);
    self->nats = session->frontd->nats;
    self->payload_max = self->nats->payload_max;
    self->socket = socket;
    self->needs_token = needs_token;
    if (needs_nonce(session->frontd)) {
        nkey_make_nonce(self->nonce);
    }
    self->gateway.has_begun = socket != NULL;
    self->nats->connections++;
    list_push_back(&self->nats->clients, &self->link);
    self->options = (struct nats_options){.is_verbose = true, .has_echo = true};
    self->by_sid = hash_new();
    self->by_subject = hash_new();
    self->by_channel = hash64_new();
    list_init(&self->batches);
    list_init(&self->ended);
    gateway_begin(&self->gateway, session, &protocol);
    wheel_timer_init(&self->timer, client_tick, self);
    loop_timer_start(session->frontd->loop, &self->timer,
                     session->frontd->settings->hello_timeout_ms);
    if (nats_is_turned_away(self)) {
        conn_finish(self->gateway.conn); /* after an INFO, nats.js would wait for 20 s */
    } else {
        send_info(self);
    }
}

static void nats_begin(void *state, struct session *session)
{
    (void) state;
    conn_ask_certificate(session->conn);
    nats_client_begin(session, NULL, false);
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct nats *self = ud;
    metrics_put(out, "railgun_nats_connections", self->connections, "Connections of NATS clients.");
}

static void *nats_start(struct frontd *frontd, struct owner *owner)
{
    struct nats *self = OWNER_NEW(owner, struct nats);
    owner_buf(owner, &self->out);
    owner_buf(owner, &self->block);
    owner_buf(owner, &self->headers);
    struct metrics *metrics = daemon_metrics(frontd->context);
    struct uuid id = uuid_random();
    self->frontd = frontd;
    frontd->nats = self;
    self->history = nats_history_new(owner);
    self->jetstream = jetstream_new(frontd, owner);
    self->payload_max = frontd->settings->record_bytes_max;
    uuid_format(&id, self->id);
    list_init(&self->clients);
    owner_on_end(owner, nats_departures_free, self);
    owner_timer(owner, &self->isolation_timer, nats_isolation_look, self);
    loop_timer_start(frontd->loop, &self->isolation_timer, 0);
    self->received =
        metrics_counter(metrics, "railgun_nats_received_total", "Messages from NATS clients.");
    self->refused =
        metrics_counter(metrics, "railgun_nats_refused_total",
                        "Messages and subscriptions of NATS clients that were refused.");
    self->sent = metrics_counter(metrics, "railgun_nats_sent_total", "Messages to NATS clients.");
    metrics_source(metrics, put_metrics, self);
    return self;
}

const struct gateway_module nats_module = {
    .name = "nats",
    .refusal = "-ERR 'Maximum Connections Exceeded'\r\n",
    .start = nats_start,
    .begin = nats_begin,
};
