/* socket: NATS over WebSocket. The messages carry the same bytes as a TCP connection, wherever they
 * are split. Must never read more input while a command waits, nor ask for a token without the TLS
 * that it needs. */
#include "frontd/nats/core/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"

#include "frontd/http/api/messaging.h"
#include "frontd/http/api/websocket.h"
#include "frontd/http/web/server.h"

struct nats_socket {
    struct websocket *codec;
    struct buf input; /* decoded */
    size_t taken;     /* of these bytes */
    bool is_closing;  /* the input ends with a Close, or with what is no WebSocket */
};

/* --- output --- */

void nats_write(struct nats_client *self, struct span first, struct span second,
                const struct slice *tail)
{
    uint8_t head[WEBSOCKET_HEAD_SIZE_MAX];
    struct span parts[] = {{0}, first, second};
    if (self->socket == NULL) {
        conn_send(self->gateway.conn, parts + 1, 2, tail);
        return;
    }
    size_t size = first.size + second.size + (tail != NULL ? tail->bytes.size : 0);
    parts[0] = span_make(head, websocket_put_head(head, size));
    conn_send(self->gateway.conn, parts, 3, tail);
}

static void send_control(struct nats_client *self, struct span frame)
{
    if (frame.size != 0) {
        conn_send(self->gateway.conn, &frame, 1, NULL);
    }
}

void nats_socket_close(struct nats_client *self)
{
    LOCAL_BUF(frame);
    websocket_append_close(self->socket->codec, &frame);
    send_control(self, buf_span(&frame));
}

/* --- input --- */

static void decode(struct nats_client *self, struct span bytes)
{
    struct nats_socket *socket = self->socket;
    LOCAL_BUF(answers);
    uint8_t *room = buf_try_reserve(&socket->input, bytes.size);
    if (room == NULL) {
        conn_fail(self->gateway.conn, ERR_OVERLOADED, "no memory for the message");
        return;
    }
    memcpy(room, bytes.data, bytes.size);
    socket->is_closing = websocket_decode(socket->codec, room, &bytes.size, &answers) != 0;
    buf_advance(&socket->input, bytes.size);
    send_control(self, buf_span(&answers));
}

/* While decoded bytes wait, those that carried them stay with conn. So it counts them, and reads
 * nothing more. */
void nats_socket_input(struct nats_client *self, struct span *input)
{
    struct nats_socket *socket = self->socket;
    if (socket->input.size == 0 && input->size != 0) {
        decode(self, *input);
    }
    struct span rest =
        socket->input.size != 0 ? span_after(buf_span(&socket->input), socket->taken) : span_of("");
    nats_take_input(self, &rest);
    socket->taken = rest.size != 0 ? socket->input.size - rest.size : 0;
    if (rest.size == 0) {
        buf_release(&socket->input);
        input->size = 0;
        if (socket->is_closing && !self->is_ended &&
            conn_state(self->gateway.conn) < CONN_CLOSING) {
            conn_end_input(self->gateway.conn);
        }
    }
}

/* --- life cycle --- */

void nats_socket_destroy(struct nats_socket **self)
{
    if (*self != NULL) {
        websocket_destroy(&(*self)->codec);
        buf_erase(&(*self)->input);
    }
    MEM_FREE(*self);
}

static void upgrade(struct web_call *call)
{
    if (nats_needs_tls(call->session) && !conn_is_encrypted(call->session->conn)) {
        web_fail(call, ERR_DENIED, "this connection needs TLS: use wss://");
    } else if (api_socket_accept(call, "nats") && web_upgrade(call, NULL, NULL, NULL) != NULL) {
        struct nats_socket *socket = MEM_NEW(struct nats_socket);
        socket->codec = websocket_new(true);
        nats_client_begin(call->session, socket, call->needs_token);
    }
}

static void socket_begin(void *state, struct session *session)
{
    static const struct web_route routes[] = {
        {"GET", "/", upgrade, NULL, WEB_NO_LOGIN | WEB_LATE_TOKEN},
        {"GET", "/{key}", upgrade, NULL, WEB_NO_LOGIN | WEB_LATE_TOKEN},
        {0},
    };
    web_serve(session, routes, state);
}

const struct gateway_module nats_websocket_module = {
    .name = "nats_websocket", .is_http = true, .begin = socket_begin};
