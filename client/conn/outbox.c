/* outbox: ephemeral messages, requests and replies to be sent, as parcels of complete frames. A
 * message that is published in the background is appended to the last frame if that is an EsPublish
 * for the same exchange. Otherwise it begins a new frame, so the order is kept. The first message
 * after a pause is written at once by its caller; later ones wait for a short time (LINGER_US) or
 * until a parcel is full. */
#include "client/conn/outbox.h"

#include "client/conn/conn.h"
#include "common/base/err.h"
#include "common/wire/pb.h"

enum {
    PARCEL_BYTES_MAX = 64 << 10, /* a parcel of this size gets no more frames */
    PAUSE_US = 50,
    LINGER_US = 100,
};

static void outbox_enqueue(struct outbox *self, struct parcel *parcel)
{
    parcel->serial = self->next_serial++;
    list_push_back(&self->queue, &parcel->of_queue);
}

/* Return a parcel with room for this many bytes. */
static struct parcel *outbox_open(struct rg_client *client, size_t size)
{
    struct outbox *self = &client->outbox;
    if (self->open != NULL && self->open->bytes.size + size > PARCEL_BYTES_MAX) {
        outbox_close(self);
        outbox_push_out(client);
    }
    if (self->open == NULL) {
        struct parcel *parcel = parcel_take(client);
        outbox_enqueue(self, parcel);
        self->open = parcel;
    }
    return self->open;
}

static bool outbox_is_full(const struct rg_client *client)
{
    return client->outbox.bytes >= client->options.send_buffer_bytes;
}

int outbox_wait_room(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    uint64_t until_us = 0;
    while (outbox_is_full(client) && !client->is_closing) {
        if (client->never_waits_for_room || client_is_io_thread(client)) {
            return error_note(ERR_AGAIN, "the send buffer is full");
        }
        if (until_us == 0) {
            until_us = client_request_deadline(client, client_now_us());
        }
        self->blocked++;
        bool is_in_time = cond_wait_until(&self->room, &client->lock, until_us);
        self->blocked--;
        if (!is_in_time && outbox_is_full(client)) {
            return client->state == CLIENT_UP
                       ? error_note(ERR_AGAIN, "the send buffer is full")
                       : error_note(ERR_CLOSED, "no server could be reached, and the send buffer "
                                                "is full");
        }
    }
    return client->is_closing ? error_note(ERR_CLOSED, "the client is closed") : 0;
}

static bool exchange_is_open(const struct outbox *self, struct span exchange)
{
    return self->is_publishing && self->exchange_size == exchange.size &&
           (exchange.size == 0 || memcmp(self->exchange, exchange.data, exchange.size) == 0);
}

struct buf *outbox_publish(struct rg_client *client, struct span exchange, size_t size)
{
    struct outbox *self = &client->outbox;
    if (exchange_is_open(self, exchange) && self->open->bytes.size + size <= PARCEL_BYTES_MAX) {
        self->bytes += size;
        return &self->open->bytes;
    }
    (void) outbox_open(client, size + PUBLISH_HEAD_BYTES + exchange.size + PB_TAG_SIZE_MAX);
    if (!exchange_is_open(self, exchange)) {
        outbox_end_publish(self);
        outbox_begin_publish(self, exchange);
    }
    self->bytes += size;
    return &self->open->bytes;
}

/* Write now, unless another thread is writing or the socket is full. */
void outbox_push_out(struct rg_client *client)
{
    const struct conn *conn = &client->conn;
    client->outbox.due_us = 0;
    conn_take_back(client);
    if (!client->is_sleeping || client->state != CLIENT_UP || conn->is_writing ||
        conn->is_blocked) {
        second_sender_hurry(client);
        return; /* the I/O thread writes before it sleeps, and when the socket is ready */
    }
    if (conn_write(client, false) < 0 || conn->is_blocked) {
        client_wake(client); /* the I/O thread handles the error, or waits for the socket */
    }
}

/* The outbox was empty: plan when to write. */
static void outbox_schedule(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    uint64_t now_us = client_now_us();
    if (now_us - client->conn.sent_us >= PAUSE_US) {
        outbox_push_out(client);
        return;
    }
    self->due_us = client_is_io_thread(client) ? 0 : now_us + LINGER_US;
    if (!client->is_sleeping) {
        second_sender_hurry(client);
    } else if (client->sleep_until_us > self->due_us) {
        client_wake(client);
    }
}

void outbox_published(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    if (!self->is_scheduled) {
        self->is_scheduled = true;
        outbox_schedule(client);
    }
}

void outbox_append(struct rg_client *client, uint32_t field, struct span head, struct span message)
{
    struct outbox *self = &client->outbox;
    size_t size = head.size + message.size;
    outbox_end_publish(self);
    struct buf *bytes = &outbox_open(client, size + FRAME_HEAD_SIZE_MAX)->bytes;
    size_t before = bytes->size;
    uint8_t *at = buf_reserve(bytes, FRAME_HEAD_SIZE_MAX + size);
    buf_advance(bytes, frame_put_head(at, 0, 0, field, size));
    buf_append(bytes, head);
    buf_append(bytes, message);
    self->bytes += bytes->size - before;
    self->is_scheduled = true;
    outbox_push_out(client);
}

void outbox_post(struct rg_client *client, struct parcel *parcel)
{
    struct outbox *self = &client->outbox;
    outbox_close(self);
    outbox_enqueue(self, parcel);
    self->bytes += parcel->bytes.size;
    self->is_scheduled = true;
    outbox_push_out(client);
}

int outbox_flush(struct rg_client *client, uint64_t until_us)
{
    struct outbox *self = &client->outbox;
    const struct parcel *first = NULL;
    int result = 0;
    outbox_close(self);
    uint64_t end = self->next_serial;
    outbox_push_out(client);
    struct on_cancel on_cancel = {count_down, &self->flushers};
    self->flushers++;
    while ((first = outbox_first(client)) != NULL && first->serial < end) {
        if (client->is_closing || !client_wait(client, &self->flushed, until_us, on_cancel)) {
            result = ERR_TIMEOUT;
            break;
        }
    }
    self->flushers--;
    return result;
}
