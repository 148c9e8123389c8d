/* handle_subscribe: handles RouteSubscribe and RouteUnsubscribe. Registering an unchanged
 * subscription again in a new session changes nothing. A refusal is sent at once, so it arrives
 * before the confirmation of the same serial. */

#include "common/base/exclusions.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/wire/route.h"

#include "routerd/router_private.h"

enum { REAP_TURNS_MAX = 60 };

struct one { /* a RouteSubscription */
    struct subscription_spec spec;
    uint64_t serial;
    bool is_too_large; /* the matchers are too large in total */
};

/* Read one subscription. Its matchers are written to `set`. */
static int one_read(const struct route_subscription_view *asked, struct buf *set,
                    struct one *ret_one)
{
    struct view_list matchers = asked->matchers;
    *ret_one = (struct one){.serial = asked->serial};
    buf_reset(set);
    for (struct span matcher; view_next_bytes(&matchers, &matcher);) {
        if (topic_check_matcher(matcher) != NULL) {
            return ERR_PROTOCOL;
        }
        if (set->size + 1 + matcher.size > MATCHERS_SIZE_MAX) {
            ret_one->is_too_large = true;
        } else {
            buf_append_byte(set, (uint8_t) matcher.size);
            buf_append(set, matcher);
        }
    }
    ret_one->spec = (struct subscription_spec){
        .id = asked->id,
        .matchers = buf_span(set),
        .exclusions = asked->exclusions,
        .group = asked->group,
        .is_sticky = asked->sticky_by_key,
        .exchange_max = asked->exchange_max,
    };
    bool is_sound = asked->group.size <= NAME_BYTES_MAX && exclusions_are_sound(asked->exclusions);
    return set->size != 0 && is_sound ? 0 : ERR_PROTOCOL;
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
static int subscribe_try(struct router *self, const struct one *one,
                         const struct route_exchange_view *named, const char **ret_detail)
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
                          const struct route_exchange_view *named)
{
    const char *detail = "too many or too long matchers in one subscription";
    struct subscription *known = table_find(self->table, one->spec.id);
    int result = one->is_too_large ? ERR_QUOTA : 0;
    one->spec.frontd = frontd->instance;
    one->spec.generation = frontd->generation;
    frontd->serial_last = max_u64(frontd->serial_last, one->serial);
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

int handle_subscribe(struct router *self, struct frontd *frontd, struct span meta)
{
    struct route_subscribe_view subscribe;
    LOCAL_BUF(array);
    if (route_subscribe_view_check(meta, &subscribe) != 0 ||
        subscribe.exchanges.count > ROUTE_SUBSCRIPTIONS_MAX ||
        subscribe.subscriptions.count > ROUTE_SUBSCRIPTIONS_MAX) {
        return ERR_PROTOCOL;
    }
    for (struct span bytes; view_next_bytes(&subscribe.exchanges, &bytes);) {
        struct route_exchange_view named;
        if (handle_read_exchange(bytes, &named) != 0) {
            return ERR_PROTOCOL;
        }
        buf_append(&array, span_make(&named, sizeof(named)));
    }
    const struct route_exchange_view *exchanges = (const void *) array.data;
    VIEW_EACH (route_subscription, asked, subscribe.subscriptions) {
        struct one one;
        if (one_read(&asked, &self->set, &one) != 0 ||
            asked.exchange >= array.size / sizeof(*exchanges)) {
            return ERR_PROTOCOL;
        }
        subscribe_one(self, frontd, &one, &exchanges[asked.exchange]);
        if (changes_are_many(&self->changes)) {
            changes_tell(self);
        }
    }
    return 0;
}

/* Unknown IDs are ignored: their subscriptions were refused or never arrived. */
int handle_unsubscribe(struct router *self, struct frontd *frontd, struct span meta)
{
    struct route_unsubscribe_view unsubscribe;
    int result = route_unsubscribe_view_check(meta, &unsubscribe);
    for (uint64_t id = 0; view_next_number(&unsubscribe.ids, &id); self->work++) {
        struct subscription *subscription = table_find(self->table, id);
        if (subscription != NULL && subscription_frontd(subscription) == frontd->instance) {
            router_unsubscribe(self, subscription);
        }
    }
    return result;
}
