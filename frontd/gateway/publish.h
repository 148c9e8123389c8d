/* publish: builds the frame Publish for the gateways of Kafka, NATS and AMQP. The records are
 * written in place, and the session gets the buffer without a copy:
 *
 *     gateway_publish_begin(&publish, stream, likely_bytes);
 *     batch_append(&publish.bytes, ...);
 *     gateway_publish_ask(&publish, call, 0, &(struct publish_view){.producer = ...});
 *
 * publisher.h collects single messages into such frames. */
#ifndef FRONTD_GATEWAY_PUBLISH_H
#define FRONTD_GATEWAY_PUBLISH_H

#include "common/wire/client.view.h"

#include "frontd/gateway/gateway.h"

struct gateway_publish {
    struct buf bytes; /* any thread may append the records; release it in the end */
    size_t batch_begin;
    size_t likely_bytes;
};

/* Begin a Publish in an empty struct. The records will have about `likely_bytes`. */
void gateway_publish_begin(struct gateway_publish *self, struct span stream, size_t likely_bytes);
/* Allocate memory for about so many bytes of records and for the other fields. */
void gateway_publish_reserve(struct gateway_publish *self, size_t record_bytes);
/* End the batch, add `fields`, which have no stream and no batch, and send it like gateway_ask. */
struct gateway_frame *gateway_publish_ask(struct gateway_publish *self, struct gateway_call *call,
                                          uint64_t marks, const struct publish_view *fields);
/* All three steps for a complete batch, which is copied. Here `fields` has stream and batch. */
struct gateway_frame *gateway_publish_copy(struct gateway_call *call, uint64_t marks,
                                           struct publish_view fields);
/* Like gateway_publish_copy, but the answer goes to the protocol's on_frame. */
void gateway_publish_send(struct gateway_client *client, uint64_t marks,
                          struct publish_view fields);

/* Like pb_begin and pb_end, with room for a length near `likely`. So the bytes seldom move. */
size_t gateway_field_begin(struct buf *out, uint32_t number, size_t likely);
void gateway_field_end(struct buf *out, size_t begin, size_t likely);

#endif
