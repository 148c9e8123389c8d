/* socket: the client protocol over WebSocket. The binary messages carry the same bytes as a TCP
 * connection; each message of the server is one frame. conn keeps watching Hello, heartbeats and
 * the output. Must never read more input while a frame waits for the session. */
#include "frontd/http/api/messaging.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/http/api/websocket.h"
#include "frontd/base/answer.h"
#include "frontd/login/bearer.h"
#include "frontd/rgp/frames.h"

WEB_FILE(socket_openapi, "frontd/http/api/socket.json");

enum { FRAMES_PER_TURN = 256, FRAME_RATE_MIN = 1024, KEY_SIZE = 24, ACCEPT_SIZE = 28 };

struct socket {
    struct session *session;
    struct websocket *codec;
    struct buf input; /* decoded, and not yet taken by the session */
    /* While frames wait, the last decoded byte stays with conn, so that it reads nothing more. */
    bool is_byte_left;
    bool is_closing;   /* the input ends with a Close, or with what is no WebSocket */
    uint64_t since_ms; /* when the first byte of `input` came */
    struct buf token;  /* these two are from the HTTP request, for a Hello without them */
    struct buf namespace_;
    bool is_confined; /* the token is from a ticket that holds only in that namespace */
};

/* --- output --- */

/* Send a frame whose message is the view's body, then `tag` and `tail`. */
static void send_frame(struct session *session, const struct frame_view *view, struct span tag,
                       const struct slice *tail)
{
    uint8_t outer[WEBSOCKET_HEAD_SIZE_MAX];
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t size = view->body.size + tag.size + (tail != NULL ? tail->bytes.size : 0);
    size_t head_size = frame_put_head(head, view->channel, view->corr, view->field, size);
    struct span parts[] = {span_make(outer, websocket_put_head(outer, head_size + size)),
                           span_make(head, head_size), view->body, tag};
    conn_send(session->conn, parts, 4, tail);
}

static void outlet_send(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                        struct span body)
{
    send_frame(session, &(struct frame_view){channel, corr, type, body}, (struct span){0}, NULL);
}

static void outlet_send_batch(struct session *session, uint32_t channel, uint64_t corr,
                              uint32_t type, struct span meta, const struct slice *batch)
{
    uint8_t tag[PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX];
    uint8_t *end = pb_put_varint(pb_put_tag(tag, DELIVER__BATCH, PB_BYTES), batch->bytes.size);
    conn_allow_records(session->conn, batch->bytes.size);
    send_frame(session, &(struct frame_view){channel, corr, type, meta},
               span_make(tag, (size_t) (end - tag)), batch);
}

static void outlet_send_messages(struct session *session, uint32_t channel, struct span messages,
                                 struct payload *owner)
{
    struct frame_view view = {.channel = channel, .field = BODY(ES_DELIVER)};
    if (owner != NULL) {
        send_frame(session, &view, (struct span){0}, &(struct slice){owner, messages});
    } else {
        send_frame(session, &view, messages, NULL);
    }
}

static void send_bytes(struct socket *self, struct buf *bytes)
{
    if (bytes->size != 0) {
        conn_send(self->session->conn, &(struct span){bytes->data, bytes->size}, 1, NULL);
    }
    buf_release(bytes);
}

static void socket_ping(void *ud)
{
    const struct socket *self = ud;
    outlet_send(self->session, 0, 0, BODY(PING), (struct span){0});
}

static void socket_last(void *ud, int error, const char *detail)
{
    struct socket *self = ud;
    struct buf out = {0};
    if (error != 0) {
        answer_error_body(&out, error, detail);
        outlet_send(self->session, 0, 0, BODY(ERROR), buf_span(&out));
        buf_reset(&out);
    }
    websocket_append_close(self->codec, &out);
    send_bytes(self, &out);
}

/* --- input --- */

/* If the frame is a Hello, write it to `out` with what the HTTP request has said. Returns false if
 * the Hello would use a ticket outside its namespace. */
static bool complete_hello(const struct socket *self, struct span frame, struct buf *out)
{
    struct frame_view view;
    LOCAL_SECRET(hello);
    if (frame_parse(frame, &view) != 0 || view.field != BODY(HELLO)) {
        return true;
    }
    struct hello_view own = hello_view(view.body);
    if (own.namespace_.data == NULL) {
        pb_append_bytes(&hello, HELLO__NAMESPACE, buf_span(&self->namespace_));
    }
    if (self->token.size != 0 && own.auth.data == NULL) {
        struct span token = buf_span(&self->token);
        if (self->is_confined && own.namespace_.data != NULL &&
            !span_equal(own.namespace_, buf_span(&self->namespace_))) {
            return false;
        }
        gateway_put_hello(&hello, span_of(""), &token);
    }
    buf_append(&hello, view.body);
    frame_append(out, view.channel, view.corr, view.field, buf_span(&hello));
    buf_consume(out, FRAME_PREFIX_SIZE);
    return true;
}

/* Return values: see conn_events.on_frame. */
static int pass_frame(struct socket *self, struct span frame)
{
    LOCAL_SECRET(hello);
    if (conn_state(self->session->conn) == CONN_CONNECTED && !complete_hello(self, frame, &hello)) {
        conn_fail(self->session->conn, ERR_AUTH_FAILED, API_TICKET_IS_CONFINED);
        return ERR_AUTH_FAILED;
    }
    frame = hello.size != 0 ? buf_span(&hello) : frame;
    struct payload *copy = payload_new(frame.size);
    int result = ERR_OVERLOADED;
    if (copy != NULL) {
        memcpy(payload_data(copy), frame.data, frame.size);
        result = session_input_frame(self->session, payload_span(copy), copy);
    }
    payload_unref(&copy);
    return result;
}

/* Pass the whole frames to the session. Returns false if some are left. */
static bool pass_frames(struct socket *self)
{
    struct conn *conn = self->session->conn;
    const struct frontd *frontd = self->session->frontd;
    struct span rest = buf_span(&self->input);
    int result = 0;
    for (unsigned count = 0; result == 0 && conn_state(conn) < CONN_CLOSING; count++) {
        struct span frame;
        size_t total = 0;
        uint64_t size_max = conn_state(conn) == CONN_CONNECTED
                                ? bearer_hello_bytes_max(frontd->settings)
                                : frontd->settings->frame_bytes_max;
        result = frame_split(rest, (uint32_t) size_max, &frame, &total);
        if (result == 0 && count == FRAMES_PER_TURN) {
            conn_wake(conn);
            result = ERR_AGAIN;
        } else if (result == 0 && (result = pass_frame(self, frame)) == 0) {
            rest = span_make(rest.data + total, rest.size - total);
        }
    }
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (rest.size != self->input.size || result == ERR_AGAIN) {
        self->since_ms = now_ms;
    }
    buf_consume(&self->input, self->input.size - rest.size);
    if (self->input.size == 0) {
        buf_release(&self->input);
    }
    if (result != ERR_AGAIN && result != ERR_INCOMPLETE) {
        conn_fail(conn, result, "malformed frame, or a wrong length"); /* unless it is closing */
    } else if (!conn_keep_input(conn, self->input.size)) {
        conn_fail(conn, ERR_OVERLOADED, "too much is being received at once");
    } else if (rest.size != 0 && now_ms >= self->since_ms + frontd->settings->frame_grace_ms &&
               rest.size < (now_ms - self->since_ms) / 1000 * FRAME_RATE_MIN) {
        conn_fail(conn, ERR_PROTOCOL, "a frame must arrive at 1 KiB/s or faster");
    }
    return result == ERR_INCOMPLETE;
}

static void decode(struct socket *self, struct span bytes)
{
    struct buf answers = {0};
    if (self->input.size == 0) {
        self->since_ms = loop_now_ms(self->session->frontd->loop);
    }
    uint8_t *room = buf_try_reserve(&self->input, bytes.size);
    if (room == NULL) {
        conn_fail(self->session->conn, ERR_OVERLOADED, "no memory for the frame");
        return;
    }
    memcpy(room, bytes.data, bytes.size);
    self->is_closing = websocket_decode(self->codec, room, &bytes.size, &answers) != 0;
    buf_advance(&self->input, bytes.size);
    send_bytes(self, &answers);
}

static void socket_input(void *ud, struct span *input, struct payload *owner)
{
    struct socket *self = ud;
    (void) owner;
    if (input->size == 0) {
        return;
    }
    if (!self->is_byte_left) {
        decode(self, *input);
    } else {
        self->since_ms = loop_now_ms(self->session->frontd->loop);
    }
    self->is_byte_left = !pass_frames(self);
    *input = span_make(input->data + input->size - self->is_byte_left, self->is_byte_left);
    if (self->is_closing && !self->is_byte_left) {
        conn_end_input(self->session->conn);
    }
}

static void socket_closed(void *ud)
{
    struct socket *self = ud;
    websocket_destroy(&self->codec);
    buf_release(&self->input);
    buf_erase(&self->token);
    buf_release(&self->namespace_);
    mem_free(self);
}

/* --- the handshake --- */

bool api_socket_accept(struct web_call *call, const char *protocol)
{
    const char *key = web_header(call, "Sec-WebSocket-Key");
    if (!web_header_has(call, "Upgrade", "websocket") ||
        !web_header_has(call, "Connection", "upgrade") ||
        !web_header_has(call, "Sec-WebSocket-Version", "13") || key == NULL ||
        strlen(key) != KEY_SIZE) {
        web_add_header(call, "Sec-WebSocket-Version", span_of("13"));
        web_fail(call, ERR_BAD_REQUEST, "this path is for WebSocket, version 13");
        return false;
    }
    LOCAL_BUF(text);
    uint8_t hash[SHA_DIGEST_LENGTH];
    uint8_t accept[ACCEPT_SIZE + 1];
    buf_printf(&text, "%s258EAFA5-E914-47DA-95CA-C5AB0DC85B11", key);
    (void) EVP_EncodeBlock(accept, SHA1(text.data, text.size, hash), sizeof(hash));
    web_add_header(call, "Upgrade", span_of("websocket"));
    web_add_header(call, "Connection", span_of("Upgrade"));
    web_add_header(call, "Sec-WebSocket-Accept", span_make(accept, ACCEPT_SIZE));
    if (web_header_has(call, "Sec-WebSocket-Protocol", protocol)) {
        web_add_header(call, "Sec-WebSocket-Protocol", span_of(protocol));
    }
    return true;
}

static void upgrade(struct web_call *call)
{
    static const struct outlet outlet = {.protocol = "websocket",
                                         .send = outlet_send,
                                         .send_batch = outlet_send_batch,
                                         .send_messages = outlet_send_messages};
    static const struct conn_protocol protocol = {.on_input = socket_input,
                                                  .on_last = socket_last,
                                                  .ping = socket_ping,
                                                  .has_heartbeats = true,
                                                  .on_closed = socket_closed};
    const char *namespace_ = web_param(call, "namespace");
    if (!api_socket_accept(call, "railgun")) {
        return;
    }
    struct socket *self = MEM_NEW(struct socket);
    self->session = call->session;
    self->codec = websocket_new(false);
    buf_append(&self->token, call->token);
    buf_append_text(&self->namespace_, or_empty(namespace_));
    self->is_confined =
        web_param(call, "ticket") != NULL && api_ticket_is_confined(call->frontd, call->token);
    if (web_upgrade(call, &protocol, &outlet, self) == NULL) {
        socket_closed(self);
    }
}

static const struct web_route routes[] = {
    {"GET", "/v1/socket", upgrade, NULL, WEB_NO_LOGIN | WEB_VIEWER},
    {0},
};

const struct web_part api_socket = {.routes = routes, .openapi = socket_openapi};
