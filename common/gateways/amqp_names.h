/* amqp_names: the names that AMQP's queues, exchanges and vhosts have here. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_NAMES_H
#define COMMON_GATEWAYS_AMQP_NAMES_H

#include "common/base/buf.h"

#define AMQP_GROUP        "queue"
#define AMQP_RELAY_STREAM "_amqp.relay"
#define AMQP_RELAY_GROUP  "relay"
#define AMQP_REPLY_QUEUE  "amq.rabbitmq.reply-to"

/* Append the valid native name of a queue or an exchange, whose name is not empty. It is that of
 * foreign_name.h. A name that is reserved here, or too long for that, gets the long form of
 * kafka_group.h, which shows only its first 45 bytes. */
void amqp_name_encode(struct buf *out, struct span name);
/* Append the client's name. `gateway` is that field of the object's specification. */
void amqp_name_decode(struct buf *out, struct span native, struct span gateway);
/* Append the line of `gateway` that keeps the name, if the native one does not show it. */
void amqp_name_put_line(struct buf *gateway, struct span name);

/* Two kinds of names are reserved. Those of the server's own streams never lead to them. */
bool amqp_name_is_servers(struct span name);
/* A derived name, like that of a partition, leads to the native stream unless a queue has it. So it
 * needs that stream's rights. */
bool amqp_name_is_derived(struct span name);

#endif
