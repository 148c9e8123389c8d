/* amqp_exchange: see the header. Owns nothing. */
#include "common/gateways/amqp_exchange.h"

#include "common/base/text.h"
#include "common/gateways/amqp_hash.h"
#include "common/wire/client.view.h"

#define DELAYING  "x-delayed-message"
#define ALTERNATE "alternate-exchange"

bool amqp_exchange_read(struct span native, struct span spec, struct buf *room,
                        struct amqp_declared *ret_exchange)
{
    *ret_exchange = amqp_declared_read(native, exchange_spec_view(spec).gateway, room);
    ret_exchange->is_exchange = true;
    return ret_exchange->type.size != 0 || amqp_exchange_implied(native, ret_exchange);
}

bool amqp_exchange_implied(struct span name, struct amqp_declared *ret_exchange)
{
    static const struct {
        const char *name;
        const char *type;
        bool is_internal;
    } rows[] = {
        {"amq.direct", "direct", false},   {"amq.fanout", "fanout", false},
        {"amq.topic", "topic", false},     {"amq.match", "headers", false},
        {"amq.headers", "headers", false}, {"amq.rabbitmq.trace", "topic", true},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (span_is(name, rows[i].name)) {
            *ret_exchange = (struct amqp_declared){.name = span_of(rows[i].name),
                                                   .type = span_of(rows[i].type),
                                                   .is_exchange = true,
                                                   .is_durable = true,
                                                   .is_internal = rows[i].is_internal};
            return true;
        }
    }
    return false;
}

static enum amqp_matching matching_of(struct span type)
{
    return span_is(type, "direct")                          ? AMQP_BY_KEY
           : span_is(type, "fanout")                        ? AMQP_BY_FANOUT
           : span_is(type, "topic")                         ? AMQP_BY_TOPIC
           : span_is(type, "headers")                       ? AMQP_BY_HEADERS
           : span_is(type, "x-consistent-hash")             ? AMQP_BY_HASH
           : span_is(type, "x-modulus-hash")                ? AMQP_BY_KEY_HASH
           : text_is_among(type, "x-random x-local-random") ? AMQP_BY_CHANCE
                                                            : AMQP_BY_NOTHING;
}

bool amqp_matching_chooses_one(enum amqp_matching matching)
{
    return matching >= AMQP_BY_HASH;
}

bool amqp_exchange_delays(const struct amqp_declared *self)
{
    return span_is(self->type, DELAYING);
}

enum amqp_matching amqp_exchange_matching(const struct amqp_declared *self)
{
    return matching_of(amqp_exchange_delays(self) ? amqp_declared_text(self, "x-delayed-type")
                                                  : self->type);
}

struct span amqp_exchange_alternate(const struct amqp_declared *self)
{
    return amqp_declared_text(self, ALTERNATE);
}

bool amqp_exchange_check_type(struct span type, struct buf *problem)
{
    if (matching_of(type) != AMQP_BY_NOTHING || span_is(type, DELAYING)) {
        return true;
    }
    bool is_known = text_is_among(type, "x-recent-history x-jms-topic x-federation-upstream");
    buf_append_text(problem, is_known ? "" : type.size == 0 ? "invalid " : "unknown ");
    buf_append_text(problem, "exchange type '");
    buf_append(problem, type);
    buf_append_text(problem, is_known ? "'" AMQP_UNSUPPORTED : "'");
    return false;
}

bool amqp_exchange_check(const struct amqp_declared *self, struct buf *problem)
{
    if (!amqp_exchange_check_type(self->type, problem) ||
        !amqp_declared_check_exchange(self, ALTERNATE, problem)) {
        return false;
    }
    if (amqp_exchange_matching(self) == AMQP_BY_NOTHING) {
        buf_append_text(problem,
                        "Invalid argument, 'x-delayed-type' must be an existing exchange type");
        return false;
    }
    return amqp_exchange_matching(self) != AMQP_BY_HASH || amqp_hash_check_arguments(self, problem);
}

bool amqp_exchange_check_binding(const struct amqp_declared *self,
                                 const struct amqp_binding *binding, struct buf *problem)
{
    enum amqp_matching matching = amqp_exchange_matching(self);
    if (matching == AMQP_BY_HEADERS) {
        return amqp_binding_check_match(binding->arguments, problem);
    }
    return matching != AMQP_BY_HASH || amqp_hash_check_weight(binding->key, problem);
}

bool amqp_exchange_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                          struct buf *problem)
{
    return amqp_declared_agrees(wanted, stored, ALTERNATE, problem);
}

void amqp_exchange_put_spec(struct buf *spec, const struct amqp_declared *self)
{
    LOCAL_BUF(gateway);
    LOCAL_BUF(names);
    buf_printf(&names, ALTERNATE "%s%s", amqp_exchange_delays(self) ? " x-delayed-type" : "",
               amqp_exchange_matching(self) == AMQP_BY_HASH ? " " AMQP_HASH_ARGUMENTS : "");
    amqp_declared_put(&gateway, self, buf_text(&names));
    VIEW_WRITE(spec, exchange_spec, .gateway = buf_span(&gateway));
}
