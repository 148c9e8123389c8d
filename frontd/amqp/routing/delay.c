/* delay: see the header. Owns nothing. As in RabbitMQ's plugin, a message that has waited has a
 * negative x-delay. So it does not wait again. */
#include "frontd/amqp/routing/delay.h"

#include <inttypes.h>

#include "common/base/rand.h"
#include "common/wire/client.view.h"

void amqp_delay_put(const struct amqp_message *message, struct span delayer, uint64_t delay_ms,
                    struct buf *key, struct buf *headers)
{
    LOCAL_BUF(waited);
    LOCAL_BUF(table);
    struct amqp_message later = *message;
    uint64_t name[2];
    entropy_fill(name, sizeof(name));
    buf_printf(key, "%016" PRIx64 "%016" PRIx64, name[0], name[1]);
    bool is_long = delay_ms > INT32_MAX; /* pika reads that type without its sign */
    amqp_put_number(&waited, is_long ? 8 : 4, 0 - delay_ms);
    amqp_message_set_header(&later, "x-delay",
                            (struct amqp_value){is_long ? 'l' : 'I', buf_span(&waited)}, &table);
    amqp_message_put_headers(&later, headers);
    batch_header_append(headers, span_of(AMQP_DELAY_HEADER), delayer);
    VIEW_WRITE(headers, record,
               WITH_MESSAGE(timer, timer, WITH(after_ms, delay_ms), .key = message->key));
}
