/* topics: see the header. Owns nothing itself; struct frontd holds the parts. */
#include "frontd/topics.h"

#include "common/wire/bus.pb-c.h"

#include "frontd/conn/conn.h"
#include "frontd/rgp/describe_connections.h"
#include "frontd/rgp/describe_exchange.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/topics/switch/switch.h"

#define TYPE(name) RAILGUN__BUS_TYPE__BUS_##name

static void neighbour_up(void *ud, unsigned neighbour)
{
    switch_neighbour_up(ud, neighbour);
}

static void neighbour_lost(void *ud, unsigned neighbour)
{
    struct frontd *frontd = ud;
    switch_neighbour_lost(frontd, neighbour);
    responses_neighbour_lost(frontd->responses, neighbour);
    /* publishers that waited for this neighbour continue without it */
    inlets_progress(frontd->inlets);
}

static void neighbour_has_room(void *ud)
{
    struct frontd *frontd = ud;
    inlets_progress(frontd->inlets);
    conn_set_retry(frontd->conns);
}

static void routes_came(void *ud)
{
    struct frontd *frontd = ud;
    inlets_progress(frontd->inlets);
}

static const struct request_events request_events = {
    .on_delivered = responses_delivered,
    .on_undelivered = responses_undelivered,
    .on_chosen = responses_chosen,
    .on_forwarded = responses_forwarded,
};

void topics_build(struct frontd *frontd)
{
    struct owner *owner = owner_new(frontd->loop);
    frontd->topics_owner = owner;
    frontd->exchanges = exchanges_new(owner, frontd, subscriptions_exchange_gone);
    frontd->inlets = inlets_new(owner, frontd);
    frontd->routes = routes_new(owner, frontd,
                                &(struct routes_events){.on_progress = routes_came,
                                                        .ud = frontd,
                                                        .look_up = routers_lookup,
                                                        .check_pause = routers_check_pause});
    frontd->open_requests = open_requests_new(owner, frontd->loop);
    frontd->responses = responses_new(owner, frontd);
    frontd->request_events = &request_events;
    frontd->switching = switch_new(owner, frontd);
    frontd->subscriptions = subscriptions_new(owner, frontd);
    frontd->neighbours = neighbours_new(owner, frontd,
                                        &(struct neighbours_events){.on_up = neighbour_up,
                                                                    .on_lost = neighbour_lost,
                                                                    .on_room = neighbour_has_room,
                                                                    .ud = frontd});
    frontd->routers =
        routers_new(owner, frontd,
                    &(struct routers_events){.on_confirmed = subscriptions_on_confirmed,
                                             .on_rejected = subscriptions_on_rejected,
                                             .on_cut = subscriptions_on_cut,
                                             .ud = frontd->subscriptions});
}

void topics_destroy(struct frontd *frontd)
{
    if (frontd->topics_owner != NULL) {
        subscriptions_free_orphans(frontd->subscriptions);
    }
    owner_destroy(&frontd->topics_owner);
}

/* --- metrics --- */

/* Sums over all exchanges, including those that are no longer in use. */
static struct exchange_counts exchanges_sum(const struct frontd *self)
{
    struct exchange_counts sum = *exchanges_forgotten(self->exchanges);
    WALK_EACH (const struct exchange, exchange, exchanges_next, self->exchanges) {
        sum.published += exchange->counts.published;
        sum.unmatched += exchange->counts.unmatched;
        sum.refused += exchange->counts.refused;
        sum.matched += exchange->counts.matched;
        sum.delivered += exchange->counts.delivered;
        sum.dropped += exchange->counts.dropped;
    }
    return sum;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct frontd *self = ud;
    struct exchange_counts sum = exchanges_sum(self);
    struct responses_counts responses;
    struct subscriptions_counts subscriptions = subscriptions_count(self->subscriptions);
    struct routes_counts routes = routes_count(self->routes);
    responses_count(self->responses, &responses);

    metrics_put(out, "railgun_es_published_total", sum.published, "Ephemeral messages published.");
    metrics_put(out, "railgun_es_unmatched_total", sum.unmatched,
                "Ephemeral messages that nobody subscribed to.");
    metrics_put(out, "railgun_es_refused_total", sum.refused,
                "Ephemeral messages refused: an invalid topic, a limit, or no routerd.");
    metrics_put(
        out, "railgun_es_matched_total", sum.matched,
        "Subscriptions and groups that matched an ephemeral message, summed over all messages.");
    metrics_put(out, "railgun_es_delivered_total", sum.delivered,
                "Ephemeral messages written to subscribers.");
    metrics_put(out, "railgun_es_dropped_total", sum.dropped,
                "Ephemeral messages dropped for a subscriber that was too slow.");
    metrics_put(out, "railgun_es_queued_messages", subscriptions.queued_messages,
                "Ephemeral messages in the queues of subscriptions.");
    metrics_put(out, "railgun_es_queued_bytes", subscriptions.memory_bytes,
                "Memory of the queues of subscriptions.");
    metrics_put(out, "railgun_es_waiting_bytes", inlets_waiting_bytes(self->inlets),
                "Ephemeral messages that wait for routes or for another frontd.");
    metrics_put(out, "railgun_subscriptions", subscriptions.count, "Ephemeral subscriptions.");
    metrics_put(out, "railgun_subscriptions_unconfirmed", routers_unconfirmed_count(self->routers),
                "Subscriptions that a routerd has not confirmed yet.");
    metrics_put(out, "railgun_routes_entries", routes.entries, "Entries of the route cache.");
    metrics_put(out, "railgun_routes_bytes", routes.bytes, "Memory of the route cache.");
    metrics_put(out, "railgun_routes_hits_total", routes.hits,
                "Messages whose route was in the cache.");
    metrics_put(out, "railgun_routes_misses_total", routes.misses,
                "Messages whose route was not in the cache.");
    metrics_put(out, "railgun_routes_stale_total", routes.stale,
                "Entries of the route cache that were out of date when used.");
    metrics_put(out, "railgun_routes_evicted_total", routes.evicted,
                "Entries that left the route cache, because it was full.");
    metrics_put(out, "railgun_routerds_ready", routers_ready_count(self->routers),
                "Connected routerds that answer lookups.");
    metrics_put(out, "railgun_neighbours", neighbours_count(self->neighbours),
                "Other frontds of the node that are connected.");
    metrics_put(out, "railgun_requests_open", responses.open, "Requests that wait for replies.");
    metrics_put(out, "railgun_requests_total", responses.total,
                "Requests of clients to responders.");
    metrics_put(out, "railgun_requests_ok_total", responses.ok,
                "Requests that got all their replies.");
    metrics_put(out, "railgun_requests_timeout_total", responses.timeouts,
                "Requests that ended without enough replies in time.");
    metrics_put(out, "railgun_requests_no_responders_total", responses.no_responders,
                "Requests that nobody could answer.");
    metrics_put(out, "railgun_requests_lost_total", responses.lost,
                "Requests whose responder was lost.");
    metrics_put(out, "railgun_replies_closed_total", responses.closed_replies,
                "Replies that came too late.");
}

void topics_add_metrics(struct frontd *frontd)
{
    metrics_source(daemon_metrics(frontd->context), put_metrics, frontd);
}

/* --- the bus --- */

bool topics_on_message(struct frontd *frontd, struct bus_link *link, struct bus_message *message)
{
    if (routers_on_message(frontd->routers, link, message)) {
        return true;
    }
    int neighbour = neighbours_of_link(frontd->neighbours, link);
    if (neighbour < 0) {
        return false;
    }
    if (message->type == TYPE(ES_FORWARD)) {
        switch_on_forward(frontd, (unsigned) neighbour, message);
    } else if (message->type == TYPE(ES_LOAD)) {
        switch_on_load(frontd, (unsigned) neighbour, message);
    } else if (message->type == TYPE(RS_LOST) && message->meta.size == 0) {
        neighbours_on_stop(frontd->neighbours, link);
    } else if (message->type == TYPE(RS_LOST)) {
        responses_on_lost(frontd->responses, (unsigned) neighbour, message);
    } else if (message->is_request && message->type == TYPE(RS_REPLY)) {
        responses_on_reply(frontd->responses, message);
    } else if (message->is_request && message->type == TYPE(ES_INFO)) {
        describe_exchange_on_info(frontd, message);
    } else if (message->is_request && message->type == TYPE(CONNECTIONS)) {
        describe_connections_on_ask(frontd, message);
    } else {
        return false;
    }
    return true;
}
