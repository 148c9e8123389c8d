/* amqp_hash: see the header. Owns nothing. */
#include "common/gateways/amqp_hash.h"

#include <math.h>

#include "common/base/hash.h"
#include "common/gateways/amqp_text.h"

/* --- the exchange's arguments --- */

/* Returns AMQP_PROPERTY_COUNT if a message cannot be hashed by a property of this name. */
static enum amqp_property property_named(struct span name)
{
    return span_is(name, "correlation_id") ? AMQP_CORRELATION_ID
           : span_is(name, "message_id")   ? AMQP_MESSAGE_ID
           : span_is(name, "timestamp")    ? AMQP_TIMESTAMP
                                           : AMQP_PROPERTY_COUNT;
}

bool amqp_hash_check_arguments(const struct amqp_declared *exchange, struct buf *problem)
{
    struct amqp_value header = amqp_declared_argument(exchange, "hash-header");
    struct amqp_value property = amqp_declared_argument(exchange, "hash-property");
    if (!amqp_declared_check_exchange(exchange, "hash-header", problem) ||
        !amqp_declared_check_exchange(exchange, "hash-property", problem)) {
        return false; /* like an exchange's name, each is a short string */
    }
    if (header.type != 0 && property.type != 0) {
        buf_append_text(problem, "hash-header and hash-property are mutually exclusive");
        return false;
    }
    if (property.type != 0 && property_named(property.bytes) == AMQP_PROPERTY_COUNT) {
        buf_append_text(problem, "Unsupported property: ");
        buf_append(problem, property.bytes);
        return false;
    }
    return true;
}

/* --- weights --- */

/* Read a decimal integer of any size, which may have a sign. */
static bool integer_read(struct span text, double *ret_number)
{
    bool is_negative = span_begins_with(text, span_of("-"));
    struct span digits = span_after(text, is_negative || span_begins_with(text, span_of("+")));
    double number = 0;
    for (size_t i = 0; i < digits.size; i++) {
        if (digits.data[i] < '0' || digits.data[i] > '9') {
            return false;
        }
        number = number * 10 + (digits.data[i] - '0');
    }
    *ret_number = is_negative ? -number : number;
    return digits.size != 0;
}

double amqp_hash_weight(struct span binding_key)
{
    double weight = 0;
    return integer_read(binding_key, &weight) && weight > 0 ? weight : 0;
}

bool amqp_hash_check_weight(struct span binding_key, struct buf *problem)
{
    double weight = 0;
    if (!integer_read(binding_key, &weight)) {
        const char *quote = binding_key.size != 0 ? "\"" : "";
        buf_printf(problem, "The binding key must be an integer: <<%s", quote);
        buf_append(problem, binding_key);
        buf_printf(problem, "%s>>", quote);
        return false;
    }
    if (weight < 1) {
        buf_append_text(problem, "The binding key must be greater than 0");
        return false;
    }
    return true;
}

/* --- choosing --- */

uint64_t amqp_hash_message(struct span arguments, const struct amqp_message *message)
{
    struct amqp_value header = amqp_table_find(arguments, span_of("hash-header"));
    if (header.type != 0) {
        uint8_t room[8];
        struct amqp_value value = amqp_table_find(message->properties[AMQP_HEADERS], header.bytes);
        return hash_bytes(amqp_value_plain(value, room).bytes, 0);
    }
    enum amqp_property property =
        property_named(amqp_table_find(arguments, span_of("hash-property")).bytes);
    return hash_bytes(
        property != AMQP_PROPERTY_COUNT ? message->properties[property] : message->key, 0);
}

double amqp_hash_score(uint64_t message_hash, struct span name, bool is_exchange, double weight,
                       double best)
{
    uint64_t bits = hash_bytes(name, message_hash + is_exchange) >> 12;
    double uniform = ((double) bits + 0.5) * 0x1p-52; /* above 0 and below 1 */
    /* -log(x) exceeds 1 - x. The factor leaves far more room than rounding needs. */
    return weight < best * (1 - uniform) * 0.999 ? 0 : weight / -log(uniform);
}
