/* amqp_show: how adminctl and HTTP show AMQP's queues and exchanges. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_SHOW_H
#define COMMON_GATEWAYS_AMQP_SHOW_H

#include "common/gateways/amqp_message.h"
#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

/* It borrows everything. Each pointer may be NULL. */
struct amqp_shown {
    const char *native;
    const char *gateway;
    const char *bindings;
    bool is_queue;
    const Railgun__QueueCounts *counts;
};
/* Also for an exchange in a list, which has its fields in a StreamSpec. `spec` may be NULL. */
struct amqp_shown amqp_shown_of(const char *native, const Railgun__StreamSpec *spec);

/* Append the client's name. It gets the quotes of amqp_text.h if it is no plain text, or could be
 * taken for the name of another stream. */
void amqp_show_name(struct buf *out, const struct amqp_shown *self);
/* The reverse: append the native name. Returns false if the text is no such encoded one's. */
bool amqp_show_parse_name(struct span typed, struct buf *native);
/* Such as "quorum" or "topic". Empty if AMQP has not made it. */
struct span amqp_show_type(const struct amqp_shown *self);

/* Add all but the name to the open object. Add nothing if AMQP does not use it. */
void amqp_show_fields(struct output *out, const struct amqp_shown *self);
/* The same, with the name, as the member "amqp". */
void amqp_show(struct output *out, const struct amqp_shown *self);
/* amqp_show for the item of a list, only in JSON. */
void amqp_show_item(struct output *out, const Railgun__ListItem *item);
/* Add a row for each binding from the exchange `source` to this queue, stream or exchange.
 * Returns their number. */
size_t amqp_show_bindings_from(struct output *out, const struct amqp_shown *self, bool is_exchange,
                               struct span source);

/* Add what AMQP's clients have published to the exchange, unless the server has not said that. */
void amqp_show_traffic(struct output *out, const Railgun__ExchangeInfo *info);

/* --- messages --- */

extern const struct amqp_property_form {
    const char *name;    /* RabbitMQ's */
    uint8_t number_size; /* 0: it is a text, or the headers */
} amqp_property_forms[AMQP_PROPERTY_COUNT];

/* If an AMQP client has published the record, append `, "amqp": {…}` with its exchange and its
 * properties as texts. `headers` has only those that are not among the record's own. */
void amqp_show_record(struct buf *json, const struct batch_record *record);

#endif
