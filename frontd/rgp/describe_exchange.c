/* describe_exchange: see the header. Adds up the counters of all frontds. One routerd tells the
 * numbers of subscriptions, matchers and groups, and the catalogue has the rest. A daemon that does
 * not answer in time is left out of the sums, and of the number of frontds. */
#include "frontd/rgp/describe_exchange.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/bindings.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/rgp/gathering.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/routes/traffic.h"
#include "frontd/session/auth.h"

enum { INFO_TIMEOUT_MS = 500, ALL_MAX = 32 };

/* --- one frontd's part --- */

static void info_append(struct buf *out, const struct exchange *exchange)
{
    const struct exchange_counts *counts = &exchange->counts;
    VIEW_WRITE(out, exchange_info, WITH(live_topics, routes_live_topics(exchange)),
               WITH(published, counts->published), WITH(unmatched, counts->unmatched),
               WITH(matched, counts->matched), WITH(delivered, counts->delivered),
               WITH(dropped, counts->dropped), WITH(queued, exchange->queued),
               WITH(requests, counts->requests), WITH(refused, counts->refused));
}

static void traffic_append(struct buf *out, const struct frontd *frontd, struct span namespace_,
                           struct span name)
{
    LOCAL_BUF(known_as);
    const struct catalog_exchange *stored =
        name.size != 0 ? catalog_find_exchange(frontd->catalog, namespace_, name) : NULL;
    amqp_name_decode(&known_as, name,
                     stored != NULL ? exchange_spec_view(stored->spec).gateway : span_of(""));
    const struct traffic_counts *counts =
        traffic_find(exchanges_traffic(frontd->exchanges), namespace_, buf_span(&known_as));
    if (counts != NULL) {
        VIEW_WRITE(out, exchange_info, .amqp_published = counts->published,
                   .amqp_unroutable = counts->unroutable,
                   .last_unroutable_us = counts->last_unroutable_us,
                   .last_unroutable_key = buf_span(&counts->last_unroutable_key));
    }
}

/* Returns 0 or an error of exchanges_ref. An implied exchange of AMQP is always found. */
static int info_of(struct frontd *frontd, struct span namespace_, struct span name, struct buf *out)
{
    struct exchange *exchange = NULL;
    struct amqp_declared implied;
    int result = exchanges_ref(frontd->exchanges, namespace_, name, &exchange);
    if (result == 0) {
        info_append(out, exchange);
        exchanges_unref(frontd->exchanges, &exchange);
    } else if (result != ERR_NOT_FOUND || !amqp_exchange_implied(name, &implied)) {
        return result;
    }
    traffic_append(out, frontd, namespace_, name);
    return 0;
}

void describe_exchange_append_all(struct buf *out, const struct frontd *frontd)
{
    const struct exchange *exchange = NULL;
    for (size_t at = 0, count = 0;
         count < ALL_MAX && (exchange = exchanges_next(frontd->exchanges, &at)) != NULL; count++) {
        size_t part = pb_begin(out, 1);
        name_join(out, exchange->namespace_, exchange->name);
        pb_end(out, part);
        part = pb_begin(out, 1);
        info_append(out, exchange);
        pb_end(out, part);
    }
}

void describe_exchange_on_info(struct frontd *frontd, const struct bus_message *message)
{
    struct route_exchange_view ask;
    LOCAL_BUF(info);
    int result = route_exchange_view_read(message->meta, &ask);
    if (message->meta.size == 0) {
        describe_exchange_append_all(&info, frontd);
    } else if (result == 0 && name_check(ask.namespace_) != NULL) {
        result = ERR_BAD_REQUEST;
    } else if (result == 0) {
        result = info_of(frontd, ask.namespace_, ask.name, &info);
    }
    /* The asking frontd may be gone; then it needs no answer. */
    if (result != 0) {
        (void) bus_reply_error(frontd->bus, message->ticket,
                               result == ERR_AGAIN ? ERR_NO_QUORUM : result, NULL);
    } else {
        bus_answer(frontd->bus, message->ticket, RAILGUN__BUS_TYPE__BUS_ES_INFO, buf_span(&info));
    }
}

/* --- the answer --- */

/* Add a frontd's ExchangeInfo to the one in `total`. */
static void sum_add(struct buf *total, struct span info)
{
    struct exchange_info_view before = exchange_info_view(buf_span(total));
    struct exchange_info_view part = exchange_info_view(info);
    const struct exchange_info_view *later =
        part.last_unroutable_us > before.last_unroutable_us ? &part : &before;
    struct exchange_info_view sum = {
        WITH(live_topics, before.live_topics + part.live_topics),
        WITH(published, before.published + part.published),
        WITH(unmatched, before.unmatched + part.unmatched),
        WITH(matched, before.matched + part.matched),
        WITH(delivered, before.delivered + part.delivered),
        WITH(dropped, before.dropped + part.dropped),
        WITH(queued, before.queued + part.queued),
        WITH(requests, before.requests + part.requests),
        WITH(refused, before.refused + part.refused),
        WITH(amqp_published, before.amqp_published + part.amqp_published),
        WITH(amqp_unroutable, before.amqp_unroutable + part.amqp_unroutable),
        .last_unroutable_us = later->last_unroutable_us,
        .last_unroutable_key = later->last_unroutable_key,
        .frontds = before.frontds + 1,
    };
    LOCAL_BUF(bytes);
    buf_set(total, exchange_info_view_write(&bytes, &sum));
}

/* One for each asked frontd, in `meta` of the client's request. */
struct outcome {
    uint32_t node; /* 0: this one */
    bool has_answered;
};

/* Count the nodes of which no frontd has answered, or not each one that was asked. */
static uint32_t count_silent_nodes(const struct request *asker)
{
    struct hash64 *asked = hash64_new();
    struct hash64 *failed = hash64_new();
    (void) hash64_put(asked, 0, asked); /* these are only sets */
    for (size_t at = 0; at < asker->meta.size; at += sizeof(struct outcome)) {
        struct outcome one;
        memcpy(&one, asker->meta.data + at, sizeof(one));
        (void) hash64_put(asked, one.node, asked);
        if (!one.has_answered) {
            (void) hash64_put(failed, one.node, failed);
        }
    }
    size_t complete = hash64_count(asked) - hash64_count(failed);
    size_t all = max_u64(asker->frontd->peers->node_count, hash64_count(asked));
    hash64_destroy(&asked);
    hash64_destroy(&failed);
    return (uint32_t) (all - complete);
}

/* Answer the client. Its request has kept the parts of the catalogue and of the routerd. */
static void exchange_answer(struct request *asker, struct span parts)
{
    LOCAL_BUF(body);
    size_t info = pb_begin(&body, DESCRIBE_OK__EXCHANGE);
    buf_append(&body, buf_span(&asker->keep));
    /* A routing key belongs to a message, which rules may hide from this client. */
    const struct session *client = asker->session;
    bool reads_all =
        client != NULL && client->who.rules == NULL && (client->who.verbs & ACCESS_SUB) != 0;
    pb_append_without(&body, parts, reads_all ? 0 : EXCHANGE_INFO__LAST_UNROUTABLE_KEY);
    VIEW_WRITE(&body, exchange_info, WITH(routerds, routers_ready_count(asker->frontd->routers)),
               .silent_nodes = count_silent_nodes(asker));
    pb_end(&body, info);
    session_answer(asker, RAILGUN__FRAME__BODY_DESCRIBE_OK, buf_span(&body));
}

/* --- the question --- */

static void frontd_done(struct request *part, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    /* A frontd that does not know the exchange has counted nothing for it. */
    const struct outcome own = {(uint32_t) part->number,
                                outcome == BUS_OK &&
                                    (reply->status == 0 || reply->status == ERR_NOT_FOUND)};
    if (outcome == BUS_OK && reply->status == 0) {
        sum_add(&part->gathering->parts, reply->meta);
    }
    buf_append(&part->gathering->asker->meta, span_make(&own, sizeof(own)));
    gathering_part_over(part->gathering);
}

static void routerd_done(struct request *part, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        struct exchange_info_view info = exchange_info_view(reply->meta);
        VIEW_WRITE(&part->gathering->asker->keep, exchange_info,
                   .has_subscriptions = info.has_subscriptions, .subscriptions = info.subscriptions,
                   .has_matchers = info.has_matchers, .matchers = info.matchers,
                   .groups = info.groups);
    }
    gathering_part_over(part->gathering);
}

static void ask_all(struct gathering *gathering, struct span meta)
{
    struct frontd *frontd = gathering->asker->frontd;
    unsigned cursor = 0;
    int instance = 0;
    while ((instance = neighbours_next(frontd->neighbours, &cursor)) >= 0) {
        struct request *part = gathering_part(gathering, frontd_done);
        part->number = name_node(numbers_name(&frontd->frontds, (unsigned) instance));
        neighbours_ask(frontd->neighbours, (unsigned) instance, part,
                       RAILGUN__BUS_TYPE__BUS_ES_INFO, meta, NULL, INFO_TIMEOUT_MS);
    }
    routers_ask(frontd->routers, gathering_part(gathering, routerd_done),
                RAILGUN__BUS_TYPE__BUS_ROUTE_INFO, meta, INFO_TIMEOUT_MS);
}

static int describe_refuse(struct session *self, const struct frame_view *view, struct span name,
                           int error)
{
    char text[128];
    if (error == ERR_BAD_REQUEST) {
        return frame_refuse(self, view, error,
                            session_name_problem("exchange", name, text, sizeof(text)));
    }
    if (error == ERR_AGAIN) {
        return frame_await_catalog(self, view);
    }
    return frame_refuse(self, view, error, error == ERR_NOT_FOUND ? "no such exchange" : NULL);
}

int describe_exchange(struct session *self, const struct frame_view *view, struct span name)
{
    struct frontd *frontd = self->frontd;
    struct gathering *gathering = NULL;
    LOCAL_BUF(info);
    LOCAL_BUF(meta);
    int result = info_of(frontd, self->namespace_, name, &info);
    if (result != 0) {
        return describe_refuse(self, view, name, result);
    }
    const struct catalog_exchange *stored =
        name.size != 0 ? catalog_find_exchange(frontd->catalog, self->namespace_, name) : NULL;
    LOCAL_BUF(implied_spec);
    struct catalog_exchange unstored = {.namespace_ = self->namespace_, .name = name};
    struct amqp_declared implied;
    if (stored == NULL && describe_view(view->body).implied &&
        amqp_exchange_implied(name, &implied)) {
        amqp_exchange_put_spec(&implied_spec, &implied);
        unstored.spec = buf_span(&implied_spec);
        stored = &unstored;
    }
    if (stored != NULL ? !auth_sees_exchange(self, stored) : name.size != 0) {
        return describe_refuse(self, view, name, ERR_NOT_FOUND);
    }
    result = gathering_begin(self, view, exchange_answer, &gathering);
    if (result != 0) {
        return result;
    }
    struct buf *known = &gathering->asker->keep;
    pb_append_bytes(known, EXCHANGE_INFO__NAME, name);
    if (stored != NULL) {
        LOCAL_BUF(spec);
        VIEW_WRITE(
            known, exchange_info, WITH(version, stored->version),
            WITH(spec, bindings_put_spec(&spec, stored->spec, line_set_text(stored->bindings))),
            WITH(created_us, stored->created_us));
    }
    sum_add(&gathering->parts, buf_span(&info));
    VIEW_WRITE(&meta, route_exchange, WITH(namespace_, self->namespace_), WITH(name, name));
    ask_all(gathering, buf_span(&meta));
    gathering_part_over(gathering);
    return 0;
}
