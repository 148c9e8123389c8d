/* parcel: see the header. Owns the parcels. Must never repeat a frame of which a byte was passed to
 * the system. */
#include "client/queue/parcel.h"

#include "common/base/bytes.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

enum {
    SPARE_PARCELS_MAX = 64,
    SPARE_BYTES_MAX = 256 << 10, /* largest parcel that is kept for reuse */
    SEND_BYTES_MAX = 1 << 20,    /* largest size of one write */
};

static struct parcel *parcel_of(struct list *node)
{
    return LIST_ENTRY(node, struct parcel, of_queue);
}

/* --- parcels --- */

void outbox_init(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    list_init(&self->queue);
    list_init(&self->spare);
    cond_init(&self->room);
    cond_init(&self->flushed);
}

static void parcel_free(struct parcel *parcel)
{
    buf_release(&parcel->bytes);
    mem_free(parcel);
}

void outbox_release(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    INVARIANT(list_is_empty(&self->queue));
    LIST_POP_EACH (struct parcel, parcel, &self->spare, of_queue) {
        parcel_free(parcel);
    }
    buf_release(&self->scratch);
    (void) pthread_cond_destroy(&self->room);    /* no thread waits for it any more */
    (void) pthread_cond_destroy(&self->flushed); /* no thread waits for it any more */
}

struct parcel *parcel_take(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    struct list *node = list_pop_front(&self->spare);
    if (node != NULL) {
        self->spare_count--;
        return parcel_of(node);
    }
    struct parcel *parcel = MEM_NEW(struct parcel);
    list_init(&parcel->of_queue);
    return parcel;
}

/* Keep an unused parcel for reuse, or free it. It must be in no list. */
static void parcel_give(struct rg_client *client, struct parcel *parcel)
{
    struct outbox *self = &client->outbox;
    self->bytes -= parcel->bytes.size;
    if (self->spare_count == SPARE_PARCELS_MAX || parcel->bytes.capacity > SPARE_BYTES_MAX) {
        parcel_free(parcel);
    } else {
        buf_reset(&parcel->bytes);
        parcel->ask = NULL;
        parcel->is_void = false;
        parcel->is_taken = false;
        parcel->written = 0;
        list_push_front(&self->spare, &parcel->of_queue);
        self->spare_count++;
    }
    if (self->flushers != 0) {
        (void) pthread_cond_broadcast(&self->flushed);
    }
    /* Wake waiting threads only when a quarter of the buffer is free, to avoid frequent thread
     * switches. */
    if (self->blocked != 0 && self->bytes <= client->options.send_buffer_bytes / 4 * 3) {
        (void) pthread_cond_broadcast(&self->room);
    }
}

/* --- the open frame --- */

void outbox_end_publish(struct outbox *self)
{
    if (!self->is_publishing) {
        return;
    }
    struct buf *bytes = &self->open->bytes;
    uint8_t *at = bytes->data + self->publish_start;
    size_t size = bytes->size - self->publish_start;
    size_t body = size - PUBLISH_HEAD_BYTES;
    INVARIANT(body < (size_t) 1 << (7 * OPEN_LENGTH_BYTES));
    bytes_put_u32(at, (uint32_t) (size - FRAME_PREFIX_SIZE));
    at += FRAME_PREFIX_SIZE + 1;
    for (unsigned i = 0; i < OPEN_LENGTH_BYTES; i++) {
        at[i] = (uint8_t) (body >> (7 * i) & 0x7f) | (i + 1 < OPEN_LENGTH_BYTES ? 0x80 : 0);
    }
    self->is_publishing = false;
}

void outbox_begin_publish(struct outbox *self, struct span exchange)
{
    struct buf *bytes = &self->open->bytes;
    size_t before = bytes->size;
    INVARIANT(exchange.size <= sizeof(self->exchange));
    self->is_publishing = true;
    self->publish_start = before;
    self->exchange_size = exchange.size;
    uint8_t *at = buf_reserve(bytes, PUBLISH_HEAD_BYTES);
    at[FRAME_PREFIX_SIZE] = RAILGUN__FRAME__BODY_ES_PUBLISH << 3 | PB_BYTES;
    buf_advance(bytes, PUBLISH_HEAD_BYTES);
    if (exchange.size != 0) {
        memcpy(self->exchange, exchange.data, exchange.size);
        pb_append_bytes(bytes, ES_PUBLISH__EXCHANGE, exchange);
    }
    self->bytes += bytes->size - before;
}

void outbox_close(struct outbox *self)
{
    outbox_end_publish(self);
    self->open = NULL;
}

void outbox_retract(struct rg_client *client, struct parcel *parcel)
{
    parcel->ask = NULL;
    parcel->is_void = true;
    if (parcel->is_taken) {
        return; /* the system may be reading its bytes now */
    }
    list_remove(&parcel->of_queue);
    parcel_give(client, parcel);
}

/* --- sending --- */

bool outbox_has_waiting(const struct rg_client *client)
{
    return !list_is_empty(&client->outbox.queue);
}

bool outbox_is_due(const struct rg_client *client)
{
    const struct outbox *self = &client->outbox;
    return outbox_has_waiting(client) &&
           (self->due_us == 0 || client->is_closing || client_now_us() >= self->due_us);
}

bool outbox_is_empty(const struct rg_client *client)
{
    return !outbox_has_waiting(client) && list_is_empty(&client->conn.mail);
}

uint64_t outbox_next_us(const struct rg_client *client)
{
    bool may_go = client->state == CLIENT_UP && !client->conn.is_blocked;
    return may_go && outbox_has_waiting(client) ? client->outbox.due_us : UINT64_MAX;
}

void outbox_take(struct rg_client *client, struct list *mail)
{
    struct outbox *self = &client->outbox;
    uint64_t taken = 0;
    outbox_close(self);
    while (taken < SEND_BYTES_MAX && !list_is_empty(&self->queue)) {
        struct parcel *parcel = parcel_of(self->queue.next);
        taken += parcel->bytes.size;
        parcel->is_taken = true;
        list_move_back(mail, &parcel->of_queue);
    }
    self->is_scheduled = !list_is_empty(&self->queue);
}

void outbox_written(struct rg_client *client, struct parcel *parcel)
{
    list_remove(&parcel->of_queue);
    if (parcel->ask != NULL) {
        parcel->ask->is_sent = true;
        parcel->ask->parcel = NULL;
    }
    parcel_give(client, parcel);
}

struct parcel *outbox_first(const struct rg_client *client)
{
    const struct list *mail = &client->conn.mail;
    const struct list *queue = &client->outbox.queue;
    if (!list_is_empty(mail)) {
        return parcel_of(mail->next);
    }
    return !list_is_empty(queue) ? parcel_of(queue->next) : NULL;
}

/* --- a lost connection --- */

/* Remove frames of which a part was sent; they are lost. */
static void parcel_cut(struct rg_client *client, struct parcel *parcel)
{
    size_t end = 0;
    while (end < parcel->written) {
        end += FRAME_PREFIX_SIZE + (size_t) bytes_get_u32(parcel->bytes.data + end);
    }
    buf_consume(&parcel->bytes, end);
    client->outbox.bytes -= end;
    parcel->written = 0;
    parcel->is_taken = false;
}

void outbox_lost(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    struct list *mail = &client->conn.mail;
    while (!list_is_empty(mail)) {
        struct parcel *parcel = parcel_of(mail->previous);
        list_remove(&parcel->of_queue);
        parcel_cut(client, parcel);
        if (parcel->is_void || parcel->bytes.size == 0) {
            parcel_give(client, parcel);
        } else {
            list_push_front(&self->queue, &parcel->of_queue);
        }
    }
    self->is_scheduled = !list_is_empty(&self->queue);
}

void outbox_stop(struct rg_client *client)
{
    struct outbox *self = &client->outbox;
    outbox_close(self);
    outbox_lost(client);
    while (!list_is_empty(&self->queue)) {
        struct parcel *parcel = parcel_of(self->queue.next);
        list_remove(&parcel->of_queue);
        parcel_give(client, parcel);
    }
    (void) pthread_cond_broadcast(&self->room);
    (void) pthread_cond_broadcast(&self->flushed);
}
