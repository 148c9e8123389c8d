/* input: see the header. Owns incomplete frames and publishes. Must never allocate memory for a
 * length that a peer only announced. */
#include "frontd/amqp/core/input.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/base/str.h"

enum { PROPERTIES_AT = 12 }; /* in a content header: after class, weight and size */

void amqp_command_free(struct amqp_command *self)
{
    buf_release(&self->sending.served);
    mem_free(self->reply_address);
    if (self->id >> 16 == AMQP_CLASS_CONNECTION) {
        buf_erase(&self->bytes); /* it may have a password */
    }
    buf_release(&self->bytes);
    mem_free(self);
}

bool amqp_command_read_properties(const struct amqp_command *self, struct amqp_message *message)
{
    struct span header = span_make(self->bytes.data + self->method_size, self->header_size);
    return amqp_properties_read(span_after(header, PROPERTIES_AT), message);
}

static struct amqp_command *refuse(struct amqp_input *self, enum amqp_code code, uint32_t cause,
                                   const char *problem)
{
    self->code = code;
    self->cause = cause;
    (void) str_format(self->problem, sizeof(self->problem), "%s", problem);
    return NULL;
}

/* --- commands --- */

static struct amqp_command *take_method(struct amqp_input *self, uint16_t channel,
                                        struct span payload)
{
    struct amqp_method method;
    if (!amqp_method_read(payload, &method)) {
        return amqp_method_name(method.id) == NULL
                   ? refuse(self, AMQP_COMMAND_INVALID, 0, "unimplemented method")
                   : refuse(self, AMQP_FRAME_ERROR, method.id,
                            "cannot decode the method: it is malformed, or nested too deeply");
    }
    struct amqp_command *command = MEM_NEW(struct amqp_command);
    command->id = method.id;
    command->channel_number = channel;
    command->method_size = payload.size;
    list_init(&command->link);
    buf_append(&command->bytes, payload);
    if (method.id != AMQP_BASIC_PUBLISH || channel == 0) {
        return command;
    }
    self->incomplete = self->incomplete != NULL ? self->incomplete : hash64_new();
    (void) hash64_put(self->incomplete, channel, command); /* it had none */
    self->incomplete_bytes += payload.size;
    return NULL;
}

static struct amqp_command *complete(struct amqp_input *self, struct amqp_command *command)
{
    struct amqp_message *message = &command->sending.message;
    struct span content = span_after(buf_span(&command->bytes), command->method_size);
    if (!amqp_command_read_properties(command, message)) {
        return refuse(self, AMQP_FRAME_ERROR, command->id,
                      "cannot decode the properties: they are malformed, or nested too deeply");
    }
    message->body = span_after(content, command->header_size);
    self->incomplete_bytes -= command->bytes.size;
    self->missing_bytes -= command->body_missing;
    return hash64_remove(self->incomplete, command->channel_number);
}

/* A body is too large: its publish is complete at once, and an empty command drops the body. */
static struct amqp_command *complete_without_body(struct amqp_input *self,
                                                  struct amqp_command *command)
{
    if (complete(self, command) == NULL) {
        return NULL;
    }
    struct amqp_command *rest = MEM_NEW(struct amqp_command);
    rest->body_size = command->body_size;
    (void) hash64_put(self->incomplete, command->channel_number, rest); /* it has none */
    return command;
}

static struct amqp_command *take_content(struct amqp_input *self, struct amqp_command *command,
                                         uint8_t type, struct span payload)
{
    struct amqp_reader reader = {.rest = payload};
    if (command->header_size == 0) {
        if (type != AMQP_FRAME_HEADER || payload.size < PROPERTIES_AT ||
            amqp_read_number(&reader, 4) >> 16 != AMQP_CLASS_BASIC) {
            return refuse(
                self, AMQP_UNEXPECTED_FRAME, command->id,
                "expected content header for class 60, got non content header frame instead");
        }
        command->header_size = payload.size;
        command->body_missing = command->body_size = amqp_read_number(&reader, 8);
        self->missing_bytes += command->body_missing;
    } else if (type != AMQP_FRAME_BODY) {
        return refuse(self, AMQP_UNEXPECTED_FRAME, command->id,
                      "expected content body, got non content body frame instead");
    } else if (payload.size > command->body_missing) {
        return refuse(self, AMQP_FRAME_ERROR, command->id, "the body is larger than announced");
    } else {
        command->body_missing -= payload.size;
        self->missing_bytes -= payload.size;
    }
    if (payload.size != 0 && buf_try_reserve(&command->bytes, payload.size) == NULL) {
        return refuse(self, AMQP_RESOURCE_ERROR, command->id, "no memory for the message");
    }
    buf_append(&command->bytes, payload);
    self->incomplete_bytes += payload.size;
    return command->body_size > AMQP_BODY_MAX ? complete_without_body(self, command)
           : command->body_missing == 0       ? complete(self, command)
                                              : NULL;
}

/* --- frames --- */

static struct amqp_command *take_frame(struct amqp_input *self, struct span frame)
{
    uint8_t type = frame.data[0];
    uint16_t channel = (uint16_t) (frame.data[1] << 8 | frame.data[2]);
    struct span payload = span_make(frame.data + AMQP_FRAME_HEAD, frame.size - AMQP_FRAME_OVERHEAD);
    struct amqp_command *open =
        self->incomplete != NULL ? hash64_get(self->incomplete, channel) : NULL;
    if (frame.data[frame.size - 1] != AMQP_FRAME_END) {
        return refuse(self, AMQP_FRAME_ERROR, 0, "invalid_frame_end_marker");
    }
    if (type == AMQP_FRAME_HEARTBEAT) {
        return channel == 0 ? NULL
                            : refuse(self, AMQP_UNEXPECTED_FRAME, 0, "heartbeat on a channel");
    }
    if (type < AMQP_FRAME_METHOD || type > AMQP_FRAME_BODY) {
        return refuse(self, AMQP_FRAME_ERROR, 0, "unknown_frame");
    }
    if (channel > self->channel_max) {
        return refuse(self, AMQP_NOT_ALLOWED, 0,
                      STR_FORMAT(80, "channel %u is above the negotiated channel_max (%u)", channel,
                                 self->channel_max));
    }
    if (open != NULL && open->body_size > AMQP_BODY_MAX) {
        if (type == AMQP_FRAME_BODY) {
            return NULL;
        }
        amqp_command_free(hash64_remove(self->incomplete, channel));
    } else if (open != NULL) {
        return take_content(self, open, type, payload);
    }
    return type == AMQP_FRAME_METHOD
               ? take_method(self, channel, payload)
               : refuse(self, AMQP_UNEXPECTED_FRAME, 0,
                        "expected method frame, got non method frame instead");
}

/* How many bytes the frame has at least. Some clients do not count its overhead for frame_max. */
static size_t frame_size(struct amqp_input *self, struct span start)
{
    if (start.size < AMQP_FRAME_HEAD) {
        return AMQP_FRAME_HEAD;
    }
    uint64_t size = amqp_read_number(&(struct amqp_reader){.rest = span_after(start, 3)}, 4);
    if (size > self->frame_max) {
        (void) refuse(self, AMQP_FRAME_ERROR, 0,
                      STR_FORMAT(96, "type %u, all octets = <<>>: {frame_too_large,%" PRIu64 ",%u}",
                                 start.data[0], size, self->frame_max - AMQP_FRAME_OVERHEAD));
    }
    return size + AMQP_FRAME_OVERHEAD;
}

struct amqp_command *amqp_input_take(struct amqp_input *self, struct span *bytes)
{
    struct buf *partial = &self->partial;
    struct amqp_command *command = NULL;
    while (command == NULL && bytes->size != 0) {
        size_t size = self->code == AMQP_OK
                          ? frame_size(self, partial->size != 0 ? buf_span(partial) : *bytes)
                          : 0;
        if (self->code != AMQP_OK) {
            *bytes = span_after(*bytes, bytes->size);
            break;
        }
        struct span piece = span_make(bytes->data, min_u64(size - partial->size, bytes->size));
        *bytes = span_after(*bytes, piece.size);
        if (piece.size == size) {
            command = take_frame(self, piece);
            continue;
        }
        buf_append(partial, piece);
        if (partial->size == frame_size(self, buf_span(partial))) {
            command = take_frame(self, buf_span(partial));
            buf_erase(partial);
        }
    }
    return command;
}

void amqp_input_release(struct amqp_input *self)
{
    HASH64_EACH (struct amqp_command, command, self->incomplete) {
        amqp_command_free(command);
    }
    hash64_destroy(&self->incomplete);
    buf_erase(&self->partial);
    self->incomplete_bytes = self->missing_bytes = 0;
}
