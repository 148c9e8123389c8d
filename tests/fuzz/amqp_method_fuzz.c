/* amqp_method_fuzz: any bytes as an AMQP method. It must stay the same when it is written and read
 * again. What a client declares or binds must also survive the catalogue's text. */
#include "common/base/invariant.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_method.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/client.view.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_note(const struct amqp_declared *queue)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(room);
    struct amqp_note note;
    struct span exchange = amqp_queue_dead_exchange(queue);
    amqp_queue_put_group(&spec, queue);
    struct span text = dlq_spec_view(group_spec_view(buf_span(&spec)).dlq).note;
    if (exchange.data != NULL) {
        INVARIANT(pb_is_text(text) && amqp_note_read(text, &room, &note));
        INVARIANT(span_equal(note.queue, queue->name) && span_equal(note.exchange, exchange));
    }
}

static void check_declare(const struct amqp_method *method, struct span name, bool is_exchange)
{
    LOCAL_BUF(native);
    LOCAL_BUF(spec);
    LOCAL_BUF(room);
    LOCAL_BUF(problem);
    const struct amqp_declared wanted = {.name = name,
                                         .vhost = span_of("/"),
                                         .type = method->type,
                                         .arguments = method->arguments,
                                         .is_exchange = is_exchange,
                                         .is_durable = method->durable,
                                         .is_auto_delete = method->auto_delete,
                                         .is_internal = method->internal};
    struct amqp_declared stored = wanted;
    amqp_name_encode(&native, name);
    if (!is_exchange && amqp_queue_check(&wanted, &problem)) {
        amqp_queue_put_stream(&spec, &wanted);
        INVARIANT(pb_is_text(stream_spec_view(buf_span(&spec)).gateway));
        INVARIANT(amqp_queue_read(buf_span(&native), buf_span(&spec), &room, &stored));
        INVARIANT(amqp_queue_agrees(&wanted, &stored, &problem));
        check_note(&wanted);
    } else if (is_exchange && amqp_exchange_check_type(wanted.type, &problem) &&
               amqp_exchange_check(&wanted, &problem)) {
        amqp_exchange_put_spec(&spec, &wanted);
        INVARIANT(amqp_exchange_read(buf_span(&native), buf_span(&spec), &room, &stored));
        INVARIANT(amqp_exchange_agrees(&wanted, &stored, &problem));
    }
    INVARIANT(span_equal(stored.name, name));
}

static void check_bind(const struct amqp_method *method)
{
    LOCAL_BUF(lines);
    LOCAL_BUF(problem);
    const struct amqp_binding binding = {method->exchange, method->key, method->arguments};
    INVARIANT(amqp_binding_check_match(binding.arguments, &problem) || problem.size != 0);
    amqp_binding_put(&lines, &binding);
    INVARIANT(pb_is_text(buf_span(&lines)));
    LOCAL_BUF(room);
    LOCAL_BUF(again);
    struct amqp_binding back;
    INVARIANT(amqp_binding_read(buf_span(&lines), &room, &back));
    amqp_binding_put(&again, &back);
    INVARIANT(span_equal(buf_span(&again), buf_span(&lines)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(first);
    LOCAL_BUF(second);
    struct amqp_method method;
    struct amqp_method again;
    if (!amqp_method_read(span_make(data, size), &method)) {
        return 0;
    }
    amqp_method_write(&first, 1, &method);
    INVARIANT(amqp_method_read(
        span_make(first.data + AMQP_FRAME_HEAD, first.size - AMQP_FRAME_OVERHEAD), &again));
    amqp_method_write(&second, 1, &again);
    INVARIANT(span_equal(buf_span(&first), buf_span(&second)));
    if (method.id == AMQP_QUEUE_DECLARE && method.queue.size != 0) {
        check_declare(&method, method.queue, false);
    } else if (method.id == AMQP_EXCHANGE_DECLARE && method.exchange.size != 0) {
        check_declare(&method, method.exchange, true);
    } else if (method.id == AMQP_QUEUE_BIND && method.exchange.size != 0) {
        check_bind(&method);
    }
    return 0;
}
