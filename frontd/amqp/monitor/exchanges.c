/* exchanges: the source of exchanges. Those that each vhost has come first. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/str.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"

#include "frontd/session/auth.h"

#define DEFAULT_NAME "amq.default"

enum { LOOKS_MAX = 100 }; /* in one step */

static const char *const implied[] = {
    "", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.rabbitmq.trace", "amq.topic"};
enum { IMPLIED_COUNT = sizeof(implied) / sizeof(implied[0]) };

struct span exchanges_param(const struct manage_call *call, const char *name)
{
    struct span value = manage_param(call, name);
    return span_is(value, DEFAULT_NAME) ? span_of("") : value;
}

/* Returns false if the caller does not see it, if it is a native one, or if it is implied. */
static bool read_stored(const struct manage_call *call, const struct catalog_exchange *stored,
                        struct buf *room, struct amqp_declared *ret_exchange)
{
    return stored != NULL && !amqp_exchange_implied(stored->name, ret_exchange) &&
           auth_sees_exchange(manage_session(call), stored) &&
           amqp_exchange_read(stored->name, stored->spec, room, ret_exchange);
}

static bool find(const struct manage_call *call, struct span name, struct buf *room,
                 struct amqp_declared *ret_exchange)
{
    LOCAL_BUF(native);
    if (name.size == 0) {
        *ret_exchange = (struct amqp_declared){
            .name = name, .type = span_of("direct"), .is_exchange = true, .is_durable = true};
        return true;
    }
    amqp_name_encode(&native, name);
    return amqp_exchange_implied(name, ret_exchange) ||
           read_stored(call,
                       catalog_find_exchange(manage_catalog(call), manage_session(call)->namespace_,
                                             buf_span(&native)),
                       room, ret_exchange);
}

bool exchanges_have(const struct manage_call *call, struct span name)
{
    LOCAL_BUF(room);
    struct amqp_declared exchange;
    return find(call, name, &room, &exchange);
}

static const struct catalog_exchange *next_stored(const struct manage_call *call, struct span after)
{
    return catalog_next_exchange(manage_catalog(call), manage_session(call)->namespace_, after,
                                 span_of(""));
}

size_t exchanges_count(const struct manage_call *call)
{
    LOCAL_BUF(room);
    struct amqp_declared exchange;
    size_t count = IMPLIED_COUNT;
    for (const struct catalog_exchange *stored = next_stored(call, span_of("")); stored != NULL;
         stored = next_stored(call, stored->name)) {
        count += read_stored(call, stored, &room, &exchange);
    }
    return count;
}

static void add(struct manage_call *call, const struct amqp_declared *exchange)
{
    json_t *item = amqp_export_exchange(buf_span(&call->vhost), exchange);
    if (exchange->name.size != 0) {
        json_decref(vhost_put_policy(call, exchange, item));
    }
    listing_add(call, item);
}

bool exchanges_source(struct manage_call *call)
{
    LOCAL_BUF(room);
    struct manage_cursor *cursor = &call->cursor;
    struct amqp_declared exchange;
    struct span only = exchanges_param(call, "NAME");
    if (only.data != NULL) {
        if (find(call, only, &room, &exchange)) {
            add(call, &exchange);
        }
        return true;
    }
    for (; cursor->at < IMPLIED_COUNT && !call->is_export; cursor->at++) {
        if (find(call, span_of(implied[cursor->at]), &room, &exchange) &&
            listing_wants(call, exchange.name)) {
            add(call, &exchange);
        }
    }
    for (size_t looks = 0; looks < LOOKS_MAX; looks++) {
        const struct catalog_exchange *stored = next_stored(call, buf_span(&cursor->after));
        if (stored == NULL) {
            return true;
        }
        buf_set(&cursor->after, stored->name);
        if (read_stored(call, stored, &room, &exchange) && listing_wants(call, exchange.name)) {
            add(call, &exchange);
        }
    }
    return false;
}
