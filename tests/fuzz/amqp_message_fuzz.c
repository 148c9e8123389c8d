/* amqp_message_fuzz: any bytes as the properties of an AMQP message, as the header `amqp`, and as a
 * native record. Each message must be readable, and survive storage, also as a dead letter. */
#include "common/base/invariant.h"
#include "common/gateways/amqp_death.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool record_of(struct span fields, struct buf *batch, struct batch_record *ret_record)
{
    batch_append(batch, span_of(""), span_of(""), span_of(""), fields);
    struct span rest = buf_span(batch);
    return batch_next(&rest, ret_record) == 1;
}

static void check_storage(const struct amqp_message *message)
{
    LOCAL_BUF(sent);
    LOCAL_BUF(got);
    LOCAL_BUF(fields);
    LOCAL_BUF(batch);
    LOCAL_BUF(room);
    struct batch_record record;
    struct amqp_message again;
    amqp_properties_write(&sent, message);
    INVARIANT(amqp_properties_read(buf_span(&sent), &again));
    amqp_message_put_headers(message, &fields);
    INVARIANT(record_of(buf_span(&fields), &batch, &record));
    again = amqp_message_of_letter(&record, span_of("q"), &room);
    amqp_properties_write(&got, &again);
    INVARIANT(span_equal(buf_span(&got), buf_span(&sent)));
    INVARIANT(span_equal(again.exchange, message->exchange) && again.has_died == message->has_died);
}

static void check(struct amqp_message message)
{
    LOCAL_BUF(problem);
    LOCAL_BUF(room);
    const struct amqp_death death = {span_of("q"), "expired", 1, span_of("x"), {0}};
    INVARIANT(amqp_message_check(&message, &problem) || problem.size != 0);
    INVARIANT(message.key.size <= AMQP_SHORT_MAX);
    check_storage(&message);
    amqp_death_apply(&death, &message, &room);
    INVARIANT(amqp_death_is_cycle(&message, death.queue));
    check_storage(&message);
}

static void check_record(struct span fields)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(room);
    struct batch_record record;
    if (record_of(fields, &batch, &record)) {
        check(amqp_message_of_record(&record, span_of("q"), &room));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(fields);
    struct amqp_message message = {.has_died = size % 2 == 0};
    if (amqp_properties_read(span_make(data, size), &message)) {
        check(message);
    }
    batch_header_append(&fields, span_of("amqp"), span_make(data, size));
    check_record(buf_span(&fields));
    check_record(span_make(data, size));
    return 0;
}
