/* login: SASL. Turns a login into the session's Hello, which checks the token or the proof, and a
 * later one into an Auth. Must never log a secret. */
#include "frontd/kafka/core/private.h"

#include "common/base/clock.h"
#include "common/base/str.h"

#include "frontd/login/bearer.h"
#include "frontd/login/certificate.h"
#include "frontd/login/passwords.h"
#include "frontd/session/auth.h"

enum { STRANGER_BYTES_MAX = 16 << 10, BEARER_BYTES_MAX = 64 << 10 };

struct sasl_mechanism {
    const char *name;
    /* Take a message of the client, and call send_message or log_in. */
    void (*take)(struct kafka_call *call, struct span message);
    const char *refusal;
    uint32_t scram_bits; /* 0: it is not SCRAM */
};

static struct kafka_client *client_of(const struct kafka_call *call)
{
    return open_call_of(call)->client;
}

static void take_bearer(struct kafka_call *call, struct span message);

static bool uses_bearer(const struct kafka_client *client)
{
    return client->mechanism != NULL && client->mechanism->take == take_bearer;
}

/* A token of an issuer may list hundreds of groups. */
size_t kafka_stranger_bytes_max(const struct kafka_client *client)
{
    return uses_bearer(client) ? BEARER_BYTES_MAX : STRANGER_BYTES_MAX;
}

/* --- replies --- */

/* After SaslHandshake 0, the messages of SASL have no header, and so no error code. */
static bool has_header(const struct kafka_call *call)
{
    return call->out.bytes.size > 4;
}

static void send_refusal(struct kafka_call *call, enum kafka_error error, const char *text)
{
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(NULLABLE, span_of(text)), PUT(BYTES, 0),
                PUT(I64, 0, .since = 1));
    kafka_reply(call);
}

static void send_message(struct kafka_call *call, struct span message, int64_t lifetime_ms)
{
    if (has_header(call)) {
        KAFKA_WRITE(&call->out, PUT(I16, KAFKA_OK), PUT_BYTES(NULLABLE, (struct span){0}),
                    PUT_BYTES(BYTES, message), PUT(I64, lifetime_ms, .since = 1));
    } else {
        buf_append(&call->out.bytes, message);
    }
    kafka_reply(call);
}

/* The time within which the client must log in again; 0: it must not. A client with one of our
 * tokens would only bring the same one. */
static int64_t time_left_ms(const struct identity *who)
{
    uint64_t left_us = who->expires_us - min_u64(who->expires_us, clock_real_us());
    /* clients count in nanoseconds, or use timers of 31 bits */
    uint64_t left_ms = min_u64(max_u64(left_us / 1000, 1), INT32_MAX);
    return who->binding != NULL && who->expires_us != 0 ? (int64_t) left_ms : 0;
}

static void fail_login(struct kafka_call *call)
{
    struct kafka_client *client = client_of(call);
    send_refusal(call, KAFKA_SASL_AUTHENTICATION_FAILED,
                 auth_is_private(call->session)
                     ? client->mechanism->refusal
                     : "a login from another machine needs TLS: set security.protocol=SASL_SSL");
    client->is_leaving = true;
}

/* RFC 7628, 3.2.2: the login fails only after the client has answered this. */
static void announce_failure(struct kafka_call *call)
{
    struct kafka_client *client = client_of(call);
    client->login = LOGIN_REFUSED;
    send_message(call, span_of("{\"status\":\"invalid_token\"}"), 0);
    loop_timer_start(call->frontd->loop, &client->timer, call->frontd->settings->hello_timeout_ms);
}

/* Clients give up for good after error 58. So a failure that may pass only ends the connection. */
static void log_in_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct kafka_client *client = client_of(call);
    (void) ud;
    if (answer->error == 0) {
        bool signs = client->mechanism->scram_bits != 0;
        send_message(call, signs ? passwords_scram_signature(call->session) : span_of(""),
                     time_left_ms(&call->session->who));
    } else if (answer->error != ERR_AUTH_FAILED || !has_header(call)) {
        kafka_call_end(call, REPLY_CLOSE);
    } else if (uses_bearer(client)) {
        announce_failure(call);
    } else {
        fail_login(call);
    }
    proof_offer(call->session, NULL);
}

/* --- logging in --- */

/* With a token, or else with the proof that the session was offered. */
static void log_in(struct kafka_call *call, const struct span *token)
{
    struct kafka_client *client = client_of(call);
    LOCAL_SECRET(body);
    if (client->logs_in_again) {
        client->logs_in_again = false;
        if (token != NULL) {
            VIEW_WRITE(&body, auth, .mechanism = span_of("token"), WITH(data, *token));
        }
        kafka_ask(call, BODY(AUTH), buf_span(&body), log_in_done, NULL);
    } else {
        client->login = LOGIN_ASKED;
        gateway_put_hello(&body, call->client_id, token);
        kafka_ask(call, BODY(HELLO), buf_span(&body), log_in_done, NULL);
    }
}

/* A Hello that is refused closes the connection, and a client would only try again and again. So
 * ask first. Without a login it stays, and each of its requests says what is wrong. */
void kafka_log_in_locally(struct kafka_client *client, struct span client_id)
{
    const Railgun__Hello empty = RAILGUN__HELLO__INIT;
    const char *detail = NULL;
    LOCAL_BUF(hello);
    proof_offer(client->gateway.session, certificate_proof_new(client->gateway.session));
    if (auth_greet(client->gateway.session, &empty, &detail) != ERR_AUTH_FAILED) {
        client->login = LOGIN_ASKED;
        gateway_put_hello(&hello, client_id, NULL);
        gateway_send(&client->gateway, 0, ++client->gateway.corr, BODY(HELLO), buf_span(&hello));
    } else {
        proof_offer(client->gateway.session, NULL);
        client->login = LOGIN_LACKING;
        client->gateway.session->who.verbs = 0;
    }
}

/* --- mechanisms --- */

/* RFC 4616: the name to act as, NUL, the own name, NUL, the password. A token needs no name. */
static void take_plain(struct kafka_call *call, struct span message)
{
    struct span acts_as = str_take(&message, '\0');
    struct span name = str_take(&message, '\0');
    bool is_password = (acts_as.size == 0 || span_equal(acts_as, name)) &&
                       passwords_offer(call->session, name, message);
    log_in(call, is_password ? NULL : &message);
}

static void take_scram(struct kafka_call *call, struct span message)
{
    uint32_t bits = client_of(call)->mechanism->scram_bits;
    LOCAL_BUF(answer);
    if (passwords_take_scram(call->session, bits, message, &answer)) {
        send_message(call, buf_span(&answer), 0);
    } else {
        log_in(call, NULL);
    }
}

static void take_bearer(struct kafka_call *call, struct span message)
{
    proof_offer(call->session, bearer_proof(message));
    log_in(call, NULL);
}

/* A stranger must not learn whether a name exists, so only the log has the cause. */
static const char BEARER_REFUSAL[] = "invalid_token: the gateway's log has the cause";
static const char PASSWORD_REFUSAL[] =
    "wrong user name or password: the gateway's log has the cause";

static const struct sasl_mechanism MECHANISMS[] = {
    {"PLAIN", take_plain, PASSWORD_REFUSAL, 0},
    {"SCRAM-SHA-256", take_scram, PASSWORD_REFUSAL, 256},
    {"SCRAM-SHA-512", take_scram, PASSWORD_REFUSAL, 512},
    {"OAUTHBEARER", take_bearer, BEARER_REFUSAL, 0}, /* the last one: it needs an issuer */
};

/* --- requests --- */

static enum kafka_error begin_login(struct kafka_call *call, const struct sasl_mechanism *mechanism)
{
    struct kafka_client *client = client_of(call);
    if (client->login != LOGIN_ASKED) {
        client->login = call->in.version == 0 ? LOGIN_EXPECTS_BYTES : LOGIN_EXPECTS_REQUEST;
    } else if (mechanism == client->mechanism && call->in.version != 0 &&
               time_left_ms(&call->session->who) != 0) {
        client->logs_in_again = true;
    } else {
        return KAFKA_ILLEGAL_SASL_STATE;
    }
    client->mechanism = mechanism;
    proof_offer(call->session, NULL);
    return KAFKA_OK;
}

void kafka_sasl_handshake(struct kafka_call *call)
{
    size_t count = sizeof(MECHANISMS) / sizeof(MECHANISMS[0]) - (call->frontd->issuer == NULL);
    struct span name = {0};
    enum kafka_error error = KAFKA_UNSUPPORTED_SASL_MECHANISM;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
    if (client_of(call)->mechanism == NULL && call->session->who.binding != NULL) {
        kafka_call_end(call, REPLY_CLOSE); /* so late that its certificate was taken: try again */
        return;
    }
    for (size_t i = 0; i < count; i++) {
        error = span_is(name, MECHANISMS[i].name) ? begin_login(call, &MECHANISMS[i]) : error;
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT(ARRAY, (int64_t) count));
    for (size_t i = 0; i < count; i++) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, span_of(MECHANISMS[i].name)));
    }
    kafka_reply(call);
}

void kafka_take_password(struct kafka_call *call, struct span message)
{
    const struct open_call *self = open_call_of(call);
    self->client->mechanism->take(call, message);
    explicit_bzero(self->request.data, self->request.size);
}

void kafka_sasl_authenticate(struct kafka_call *call)
{
    const struct kafka_client *client = client_of(call);
    struct span message = {0};
    KAFKA_READ(&call->in, GET_BYTES(BYTES, &message));
    if (client->login == LOGIN_REFUSED) {
        fail_login(call);
    } else if ((client->login == LOGIN_EXPECTS_REQUEST || client->logs_in_again) &&
               message.size != 0) {
        kafka_take_password(call, message);
    } else {
        send_refusal(call, KAFKA_ILLEGAL_SASL_STATE,
                     "a password must follow SaslHandshake, and only once");
    }
}
