/* amqp_text_fuzz: any bytes as the texts that the catalogue keeps for AMQP, which people can write:
 * bindings, a queue's `gateway`, and the note of its dead letters. */
#include "common/base/invariant.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_queue.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(lines);
    LOCAL_BUF(room);
    LOCAL_BUF(out);
    struct span text = span_make(data, size);
    struct amqp_note note;
    if (amqp_bindings_add(&lines, text)) {
        INVARIANT(amqp_bindings_check(buf_span(&lines), &out));
        INVARIANT(!amqp_bindings_add(&lines, text));
    }
    if (amqp_note_read(text, &room, &note)) {
        INVARIANT(note.exchange.data != NULL && note.queue.size <= size);
    }
    struct amqp_declared queue = amqp_declared_read(span_of("q"), text, &room);
    queue.vhost = span_of("/");
    if (amqp_queue_check(&queue, &out)) {
        amqp_queue_put_ensures(&out, &queue);
    }
    for (struct amqp_binding binding; amqp_binding_next(&text, &room, &binding);) {
        INVARIANT(amqp_table_is_valid(binding.arguments));
    }
    return 0;
}
