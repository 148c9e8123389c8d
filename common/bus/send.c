/* send: sends a head, meta and a slice as ZeroMQ frames, without waiting. Copies small bodies next
 * to their head, because one frame is cheaper than two. Large ones are sent by reference. */
#include "common/bus/private.h"

#include "common/base/err.h"

/* An automatic routing id: a zero, then the connection's number. */
enum { BUS_ROUTE_SIZE = 5 };

/* @thread any: ZeroMQ's I/O thread gives the body back. */
static void send_free_body(void *data, void *hint)
{
    struct payload *owner = hint;
    (void) data;
    payload_unref(&owner);
}

/* Send and consume the frame. */
static int send_frame(void *handle, zmq_msg_t *frame, int flags)
{
    if (zmq_msg_send(frame, handle, flags | ZMQ_DONTWAIT) >= 0) {
        return 0;
    }
    if (errno == EAGAIN || errno == EINTR) {
        /* ZeroMQ processes its commands only sometimes while sending, so the socket may not know a
         * new connection yet. Asking for events makes it process them. */
        int events = 0;
        size_t size = sizeof(events);
        (void) zmq_getsockopt(handle, ZMQ_EVENTS, &events, &size);
        if (zmq_msg_send(frame, handle, flags | ZMQ_DONTWAIT) >= 0) {
            return 0;
        }
    }
    (void) zmq_msg_close(frame);
    return ERR_CLOSED;
}

static int send_route(void *handle, uint32_t route)
{
    zmq_msg_t frame;
    if (zmq_msg_init_size(&frame, BUS_ROUTE_SIZE) != 0) {
        return ERR_NO_MEMORY;
    }
    uint8_t *at = zmq_msg_data(&frame);
    at[0] = 0;
    memcpy(at + 1, &route, sizeof(route)); /* in the byte order in which it was received */
    return send_frame(handle, &frame, ZMQ_SNDMORE);
}

/* Send the body by reference, after its head. `flags`: for its last frame. */
static int send_body(const struct bus_path *path, const struct slice *body, int flags)
{
    struct span rest = body->bytes;
    int rc = 0;

    while (rc == 0 && rest.size != 0) {
        zmq_msg_t frame;
        bool is_last = !path->is_tcp || rest.size <= BUS_PIECE_BYTES;
        size_t size = is_last ? rest.size : BUS_PIECE_BYTES;
        struct payload *owner = payload_ref(body->owner);
        void *data;
        /* ZeroMQ's interface has no const, but it only reads the data */
        memcpy(&data, &rest.data, sizeof(data));
        if (zmq_msg_init_data(&frame, data, size, send_free_body, owner) != 0) {
            payload_unref(&owner);
            /* End the message here, otherwise the next one would continue it. The peer refuses the
             * incomplete message. */
            (void) zmq_msg_init(&frame);
            (void) send_frame(path->handle, &frame, 0);
            return ERR_NO_MEMORY;
        }
        rc = send_frame(path->handle, &frame, is_last ? flags : ZMQ_SNDMORE);
        rest = span_after(rest, size);
    }
    return rc;
}

/* Send the head with this meta, and the body if it is small. */
static int send_first(const struct bus_path *path, const struct bus_head *head, struct span meta,
                      struct span body, int flags)
{
    zmq_msg_t first;
    if (zmq_msg_init_size(&first, BUS_HEAD_SIZE + meta.size + body.size) != 0) {
        return ERR_NO_MEMORY;
    }
    uint8_t *at = zmq_msg_data(&first);
    bus_head_write(head, at);
    span_copy(at + BUS_HEAD_SIZE, meta);
    span_copy(at + BUS_HEAD_SIZE + meta.size, body);
    int rc = path->listener != NULL ? send_route(path->handle, path->route) : 0;
    if (rc < 0) {
        (void) zmq_msg_close(&first);
        return rc;
    }
    return send_frame(path->handle, &first, flags);
}

/* Send the head alone, then the meta in at least two pieces. */
static int send_split(const struct bus_path *path, const struct bus_head *head, struct span meta,
                      bool has_body)
{
    struct payload *copy = payload_copy(meta);
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    int rc = send_first(path, head, (struct span){0}, (struct span){0}, ZMQ_SNDMORE);
    if (rc == 0) {
        rc = send_body(path, &(struct slice){copy, payload_span(copy)}, has_body ? ZMQ_SNDMORE : 0);
    }
    payload_unref(&copy);
    return rc;
}

int bus_send_inline(const struct bus_path *path, const struct bus_head *head, struct span body)
{
    loop_socket_used(path->watch);
    return send_first(path, head, (struct span){0}, body, 0);
}

static int send_direct(const struct bus_path *path, const struct bus_head *head, struct span meta,
                       const struct slice *body)
{
    struct span bytes = body != NULL ? body->bytes : span_make(NULL, 0);
    bool is_split = path->is_tcp && meta.size > BUS_PIECE_BYTES;
    bool is_inline = bytes.size <= (is_split ? 0 : BUS_INLINE_MAX);

    loop_socket_used(path->watch);
    int rc = is_split    ? send_split(path, head, meta, !is_inline)
             : is_inline ? send_first(path, head, meta, bytes, 0)
                         : send_first(path, head, meta, (struct span){0}, ZMQ_SNDMORE);
    return rc == 0 && !is_inline ? send_body(path, body, 0) : rc;
}

int bus_send(struct bus *self, const struct bus_path *path, struct bus_head *head, struct span meta,
             const struct slice *body)
{
    struct span bytes = body != NULL ? body->bytes : span_make(NULL, 0);
    head->meta_size = (uint32_t) meta.size;
    head->body_size = bytes.size;
    int rc = path->is_relayed ? bus_relayed_send(self, path, head, meta, bytes)
                              : send_direct(path, head, meta, body);
    if (rc == 0) {
        self->stats.sent++;
        self->stats.sent_bytes += BUS_HEAD_SIZE + meta.size + bytes.size;
    }
    return rc;
}
