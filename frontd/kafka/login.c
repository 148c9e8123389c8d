/* login: SASL PLAIN and SCRAM, whose password is the token. PLAIN does not use the user name. Turns
 * the login into the session's Hello, which also checks the proof. Must never log a token. */
#include "frontd/kafka/private.h"

#include "common/access/scram.h"
#include "common/base/str.h"

#include "frontd/session/auth.h"

static void say_hello(struct kafka_client *client, struct open_call *call, struct span client_id,
                      const struct span *token, kafka_answer_fn *answer)
{
    struct buf hello = {0};
    gateway_put_hello(&hello, client_id, token);
    client->login = LOGIN_ASKED;
    if (call != NULL) {
        kafka_ask(&call->call, BODY(HELLO), buf_span(&hello), answer, NULL);
    } else {
        gateway_send(&client->gateway, 0, ++client->gateway.corr, BODY(HELLO), buf_span(&hello));
    }
    buf_erase(&hello);
}

/* A Hello that is refused closes the connection, and a client would only try again and again. So
 * ask first. Without a login it stays, and each of its requests says what is wrong. */
void kafka_log_in_locally(struct kafka_client *client, struct span client_id)
{
    const Railgun__Hello hello = RAILGUN__HELLO__INIT;
    const char *detail = NULL;
    if (auth_greet(client->gateway.session, &hello, &detail) == 0) {
        say_hello(client, NULL, client_id, NULL, NULL);
    } else {
        client->login = LOGIN_LACKING;
        client->gateway.session->who.verbs = 0;
    }
}

void kafka_sasl_handshake(struct kafka_call *call)
{
    struct kafka_client *client = open_call_of(call)->client;
    struct span mechanism = {0};
    enum kafka_error error = KAFKA_OK;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &mechanism));
    struct scram *scram = scram_new(mechanism);
    if (scram == NULL && !span_is(mechanism, "PLAIN")) {
        error = KAFKA_UNSUPPORTED_SASL_MECHANISM;
    } else if (client->login == LOGIN_ASKED) {
        error = KAFKA_ILLEGAL_SASL_STATE;
    } else {
        client->login = call->in.version == 0 ? LOGIN_EXPECTS_BYTES : LOGIN_EXPECTS_REQUEST;
        struct scram *earlier = client->gateway.session->scram;
        client->gateway.session->scram = scram;
        scram = earlier;
    }
    scram_destroy(&scram);
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT(ARRAY, 3), PUT_BYTES(STRING, span_of("PLAIN")),
                PUT_BYTES(STRING, span_of("SCRAM-SHA-256")),
                PUT_BYTES(STRING, span_of("SCRAM-SHA-512")));
    kafka_reply(call);
}

/* After SaslHandshake 0, the messages of SASL have no header, and so no error code. */
static bool has_header(const struct kafka_call *call)
{
    return call->out.bytes.size > 4;
}

static void refuse_password(struct kafka_call *call, enum kafka_error error, const char *text)
{
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(NULLABLE, span_of(text)), PUT(BYTES, 0),
                PUT(I64, 0, .since = 1));
    kafka_reply(call);
}

static void send_message(struct kafka_call *call, struct span message)
{
    if (has_header(call)) {
        KAFKA_WRITE(&call->out, PUT(I16, KAFKA_OK), PUT_BYTES(NULLABLE, (struct span){0}),
                    PUT_BYTES(BYTES, message), PUT(I64, 0, .since = 1));
    } else {
        buf_append(&call->out.bytes, message);
    }
    kafka_reply(call);
}

/* Clients give up for good after error 58. So a failure that may pass only ends the connection. */
static void on_hello(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    const struct scram *scram = call->session->scram;
    (void) ud;
    if (answer->error == 0) {
        send_message(call, scram != NULL ? scram_signature(scram) : span_of(""));
    } else if (answer->error != ERR_AUTH_FAILED || !has_header(call)) {
        kafka_call_end(call, REPLY_CLOSE);
    } else if (scram != NULL) {
        refuse_password(call, KAFKA_SASL_AUTHENTICATION_FAILED,
                        "the password must be a token (rgt1...) of this user; it is wrong, expired "
                        "or revoked, or it came without TLS. After an upgrade from 0.2.0, run "
                        "`adminctl cluster upgrade`, then make a new token for SCRAM");
    } else {
        refuse_password(call, KAFKA_SASL_AUTHENTICATION_FAILED,
                        "the password must be a token (rgt1...); this one is wrong, expired or "
                        "revoked, or it came without TLS");
    }
}

/* The message of PLAIN is: identity, NUL, user, NUL, password. */
void kafka_take_password(struct kafka_call *call, struct span message)
{
    struct open_call *self = open_call_of(call);
    struct scram *scram = call->session->scram;
    LOCAL_BUF(answer);
    if (scram != NULL && scram_take(scram, message, &answer)) {
        send_message(call, buf_span(&answer));
    } else {
        (void) str_take(&message, '\0');
        (void) str_take(&message, '\0');
        say_hello(self->client, self, call->client_id, &message, on_hello);
    }
    explicit_bzero(self->request.data, self->request.size);
}

void kafka_sasl_authenticate(struct kafka_call *call)
{
    struct span message = {0};
    KAFKA_READ(&call->in, GET_BYTES(BYTES, &message));
    if (open_call_of(call)->client->login == LOGIN_EXPECTS_REQUEST && message.size != 0) {
        kafka_take_password(call, message);
    } else {
        refuse_password(call, KAFKA_ILLEGAL_SASL_STATE,
                        "a password must follow SaslHandshake, and only once");
    }
}
