/* amqp_method: reads and writes the methods of AMQP 0-9-1. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_METHOD_H
#define COMMON_GATEWAYS_AMQP_METHOD_H

#include "common/gateways/amqp_codec.h"

enum { AMQP_CLASS_CONNECTION = 10, AMQP_CLASS_BASIC = 60 };

/* The numbers of the class and the method. */
enum {
    AMQP_CONNECTION_START = 10 << 16 | 10,
    AMQP_CONNECTION_START_OK = 10 << 16 | 11,
    AMQP_CONNECTION_TUNE = 10 << 16 | 30,
    AMQP_CONNECTION_TUNE_OK = 10 << 16 | 31,
    AMQP_CONNECTION_OPEN = 10 << 16 | 40,
    AMQP_CONNECTION_OPEN_OK = 10 << 16 | 41,
    AMQP_CONNECTION_CLOSE = 10 << 16 | 50,
    AMQP_CONNECTION_CLOSE_OK = 10 << 16 | 51,
    AMQP_CONNECTION_BLOCKED = 10 << 16 | 60,
    AMQP_CONNECTION_UNBLOCKED = 10 << 16 | 61,
    AMQP_CONNECTION_UPDATE_SECRET = 10 << 16 | 70,
    AMQP_CONNECTION_UPDATE_SECRET_OK = 10 << 16 | 71,
    AMQP_CHANNEL_OPEN = 20 << 16 | 10,
    AMQP_CHANNEL_OPEN_OK = 20 << 16 | 11,
    AMQP_CHANNEL_FLOW = 20 << 16 | 20,
    AMQP_CHANNEL_FLOW_OK = 20 << 16 | 21,
    AMQP_CHANNEL_CLOSE = 20 << 16 | 40,
    AMQP_CHANNEL_CLOSE_OK = 20 << 16 | 41,
    AMQP_ACCESS_REQUEST = 30 << 16 | 10,
    AMQP_ACCESS_REQUEST_OK = 30 << 16 | 11,
    AMQP_EXCHANGE_DECLARE = 40 << 16 | 10,
    AMQP_EXCHANGE_DECLARE_OK = 40 << 16 | 11,
    AMQP_EXCHANGE_DELETE = 40 << 16 | 20,
    AMQP_EXCHANGE_DELETE_OK = 40 << 16 | 21,
    AMQP_EXCHANGE_BIND = 40 << 16 | 30,
    AMQP_EXCHANGE_BIND_OK = 40 << 16 | 31,
    AMQP_EXCHANGE_UNBIND = 40 << 16 | 40,
    AMQP_EXCHANGE_UNBIND_OK = 40 << 16 | 51,
    AMQP_QUEUE_DECLARE = 50 << 16 | 10,
    AMQP_QUEUE_DECLARE_OK = 50 << 16 | 11,
    AMQP_QUEUE_BIND = 50 << 16 | 20,
    AMQP_QUEUE_BIND_OK = 50 << 16 | 21,
    AMQP_QUEUE_PURGE = 50 << 16 | 30,
    AMQP_QUEUE_PURGE_OK = 50 << 16 | 31,
    AMQP_QUEUE_DELETE = 50 << 16 | 40,
    AMQP_QUEUE_DELETE_OK = 50 << 16 | 41,
    AMQP_QUEUE_UNBIND = 50 << 16 | 50,
    AMQP_QUEUE_UNBIND_OK = 50 << 16 | 51,
    AMQP_BASIC_QOS = 60 << 16 | 10,
    AMQP_BASIC_QOS_OK = 60 << 16 | 11,
    AMQP_BASIC_CONSUME = 60 << 16 | 20,
    AMQP_BASIC_CONSUME_OK = 60 << 16 | 21,
    AMQP_BASIC_CANCEL = 60 << 16 | 30,
    AMQP_BASIC_CANCEL_OK = 60 << 16 | 31,
    AMQP_BASIC_PUBLISH = 60 << 16 | 40,
    AMQP_BASIC_RETURN = 60 << 16 | 50,
    AMQP_BASIC_DELIVER = 60 << 16 | 60,
    AMQP_BASIC_GET = 60 << 16 | 70,
    AMQP_BASIC_GET_OK = 60 << 16 | 71,
    AMQP_BASIC_GET_EMPTY = 60 << 16 | 72,
    AMQP_BASIC_ACK = 60 << 16 | 80,
    AMQP_BASIC_REJECT = 60 << 16 | 90,
    AMQP_BASIC_RECOVER_ASYNC = 60 << 16 | 100,
    AMQP_BASIC_RECOVER = 60 << 16 | 110,
    AMQP_BASIC_RECOVER_OK = 60 << 16 | 111,
    AMQP_BASIC_NACK = 60 << 16 | 120,
    AMQP_CONFIRM_SELECT = 85 << 16 | 10,
    AMQP_CONFIRM_SELECT_OK = 85 << 16 | 11,
    AMQP_TX_SELECT = 90 << 16 | 10,
    AMQP_TX_SELECT_OK = 90 << 16 | 11,
    AMQP_TX_COMMIT = 90 << 16 | 20,
    AMQP_TX_COMMIT_OK = 90 << 16 | 21,
    AMQP_TX_ROLLBACK = 90 << 16 | 30,
    AMQP_TX_ROLLBACK_OK = 90 << 16 | 31,
};

/* The fields of all methods. amqp_method.c says which ones a method has. */
struct amqp_method {
    uint32_t id;
    bool active, auto_delete, durable, exclusive, global, if_empty, if_unused, immediate, internal,
        mandatory, multiple, no_ack, no_local, no_wait, passive, redelivered, requeue;
    struct span queue;
    struct span exchange; /* of a binding: its source */
    struct span key;
    struct span arguments; /* a checked table; also the properties of a peer */
    /* No method has two fields of one union. */
    union {
        struct span consumer, destination, type, text, vhost, mechanism, mechanisms;
    };
    union {
        struct span response, locales;
    };
    union {
        uint64_t tag, code, version, channel_max, prefetch_size, consumers;
    };
    union {
        uint64_t count, cause, frame_max;
    };
    uint64_t heartbeat;
};

/* Read a frame's payload, which the result borrows. Returns false if it is malformed or unknown;
 * `id` is set anyway. */
bool amqp_method_read(struct span payload, struct amqp_method *method);
/* Append a whole frame. */
void amqp_method_write(struct buf *out, uint16_t channel, const struct amqp_method *method);
/* "queue.declare"; NULL if it is unknown. */
const char *amqp_method_name(uint32_t id);

#endif
