/* amqp_message: an AMQP message, and how it is stored as a record. No I/O.
 *
 * The body is the payload, and the routing key is the key. String headers and content-type are
 * native headers. The binary header `amqp` keeps everything else. A record without a valid one is a
 * persistent message from the default exchange. */
#ifndef COMMON_GATEWAYS_AMQP_MESSAGE_H
#define COMMON_GATEWAYS_AMQP_MESSAGE_H

#include "common/gateways/amqp_codec.h"
#include "common/wire/batch.h"

/* In the order of a content header. */
enum amqp_property {
    AMQP_CONTENT_TYPE,
    AMQP_CONTENT_ENCODING,
    AMQP_HEADERS,
    AMQP_DELIVERY_MODE,
    AMQP_PRIORITY,
    AMQP_CORRELATION_ID,
    AMQP_REPLY_TO,
    AMQP_EXPIRATION,
    AMQP_MESSAGE_ID,
    AMQP_TIMESTAMP,
    AMQP_TYPE,
    AMQP_USER_ID,
    AMQP_APP_ID,
    AMQP_CLUSTER_ID,
    AMQP_PROPERTY_COUNT,
};

/* It borrows all its bytes. */
struct amqp_message {
    struct span exchange;
    struct span key;
    struct span body;
    /* As on the wire, without their lengths. If one is absent, its `data` is NULL. */
    struct span properties[AMQP_PROPERTY_COUNT];
    /* These two are stored, and only the relay sets them. */
    bool has_died;   /* x-death is the server's, not a publisher's */
    bool ignores_cc; /* its key was replaced, so CC routes it nowhere */
};

/* The flags and the properties of a content header. Returns false if they are malformed. */
bool amqp_properties_read(struct span bytes, struct amqp_message *message);
void amqp_properties_write(struct buf *out, const struct amqp_message *message);

/* Would RabbitMQ take its expiration, CC and BCC? If not, append the words for code 406. */
bool amqp_message_check(const struct amqp_message *self, struct buf *problem);
/* Returns false if it has no valid expiration. */
bool amqp_message_expiration(const struct amqp_message *self, uint64_t *ret_ms);
/* Add or replace a header; a value of type 0 removes it. The new table replaces the content of
 * `room`, which the message must not use yet. */
void amqp_message_set_header(struct amqp_message *self, const char *name, struct amqp_value value,
                             struct buf *room);

/* Append the `headers` for batch_append. BCC is kept only for dead letters. */
void amqp_message_put_headers(const struct amqp_message *self, struct buf *headers);
/* Any record gives a valid message, which borrows from it and from `room`. The content of `room` is
 * replaced. `queue` is the routing key of a native record without a suitable key. It leaves out
 * BCC, and the headers that do not fit into a frame of AMQP_FRAME_MAX. */
struct amqp_message amqp_message_of_record(const struct batch_record *record, struct span queue,
                                           struct buf *room);
/* The same for a dead letter or the run of a timer: the message as it was published, with BCC and
 * all its headers, but without those that the server has added. */
struct amqp_message amqp_message_of_letter(const struct batch_record *record, struct span queue,
                                           struct buf *room);

#endif
