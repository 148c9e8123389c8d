/* handshake: from the protocol header to connection.open-ok, and a new secret later. Must never
 * report a passing fault as a refused login: clients give up after that. */
#include "frontd/amqp/core/private.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/client.view.h"

#include "frontd/login/certificate.h"
#include "frontd/login/passwords.h"
#include "frontd/session/audit.h"
#include "frontd/session/namespace_choice.h"
#include "frontd/session/quotas.h"

#define PROTOCOL_HEADER span_make("AMQP\0\0\x09\x01", 8)
#define GUEST           "guest"

enum { CHANNEL_MAX = 2047, HEARTBEAT_S = 60 };

static void send_start(struct amqp_client *self)
{
    static const char *const names[] = {
        "publisher_confirms",           "exchange_exchange_bindings", "basic.nack",
        "consumer_cancel_notify",       "connection.blocked",         "consumer_priorities",
        "authentication_failure_close", "per_consumer_qos",           "direct_reply_to",
    };
    LOCAL_BUF(capabilities);
    LOCAL_BUF(properties);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        amqp_put_bool_field(&capabilities, names[i], true);
    }
    amqp_put_field(&properties, span_of("capabilities"),
                   (struct amqp_value){'F', buf_span(&capabilities)});
    amqp_put_text_field(&properties, "cluster_name",
                        span_of(UUID_TEXT(&self->gateway.frontd->cluster)));
    amqp_put_text_field(&properties, "platform", span_of("C"));
    amqp_put_text_field(&properties, "product", span_of("Railgun"));
    amqp_put_text_field(&properties, "version", span_of(RAILGUN_VERSION));
    const char *mechanisms = conn_is_encrypted(self->gateway.conn)
                                 ? "PLAIN AMQPLAIN ANONYMOUS EXTERNAL"
                                 : "PLAIN AMQPLAIN ANONYMOUS";
    amqp_send_on_zero(self, &(struct amqp_method){.id = AMQP_CONNECTION_START,
                                                  .version = 9,
                                                  .arguments = buf_span(&properties),
                                                  .mechanisms = span_of(mechanisms),
                                                  .locales = span_of("en_US")});
}

bool amqp_handshake_begin(struct amqp_client *self, struct span *input)
{
    struct buf *start = &self->gateway.partial;
    if (input->size == 0 || gateway_begins_tls(&self->gateway, input)) {
        return false;
    }
    if (start->size < PROTOCOL_HEADER.size) {
        (void) gateway_keep_input(&self->gateway, input, PROTOCOL_HEADER.size - start->size);
    }
    if (span_equal(buf_span(start), PROTOCOL_HEADER) ||
        span_equal(buf_span(start), span_make("AMQP\1\1\0\x09", 8))) {
        self->stage = AMQP_AWAITS_START_OK; /* older clients name the version 0-9 */
        send_start(self);
    } else if (start->size >= PROTOCOL_HEADER.size) {
        amqp_write(self, PROTOCOL_HEADER);
        conn_finish(self->gateway.conn);
    }
    return true;
}

/* --- the login --- */

/* Has the client logged in with a token, of a user or of the issuer? */
static bool has_token(const struct identity *who)
{
    return who->token_id[0] != '\0' || who->person != NULL;
}

/* The note is the mechanism. */
static void hello_answered(struct gateway_call *call, void *note,
                           const struct gateway_answer *answer)
{
    struct amqp_client *self = (struct amqp_client *) call->client;
    struct session *session = self->gateway.session;
    LOCAL_BUF(text);
    if (answer->error == 0) {
        proof_offer(session, NULL);
        if (has_token(&session->who) || (session->who.user != NULL && self->login[0] == '\0')) {
            mem_free(self->login); /* a token proves no other name */
            self->login = mem_strdup(session->who.user);
        }
        self->stage = AMQP_AWAITS_TUNE_OK;
        amqp_send_on_zero(self, &(struct amqp_method){.id = AMQP_CONNECTION_TUNE,
                                                      .channel_max = CHANNEL_MAX,
                                                      .frame_max = AMQP_FRAME_MAX,
                                                      .heartbeat = HEARTBEAT_S});
        gateway_wake(&self->gateway);
    } else if (answer->error == ERR_AUTH_FAILED) {
        bool needs_tls = !conn_is_encrypted(session->conn) &&
                         !limits_address_is_loopback(&session->address) &&
                         !session->frontd->settings->insecure_listen;
        buf_printf(&text, "Login was refused using authentication mechanism %s. %s", (char *) note,
                   needs_tls ? "Clients on other machines need TLS (amqps://) and a user."
                   : session->address.account.is_local && answer->detail.size != 0
                       ? STR_ESCAPE(200, answer->detail)
                       : "For details see the broker logfile.");
        amqp_close(self, AMQP_ACCESS_REFUSED, 0, buf_text(&text));
    } else {
        gateway_error_text(&text, answer->error, answer->detail);
        amqp_close(self, AMQP_CONNECTION_FORCED, 0, buf_text(&text));
    }
}

static bool has_capability(struct span properties, const char *name)
{
    struct amqp_value value =
        amqp_table_find(amqp_table_find(properties, span_of("capabilities")).bytes, span_of(name));
    return value.type == 't' && value.bytes.data[0] != 0;
}

static void log_in(struct amqp_client *self, const struct amqp_method *method)
{
    struct session *session = self->gateway.session;
    struct span product = amqp_table_find(method->arguments, span_of("product")).bytes;
    struct span title = amqp_table_find(method->arguments, span_of("connection_name")).bytes;
    struct span name = span_of("");
    struct span password = span_of("");
    LOCAL_SECRET(hello);
    self->takes_cancel = has_capability(method->arguments, "consumer_cancel_notify");
    self->takes_blocked = has_capability(method->arguments, "connection.blocked");
    /* Celery raises its prefetch while it consumes, but sets the flag only for RabbitMQ by name. */
    self->has_global_prefetch = text_is_among(product, "py-amqp librabbitmq");
    if (span_is(method->mechanism, "PLAIN")) {
        password = method->response;
        (void) str_take(&password, '\0'); /* whom it wants to act as */
        name = str_take(&password, '\0');
    } else if (span_is(method->mechanism, "AMQPLAIN")) {
        name = amqp_table_find(method->response, span_of("LOGIN")).bytes;
        password = amqp_table_find(method->response, span_of("PASSWORD")).bytes;
    } else if (span_is(method->mechanism, "ANONYMOUS")) {
        name = password = span_of(GUEST);
    } else if (span_is(method->mechanism, "EXTERNAL")) {
        proof_offer(session, certificate_proof_new(session));
    }
    bool is_token = session->proof == NULL && !passwords_are_no_login(session, name, password) &&
                    !passwords_offer(session, name, password);
    self->login = mem_text(name.data, name.size);
    self->stage = AMQP_LOGS_IN;
    quotas_defer(session->frontd->quotas, session);
    self->call.on_answer = hello_answered;
    gateway_put_hello(&hello, title.size != 0 ? title : product, is_token ? &password : NULL);
    VIEW_WRITE(&hello, hello, .drops_copies = true);
    gateway_ask(&self->call, 0, 0, BODY(HELLO), buf_span(&hello))->note =
        mem_strdup(STR_ESCAPE(32, method->mechanism));
}

static void secret_answered(struct gateway_call *call, void *note,
                            const struct gateway_answer *answer)
{
    struct amqp_client *self = (struct amqp_client *) call->client;
    (void) note;
    if (answer->error != 0) {
        amqp_close(self, AMQP_NOT_ALLOWED, AMQP_CONNECTION_UPDATE_SECRET, "New secret was refused");
    } else if (self->stage == AMQP_SERVES) {
        amqp_send_on_zero(self, &(struct amqp_method){.id = AMQP_CONNECTION_UPDATE_SECRET_OK});
    }
    gateway_wake(&self->gateway);
}

/* Only tokens expire. */
static void update_secret(struct amqp_client *self, struct span secret)
{
    LOCAL_SECRET(body);
    if (!has_token(&self->gateway.session->who)) {
        secret_answered(&self->call, NULL, &(struct gateway_answer){0});
        return;
    }
    self->call.on_answer = secret_answered;
    VIEW_WRITE(&body, auth, .mechanism = span_of("token"), WITH(data, secret));
    (void) gateway_ask(&self->call, 0, 0, BODY(AUTH), buf_span(&body)); /* it needs no note */
}

/* --- limits and the vhost --- */

static void tune(struct amqp_client *self, const struct amqp_method *method)
{
    uint64_t frame_max = method->frame_max != 0 ? method->frame_max : AMQP_FRAME_MAX;
    if (frame_max < AMQP_FRAME_MIN || frame_max > AMQP_FRAME_MAX ||
        method->channel_max > CHANNEL_MAX) {
        amqp_close(self, AMQP_NOT_ALLOWED, method->id,
                   STR_FORMAT(96, "frame_max must be from %d to %d, and channel_max at most %d",
                              AMQP_FRAME_MIN, AMQP_FRAME_MAX, CHANNEL_MAX));
        return;
    }
    self->input.frame_max = (uint32_t) frame_max;
    self->input.channel_max =
        method->channel_max != 0 ? (uint16_t) method->channel_max : CHANNEL_MAX;
    self->heartbeat_ms = method->heartbeat * 1000;
    self->stage = AMQP_AWAITS_OPEN;
}

static void open_vhost(struct amqp_client *self, struct span vhost)
{
    struct session *session = self->gateway.session;
    LOCAL_BUF(namespace_);
    self->vhost = mem_text(vhost.data, vhost.size);
    if (vhost.size != 0 && !span_is(vhost, "/")) {
        amqp_name_encode(&namespace_, vhost);
    }
    int error = auth_choose_namespace(session, buf_text(&namespace_));
    if (error != 0) {
        const char *text =
            STR_FORMAT(660, "access to vhost '%s' refused for user '%s'%s", self->vhost,
                       self->login, error == ERR_QUOTA ? ": connection limit is reached" : "");
        audit_refusal(session, "login refused", NULL, text);
        amqp_close(self, AMQP_NOT_ALLOWED, AMQP_CONNECTION_OPEN, text);
        return;
    }
    self->stage = AMQP_SERVES;
    amqp_send_on_zero(self, &(struct amqp_method){.id = AMQP_CONNECTION_OPEN_OK});
}

void amqp_handshake_take(struct amqp_client *self, const struct amqp_method *method)
{
    if (self->stage == AMQP_AWAITS_START_OK && method->id == AMQP_CONNECTION_START_OK) {
        log_in(self, method);
    } else if (self->stage == AMQP_AWAITS_TUNE_OK && method->id == AMQP_CONNECTION_TUNE_OK) {
        tune(self, method);
    } else if (self->stage == AMQP_AWAITS_OPEN && method->id == AMQP_CONNECTION_OPEN) {
        open_vhost(self, method->vhost);
    } else if (self->stage == AMQP_SERVES && method->id == AMQP_CONNECTION_UPDATE_SECRET) {
        update_secret(self, method->response);
    } else {
        amqp_close(self, AMQP_CHANNEL_ERROR, method->id,
                   self->stage == AMQP_SERVES ? "unexpected method in connection state running"
                                              : "unexpected method during the handshake");
    }
}
