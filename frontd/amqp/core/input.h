/* input: turns a client's bytes into commands. A command is a method with its content. No I/O. */
#ifndef FRONTD_AMQP_CORE_INPUT_H
#define FRONTD_AMQP_CORE_INPUT_H

#include "common/gateways/amqp_method.h"

#include "frontd/amqp/routing/sender.h"

struct amqp_command {
    struct amqp_sending sending; /* the first member; of a publish, input sets its message */
    struct list link;
    uint32_t id;
    uint16_t channel_number;
    struct buf bytes; /* the payloads of its frames; a body above AMQP_BODY_MAX is left out */
    size_t method_size;
    size_t header_size;
    uint64_t body_size;
    uint64_t body_missing;

    /* not for input.c */
    struct amqp_channel *channel;
    struct list of_unstored;
    uint64_t serial; /* its place among all commands of the connection */
    uint64_t read_ms;
    uint64_t arrived_ms; /* see patience.h */
    uint64_t sequence;   /* for its confirm; 0: it gets none */
    char *reply_address; /* owned; may be NULL */
    bool is_mandatory;
};

/* It is in no list. */
void amqp_command_free(struct amqp_command *self);

static inline uint64_t amqp_command_cost(const struct amqp_command *self)
{
    return sizeof(*self) + self->bytes.size;
}

static inline struct span amqp_command_method(const struct amqp_command *self)
{
    return span_make(self->bytes.data, self->method_size);
}

/* Read the properties of a publish that has its header. Returns false if they are malformed. */
bool amqp_command_read_properties(const struct amqp_command *self, struct amqp_message *message);

/* Zeroed at first, but for the two limits. */
struct amqp_input {
    uint32_t frame_max;
    uint16_t channel_max;
    struct buf partial;        /* the start of a frame */
    struct hash64 *incomplete; /* publishes, by channel */
    uint64_t incomplete_bytes;
    uint64_t missing_bytes; /* of their bodies, as far as those are announced */
    /* After a violation of the protocol, all input is dropped. */
    enum amqp_code code;
    uint32_t cause; /* a method, or 0 */
    char problem[96];
};

/* Take bytes until a command is complete, which the caller then owns. NULL: all were taken. */
struct amqp_command *amqp_input_take(struct amqp_input *self, struct span *bytes);
void amqp_input_release(struct amqp_input *self);

#endif
