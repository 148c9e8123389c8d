/* deliver: sends records as messages. With no_ack, a record is acknowledged only when the socket
 * has taken it. */
#include "frontd/amqp/core/consumer.h"

struct unwritten {
    uint64_t offset;
    uint64_t end; /* of its frames, in the connection's output */
};

size_t amqp_unwritten_count(const struct amqp_consumer *self)
{
    return self->unwritten.size / sizeof(struct unwritten);
}

void amqp_accept_written(struct amqp_consumer *self, bool accepts_all)
{
    const struct amqp_client *client = self->channel->client;
    struct conn *conn = client->gateway.conn;
    const struct unwritten *items = (const void *) self->unwritten.data;
    uint64_t written = accepts_all && !conn_is_broken(conn) ? UINT64_MAX : conn_written_bytes(conn);
    size_t count = 0;
    while (count < amqp_unwritten_count(self) && items[count].end <= written) {
        gateway_consumer_accept(&self->member, items[count++].offset);
    }
    if (count != 0) {
        self->has_finished_some = true;
        buf_consume(&self->unwritten, count * sizeof(*items));
        amqp_consumer_touch(self);
    }
    if (self->unwritten.size == 0) {
        list_remove(&self->of_unwritten);
    } else {
        conn_want_room_below(conn, conn_outbound_bytes(conn));
    }
}

static void send_record(struct amqp_consumer *self, const struct record_walk *walk,
                        struct amqp_method *method)
{
    struct amqp_client *client = self->channel->client;
    struct buf *rooms = client->amqp->rooms;
    struct amqp_message message =
        amqp_message_of_record(&walk->record, buf_span(&self->queue), &rooms[0]);
    if (self->is_quorum && walk->failed != 0) {
        LOCAL_BUF(count);
        amqp_put_number(&count, 8, walk->failed);
        amqp_message_set_header(&message, "x-delivery-count",
                                (struct amqp_value){'l', buf_span(&count)}, &rooms[1]);
    }
    method->tag = ++self->channel->last_tag;
    method->exchange = message.exchange;
    method->key = message.key;
    amqp_send(self->channel, method, &message);
    ++*client->amqp->sent;
    if (self->no_ack) {
        struct unwritten item = {walk->offset, client->queued_total};
        buf_append(&self->unwritten, span_make(&item, sizeof(item)));
        list_push_once(&client->unwritten, &self->of_unwritten);
    } else {
        amqp_acks_await(self, walk->offset);
    }
}

/* After one record was given back, later ones would overtake it. */
static bool takes_more(const struct amqp_consumer *self)
{
    const struct amqp_channel *channel = self->channel;
    return channel->client->stage == AMQP_SERVES && channel->farewell.size == 0 &&
           self->state != AMQP_LEFT && !gateway_consumer_has_returns(&self->member) &&
           amqp_prefetch_allows(self);
}

void amqp_deliver(struct amqp_consumer *self, struct span deliver, struct span batch,
                  uint64_t ready)
{
    struct deliver_view view = deliver_view(deliver);
    struct amqp_method method = {.id = amqp_consumer_gets(self) ? AMQP_BASIC_GET_OK
                                                                : AMQP_BASIC_DELIVER,
                                 .consumer = amqp_consumer_tag(self),
                                 .count = ready};
    for (struct record_walk walk = record_walk_of_delivery(&view, batch);
         record_walk_next(&walk);) {
        self->credit -= self->credit != 0;
        method.redelivered = walk.attempt > 1 || walk.offset < view.maybe_seen_below;
        if (takes_more(self)) {
            send_record(self, &walk, &method);
        } else {
            /* A client that has reconnected may have later ones, so it needs `redelivered`. */
            bool has_left = self->channel->client->stage != AMQP_SERVES;
            gateway_consumer_give_back(&self->member, walk.offset, !has_left);
        }
    }
    self->has_found_none = false;
    self->channel->may_share = true;
    amqp_consumer_touch(self);
}
