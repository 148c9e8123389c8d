/* amqp_input_fuzz: any bytes from an AMQP client. The commands and the refusal must not depend on
 * how the bytes arrive, and no more may be kept than has come. */
#include "common/base/invariant.h"
#include "common/base/minmax.h"

#include "frontd/amqp/core/input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void note(struct buf *out, const struct amqp_command *command)
{
    const struct amqp_message *message = &command->sending.message;
    INVARIANT(amqp_method_read(amqp_command_method(command), &(struct amqp_method){0}));
    INVARIANT(message->body.size == (command->body_size <= AMQP_BODY_MAX ? command->body_size : 0));
    amqp_put_number(out, 2, command->channel_number);
    amqp_put_long(out, amqp_command_method(command));
    amqp_properties_write(out, message);
    amqp_put_long(out, message->body);
}

static void feed(struct span bytes, size_t step, struct buf *out)
{
    struct amqp_input input = {.frame_max = AMQP_FRAME_MIN, .channel_max = 3};
    for (size_t at = 0; at < bytes.size; at += step) {
        struct span piece = span_make(bytes.data + at, min_u64(step, bytes.size - at));
        for (struct amqp_command *command; (command = amqp_input_take(&input, &piece)) != NULL;) {
            note(out, command);
            amqp_command_free(command);
        }
        INVARIANT(piece.size == 0 && input.incomplete_bytes + input.partial.size <= at + step);
    }
    buf_printf(out, "%u %s", (unsigned) input.code, input.problem);
    amqp_input_release(&input);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(at_once);
    LOCAL_BUF(in_pieces);
    feed(span_make(data, size), size, &at_once);
    feed(span_make(data, size), 1 + size % 13, &in_pieces);
    INVARIANT(span_equal(buf_span(&at_once), buf_span(&in_pieces)));
    return 0;
}
