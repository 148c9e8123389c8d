/* The driver for RabbitMQ: quorum queues with publisher confirms. One acknowledgement covers all
 * records that have come together. See estate.h. */
#include <amqp.h>
#include <amqp_tcp_socket.h>
#include <poll.h>
#include <stdlib.h>

#include "bench/estate/estate.h"

enum { CHANNEL = 1, TAGS = 1 << 20, ACK_EVERY = 32 };

struct link {
    amqp_connection_state_t connection;
    struct service *service;
    uint64_t floor;          /* all publishes up to this tag are confirmed */
    bool is_confirmed[TAGS]; /* for later tags, because the queues overtake each other */
};

static void must(bool holds, const char *problem)
{
    if (!holds) {
        estate_fail(problem);
    }
}

struct link *link_open(int port, struct service *service, bool is_urgent)
{
    struct link *link = calloc(1, sizeof(*link));
    amqp_connection_state_t connection = amqp_new_connection();
    (void) is_urgent;
    must(link != NULL && connection != NULL, "no memory");
    must(amqp_socket_open(amqp_tcp_socket_new(connection), "127.0.0.1", port) == 0, "no server");
    amqp_rpc_reply_t login = amqp_login(connection, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0,
                                        AMQP_SASL_METHOD_PLAIN, "guest", "guest");
    must(login.reply_type == AMQP_RESPONSE_NORMAL && amqp_channel_open(connection, CHANNEL) &&
             amqp_confirm_select(connection, CHANNEL),
         "no channel");
    link->connection = connection;
    link->service = service;
    return link;
}

void link_create(struct link *link, const char *stream)
{
    amqp_table_entry_t type = {amqp_cstring_bytes("x-queue-type"),
                               {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("quorum")}}};
    must(amqp_queue_declare(link->connection, CHANNEL, amqp_cstring_bytes(stream), 0, 1, 0, 0,
                            (amqp_table_t){1, &type}),
         "a queue is refused");
}

void link_publish(struct link *link, const char *stream, const void *payload, size_t size)
{
    must(amqp_basic_publish(link->connection, CHANNEL, amqp_empty_bytes, amqp_cstring_bytes(stream),
                            0, 0, NULL, (amqp_bytes_t){size, (void *) payload}) == 0,
         "cannot publish");
}

void link_consume(struct link *link, const char *stream, unsigned ahead)
{
    must(amqp_basic_qos(link->connection, CHANNEL, 0, ahead, 0) &&
             amqp_basic_consume(link->connection, CHANNEL, amqp_cstring_bytes(stream),
                                amqp_empty_bytes, 0, 0, 0, amqp_empty_table),
         "a consumer is refused");
}

static void on_confirm(struct link *link, const amqp_basic_ack_t *ack)
{
    unsigned count = 0;
    for (uint64_t tag = ack->multiple ? link->floor + 1 : ack->delivery_tag;
         tag <= ack->delivery_tag; tag++) {
        count += !link->is_confirmed[tag % TAGS];
        link->is_confirmed[tag % TAGS] = true;
    }
    while (link->is_confirmed[(link->floor + 1) % TAGS]) {
        link->is_confirmed[++link->floor % TAGS] = false;
    }
    estate_stored(link->service, count);
}

static bool has_input(const struct link *link)
{
    return amqp_data_in_buffer(link->connection) || amqp_frames_enqueued(link->connection);
}

static void on_record(struct link *link, const amqp_basic_deliver_t *delivery)
{
    amqp_message_t message;
    amqp_rpc_reply_t reply = amqp_read_message(link->connection, CHANNEL, &message, 0);
    must(reply.reply_type == AMQP_RESPONSE_NORMAL, "a record is not complete");
    estate_received(link->service, message.body.bytes, message.body.len);
    amqp_destroy_message(&message);
    if (!has_input(link) || delivery->delivery_tag % ACK_EVERY == 0) {
        must(amqp_basic_ack(link->connection, CHANNEL, delivery->delivery_tag, 1) == 0,
             "cannot acknowledge");
    }
}

bool link_poll(struct link *link, int64_t us)
{
    /* The library's own timeout has only whole milliseconds. */
    struct pollfd input = {.fd = amqp_get_sockfd(link->connection), .events = POLLIN};
    struct timespec most = {us / 1000000, us % 1000000 * 1000};
    if (has_input(link) || ppoll(&input, 1, &most, NULL) > 0) {
        amqp_frame_t frame;
        must(amqp_simple_wait_frame(link->connection, &frame) == 0 &&
                 frame.frame_type == AMQP_FRAME_METHOD,
             "the connection is lost");
        if (frame.payload.method.id == AMQP_BASIC_ACK_METHOD) {
            on_confirm(link, frame.payload.method.decoded);
        } else {
            must(frame.payload.method.id == AMQP_BASIC_DELIVER_METHOD, "the server refuses");
            on_record(link, frame.payload.method.decoded);
        }
        amqp_maybe_release_buffers(link->connection);
    }
    return true;
}
