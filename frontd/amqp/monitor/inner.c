/* inner: an AMQP connection from a call to this frontd's own gateway, over a pair of sockets. The
 * gateway serves it as any other connection, so no rule of AMQP is repeated here. Owns the client's
 * end. Must never give the connection another identity than the caller's. */
#include "frontd/amqp/monitor/private.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/minmax.h"
#include "common/base/str.h"

#include "frontd/gateway/ports.h"
#include "frontd/rgp/frames.h"
#include "frontd/session/proof.h"
#include "frontd/session/quotas.h"

enum { CHANNEL = 1, READ_BYTES = 256 << 10, PROPERTIES_AT = 12 };

struct inner {
    int fd;
    struct loop_fd *watch;
    struct buf in;
    struct buf out;
    size_t sent; /* of `out` */
    inner_reply_fn *on_reply;
    /* The payloads of the frames of a method with a message, until the message is complete. */
    struct buf method;
    struct buf header;
    struct buf body;
    /* The response, once the connection is closed. */
    unsigned status;
    struct buf json;
};

/* --- the login --- */

/* What the caller has proved. auth.c looks it up again, so a revoked login stays revoked. */
struct same_login {
    struct proof proof; /* the first member */
    struct buf binding;
    struct buf holder;
    struct buf person;
    struct buf verifier;
    struct buf token_id;
    uint64_t expires_us;
};

static int same_login_check(struct proof *proof, struct session *session, struct proved *proved)
{
    const struct same_login *self = (const struct same_login *) proof;
    (void) session;
    buf_set(&proved->binding, buf_span(&self->binding));
    buf_set(&proved->holder, buf_span(&self->holder));
    buf_set(&proved->person, buf_span(&self->person));
    proved->expires_us = self->expires_us;
    buf_set(&proved->verifier, buf_span(&self->verifier));
    buf_set(&proved->token_id, buf_span(&self->token_id));
    return 0;
}

static void same_login_destroy(struct proof *proof)
{
    struct same_login *self = (struct same_login *) proof;
    buf_release(&self->binding);
    buf_release(&self->holder);
    buf_release(&self->person);
    buf_erase(&self->verifier);
    buf_release(&self->token_id);
    mem_free(self);
}

static struct proof *same_login_new(const struct identity *who)
{
    struct same_login *self = MEM_NEW(struct same_login);
    self->proof = (struct proof){.check = same_login_check, .destroy = same_login_destroy};
    buf_append_text(&self->binding, or_empty(who->binding));
    buf_append_text(&self->holder, or_empty(who->holder));
    buf_append_text(&self->person, or_empty(who->person));
    self->expires_us = who->expires_us;
    buf_append(&self->verifier, buf_span(&who->verifier));
    buf_append_text(&self->token_id, who->token_id);
    return &self->proof;
}

/* Give `fd` to the gateway, or close it and return false. A caller without a user has its role by
 * its address. A user's connection comes from loopback, because it needs no encryption. */
static bool connect_gateway(struct session *caller, int fd)
{
    const struct sockaddr_in6 loopback = {.sin6_family = AF_INET6,
                                          .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    struct frontd *frontd = caller->frontd;
    struct limits_address address = caller->who.user != NULL
                                        ? limits_address_of((const struct sockaddr *) &loopback)
                                        : caller->address;
    address.is_free = false;
    if (limits_enter(frontd->limits, &address) != 0) {
        (void) close(fd); /* nothing was written */
        return false;
    }
    struct session *session = session_accept(frontd, fd, &address, caller->address_text);
    if (session == NULL) {
        limits_leave(frontd->limits, &address);
        return false;
    }
    quotas_leave(caller); /* both connections count as one */
    proof_offer(session, caller->who.user != NULL ? same_login_new(&caller->who) : NULL);
    ports_begin_amqp(session);
    return true;
}

/* The gateway reads on only when it has answered, so the whole handshake is sent at once. */
static void put_handshake(struct manage_call *call)
{
    struct buf *out = &call->inner->out;
    LOCAL_BUF(properties);
    LOCAL_BUF(login);
    amqp_put_text_field(&properties, "product", span_of("management API"));
    buf_printf(&login, "%c%s%cguest", '\0', buf_text(&call->login), '\0');
    buf_append(out, span_make("AMQP\0\0\x09\x01", 8));
    amqp_method_write(out, 0,
                      &(struct amqp_method){.id = AMQP_CONNECTION_START_OK,
                                            .arguments = buf_span(&properties),
                                            .mechanism = span_of("PLAIN"),
                                            .response = buf_span(&login)});
    amqp_method_write(out, 0, &(struct amqp_method){.id = AMQP_CONNECTION_TUNE_OK});
    amqp_method_write(
        out, 0, &(struct amqp_method){.id = AMQP_CONNECTION_OPEN, .vhost = buf_span(&call->vhost)});
    amqp_method_write(out, CHANNEL, &(struct amqp_method){.id = AMQP_CHANNEL_OPEN});
}

/* --- input --- */

/* The connection has failed. Messages that may have been acknowledged must reach the caller. */
static void fail(struct manage_call *call, unsigned status, const char *reason)
{
    const struct inner *self = call->inner;
    if (self->status != 0 && call->messages.last_tag != 0 && status == 503) {
        manage_respond_text(call, self->status, buf_span(&self->json));
    } else {
        manage_refuse(call, status, "%s", reason);
    }
}

static void take_exception(struct manage_call *call, const struct amqp_method *method)
{
    const char *text = STR_FORMAT(AMQP_SHORT_MAX + 1, "%.*s", (int) method->text.size,
                                  (const char *) method->text.data);
    const char *dash = strstr(text, " - "); /* after the code's name */
    unsigned status = method->code == AMQP_ACCESS_REFUSED || method->code == AMQP_NOT_ALLOWED ? 401
                      : method->code == AMQP_NOT_FOUND                                        ? 404
                      : method->code == AMQP_CONNECTION_FORCED                                ? 503
                                                                                              : 400;
    if (strstr(text, "cannot publish to internal exchange") != NULL) {
        status = 400; /* no right is missing */
    }
    fail(call, status, dash != NULL ? dash + strlen(" - ") : text);
}

static void take_method(struct manage_call *call, struct span payload)
{
    struct inner *self = call->inner;
    struct amqp_method method;
    (void) amqp_method_read(payload, &method); /* the gateway has written it */
    if (method.id == AMQP_CONNECTION_CLOSE || method.id == AMQP_CHANNEL_CLOSE) {
        take_exception(call, &method);
    } else if (method.id == AMQP_CONNECTION_CLOSE_OK) {
        manage_respond_text(call, self->status, buf_span(&self->json));
    } else if (method.id == AMQP_BASIC_GET_OK || method.id == AMQP_BASIC_RETURN) {
        buf_set(&self->method, payload);
    } else if (method.id >> 16 != AMQP_CLASS_CONNECTION && method.id != AMQP_CHANNEL_OPEN_OK) {
        self->on_reply(call, &method, NULL);
    }
}

static void take_content(struct manage_call *call, uint8_t type, struct span payload)
{
    struct inner *self = call->inner;
    struct amqp_method method;
    buf_append(type == AMQP_FRAME_HEADER ? &self->header : &self->body, payload);
    struct amqp_reader sizes = {.rest = span_after(buf_span(&self->header), 4)};
    if (self->body.size < amqp_read_number(&sizes, 8)) {
        return;
    }
    struct amqp_message message = {.body = buf_span(&self->body)};
    /* the gateway has written both */
    (void) amqp_method_read(buf_span(&self->method), &method);
    (void) amqp_properties_read(span_after(buf_span(&self->header), PROPERTIES_AT), &message);
    self->on_reply(call, &method, &message);
    buf_reset(&self->header);
    buf_reset(&self->body);
}

static void take_frames(struct manage_call *call)
{
    struct inner *self = call->inner;
    struct amqp_reader reader = {.rest = buf_span(&self->in)};
    size_t taken = 0;
    while (!call->is_over) {
        uint8_t type = (uint8_t) amqp_read_number(&reader, 1);
        (void) amqp_read_number(&reader, 2); /* the channel */
        struct span payload = amqp_read_long(&reader);
        if (amqp_read_number(&reader, 1) != AMQP_FRAME_END) {
            break;
        }
        taken = self->in.size - reader.rest.size;
        if (type == AMQP_FRAME_METHOD) {
            take_method(call, payload);
        } else if (type != AMQP_FRAME_HEARTBEAT) {
            take_content(call, type, payload);
        }
    }
    buf_consume(&self->in, taken);
}

static void on_event(void *ud, unsigned events)
{
    struct manage_call *call = ud;
    struct inner *self = call->inner;
    (void) events;
    ssize_t count = recv(self->fd, buf_reserve(&self->in, READ_BYTES), READ_BYTES, 0);
    if (count > 0) {
        buf_advance(&self->in, (size_t) count);
        take_frames(call);
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
        fail(call, 503, "the AMQP gateway has closed the connection");
    }
    /* Many callers may take large messages at once. */
    call->is_over |= !web_keep_body(call->web, self->out.capacity + self->body.capacity +
                                                   self->json.size + call->messages.json.size);
    if (call->is_over) {
        loop_fd_remove(&self->watch);
        return;
    }
    /* If this fails, the next event reads the reason. */
    count = send(self->fd, self->out.data + self->sent, self->out.size - self->sent, MSG_NOSIGNAL);
    self->sent += count > 0 ? (size_t) count : 0;
    if (self->sent == self->out.size) {
        buf_reset(&self->out);
        self->sent = 0;
    }
    loop_fd_change(self->watch, LOOP_READ | (self->out.size != 0 ? LOOP_WRITE : 0));
}

/* --- the connection --- */

bool inner_open(struct manage_call *call, inner_reply_fn *on_reply)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0) {
        struct inner *self = call->inner = MEM_NEW(struct inner);
        *self = (struct inner){.fd = ends[0], .on_reply = on_reply};
        put_handshake(call);
        if (connect_gateway(manage_session(call), ends[1])) {
            self->watch = loop_fd_add(call->web->frontd->loop, self->fd, LOOP_READ | LOOP_WRITE,
                                      on_event, call);
        }
    }
    if (call->inner == NULL || call->inner->watch == NULL) {
        manage_refuse(call, 503, "too many connections: see limits.connections");
        return false;
    }
    return true;
}

/* Only a callback, or the step of inner_open, calls this. So on_event follows, and sends it. */
void inner_send(struct manage_call *call, const struct amqp_method *method,
                const struct amqp_message *content)
{
    struct buf *out = &call->inner->out;
    amqp_method_write(out, CHANNEL, method);
    if (content == NULL) {
        return;
    }
    size_t start = amqp_frame_begin(out, AMQP_FRAME_HEADER, CHANNEL);
    amqp_put_number(out, 4, AMQP_CLASS_BASIC << 16);
    amqp_put_number(out, 8, content->body.size);
    amqp_properties_write(out, content);
    amqp_frame_end(out, start);
    for (struct span rest = content->body; rest.size != 0;) {
        size_t size = min_u64(rest.size, AMQP_FRAME_MAX - AMQP_FRAME_OVERHEAD);
        start = amqp_frame_begin(out, AMQP_FRAME_BODY, CHANNEL);
        buf_append(out, span_make(rest.data, size));
        amqp_frame_end(out, start);
        rest = span_after(rest, size);
    }
}

void inner_finish(struct manage_call *call, unsigned status, struct span json)
{
    struct inner *self = call->inner;
    self->status = status;
    buf_set(&self->json, json);
    amqp_method_write(&self->out, 0, &(struct amqp_method){.id = AMQP_CONNECTION_CLOSE});
}

static void on_success(struct manage_call *call, const struct amqp_method *method,
                       const struct amqp_message *content)
{
    (void) method;
    (void) content;
    inner_finish(call, call->inner->status, span_of(""));
}

void inner_run(struct manage_call *call, const struct amqp_method *method, unsigned status)
{
    if (inner_open(call, on_success)) {
        call->inner->status = status;
        inner_send(call, method, NULL);
    }
}

void inner_destroy(struct manage_call *call)
{
    struct inner *self = call->inner;
    if (self == NULL) {
        return;
    }
    loop_fd_remove(&self->watch);
    (void) close(self->fd); /* the gateway gives back what the channel holds */
    buf_release(&self->in);
    buf_release(&self->out);
    buf_release(&self->method);
    buf_release(&self->header);
    buf_release(&self->body);
    buf_release(&self->json);
    MEM_FREE(call->inner);
}
