/* handle_subscribe: handles RouteSubscribe. Registering an unchanged subscription again in a new
 * session changes nothing. A refusal is sent at once, so it arrives before the confirmation of the
 * same serial. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/topic.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/route.h"
#include "common/wire/router.view.h"

#include "routerd/router_private.h"

enum { GROUP_SIZE_MAX = 255, REAP_TURNS_MAX = 8 };

struct one { /* a RouteSubscription */
    struct subscription_spec spec;
    uint64_t serial;
    uint64_t exchange;
    bool is_too_large; /* the matchers are too large in total */
};

struct named {
    struct span namespace_;
    struct span name;
};

static int one_add_matcher(struct one *self, struct buf *set, struct span matcher)
{
    if (topic_check_matcher(matcher) != NULL) {
        return ERR_PROTOCOL;
    }
    if (set->size + 1 + matcher.size > MATCHERS_SIZE_MAX) {
        self->is_too_large = true;
        return 0;
    }
    buf_append_byte(set, (uint8_t) matcher.size);
    buf_append(set, matcher);
    return 0;
}

/* Read one subscription. Its matchers are written to `set`. */
static int one_read(struct span rest, struct buf *set, struct one *ret_one)
{
    struct one one = {0};
    struct pb_field field;
    int result = PB_READ(rest, PB_TO(ROUTE_SUBSCRIPTION__ID, &one.spec.id),
                         PB_TO(ROUTE_SUBSCRIPTION__SERIAL, &one.serial),
                         PB_TO(ROUTE_SUBSCRIPTION__EXCHANGE, &one.exchange),
                         PB_TO(ROUTE_SUBSCRIPTION__GROUP, &one.spec.group),
                         PB_TO(ROUTE_SUBSCRIPTION__STICKY_BY_KEY, &one.spec.is_sticky),
                         PB_TO(ROUTE_SUBSCRIPTION__EXCHANGE_MAX, &one.spec.exchange_max));
    buf_reset(set);
    while (result == 0 && pb_next(&rest, &field) > 0) {
        if (field.number == ROUTE_SUBSCRIPTION__MATCHERS) {
            result = one_add_matcher(&one, set, field.bytes);
        }
    }
    if (result < 0 || set->size == 0 || one.spec.group.size > GROUP_SIZE_MAX ||
        (one.spec.group.size > 0 && !pb_is_text(one.spec.group))) {
        return ERR_PROTOCOL;
    }
    one.spec.matchers = buf_span(set);
    *ret_one = one;
    return 0;
}

static void subscribe_reject(struct router *self, struct frontd *frontd, const struct one *one,
                             int error, const char *detail)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, route_rejected, WITH(serial, one->serial), WITH(id, one->spec.id),
               WITH(code, (uint32_t) -error), WITH(detail, span_of(detail)));
    self->counts.rejected++;
    frontd_send(self, frontd, RAILGUN__BUS_TYPE__BUS_ROUTE_REJECTED, buf_span(&meta), NULL);
}

/* If there is no room, remove subscriptions of lost sessions and try again. */
static int subscribe_try(struct router *self, const struct one *one, const struct named *named,
                         const char **ret_detail)
{
    struct exchange *exchange = NULL;
    struct subscription *subscription = NULL;
    int result = exchanges_make(self->exchanges, named->namespace_, named->name, &exchange);
    if (result < 0) {
        *ret_detail = "too many exchanges have subscriptions";
        return result;
    }
    result = exchange_subscribe(self->exchanges, exchange, &one->spec, &subscription);
    if (result == 0) {
        changes_put(self, subscription);
        self->counts.subscribed++;
        return 0;
    }
    exchanges_trim(self->exchanges, exchange);
    *ret_detail = result == ERR_DIFFERS ? "other members of the group have another sticky_by_key"
                                        : "too many subscriptions in the exchange";
    return result;
}

static void subscribe_one(struct router *self, struct frontd *frontd, struct one *one,
                          const struct named *named)
{
    const char *detail = "too many or too long matchers in one subscription";
    struct subscription *known = table_find(self->table, one->spec.id);
    int result = one->is_too_large ? ERR_QUOTA : 0;
    one->spec.frontd = frontd->instance;
    one->spec.generation = frontd->generation;
    if (one->serial > frontd->serial_last) {
        frontd->serial_last = one->serial;
    }
    frontd->has_serial = true;
    if (known != NULL && result == 0 && subscription_frontd(known) == frontd->instance &&
        !table_is_dead(self->table, known) &&
        exchange_is_same(known->home->exchange, known, &one->spec) &&
        span_equal(known->home->exchange->namespace_, named->namespace_) &&
        span_equal(known->home->exchange->name, named->name)) {
        table_refresh(self->table, known, frontd->generation);
        self->work++;
        return;
    }
    if (known != NULL) {
        router_unsubscribe(self, known);
    }
    if (result == 0) {
        do {
            result = subscribe_try(self, one, named, &detail);
            self->work++;
        } while (result < 0 && self->work / REAP_TURNS_MAX < self->options.work_max &&
                 reap_one(self));
    }
    if (result < 0) {
        subscribe_reject(self, frontd, one, result == ERR_DIFFERS ? ERR_DIFFERS : ERR_QUOTA,
                         detail);
    }
}

static int subscribe_read_exchanges(struct span rest, struct named **ret_named, size_t *ret_count)
{
    struct named *named = NULL;
    size_t count = 0;
    size_t capacity = 0;
    struct pb_field field;
    int result;
    while ((result = pb_next(&rest, &field)) > 0) {
        if (field.number != ROUTE_SUBSCRIBE__EXCHANGES) {
            continue;
        }
        if (field.type != PB_BYTES || count == ROUTE_SUBSCRIPTIONS_MAX) {
            result = ERR_PROTOCOL;
            break;
        }
        MEM_GROW(named, count, capacity, 4); /* limited by the size of a message */
        result = handle_read_exchange(field.bytes, &named[count].namespace_, &named[count].name);
        if (result < 0) {
            break;
        }
        count++;
    }
    if (result < 0) {
        mem_free(named);
        return ERR_PROTOCOL;
    }
    *ret_named = named;
    *ret_count = count;
    return 0;
}

int handle_subscribe(struct router *self, struct frontd *frontd, struct span meta)
{
    struct named *named = NULL;
    size_t count = 0;
    size_t done = 0;
    struct pb_field field;
    int result = subscribe_read_exchanges(meta, &named, &count);
    if (result < 0) {
        return result;
    }
    while ((result = pb_next(&meta, &field)) > 0) {
        if (field.number != ROUTE_SUBSCRIBE__SUBSCRIPTIONS) {
            continue;
        }
        struct one one = {0};
        if (field.type != PB_BYTES || ++done > ROUTE_SUBSCRIPTIONS_MAX ||
            one_read(field.bytes, &self->set, &one) < 0 || one.exchange >= count) {
            result = ERR_PROTOCOL;
            break;
        }
        subscribe_one(self, frontd, &one, &named[one.exchange]);
        if (changes_are_many(&self->changes)) {
            changes_tell(self);
        }
    }
    mem_free(named);
    return result < 0 ? ERR_PROTOCOL : 0;
}
