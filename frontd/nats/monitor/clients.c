/* clients: /connz, /subsz, /accountz and /accstatz, the pages about this gateway's NATS clients.
 * Must never show a connection to others than operators, nor the ID of an inbox, which is a secret,
 * to those who could not subscribe to it anyway. */
#include "frontd/nats/monitor/private.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/base/topic.h"

#include "frontd/nats/wire/nats_wire.h"
#include "frontd/rgp/handle.h"
#include "frontd/session/audit.h"

#define AT(field) offsetof(struct nats_figures, field)

static const struct order {
    const char *names;
    size_t at; /* of a uint64_t */
    bool is_rising;
} orders[] = {
    {"cid start", AT(id), true},
    {"subs", AT(subscriptions), false},
    {"pending", AT(pending_bytes), false},
    {"msgs_to", AT(traffic.out_messages), false},
    {"msgs_from", AT(traffic.in_messages), false},
    {"bytes_to", AT(traffic.out_bytes), false},
    {"bytes_from", AT(traffic.in_bytes), false},
    {"last", AT(active_us), false},
    {"idle", AT(active_us), true},
    {"uptime", AT(start_us), false},
    {"stop", AT(stop_us), false},
    {"reason", AT(stop_us), true}, /* see choice_visit */
    {"rtt", AT(round_trip_us), false},
    {0},
};

/* The connections that a request asks for. */
struct choice {
    struct span namespace_;
    struct span user;
    uint64_t id;
    bool has_open;
    bool has_closed;
    const struct order *order;
    struct row {
        uint64_t key;
        const struct nats_figures *figures;
    } * rows;
    size_t count;
    size_t capacity;
};

/* Subscriptions on their way to a page. */
struct listing {
    struct json_writer *out;
    const struct web_call *call;
    const struct nats_figures *of;
    bool has_details;
    struct span test; /* a subject that they must match; may be empty */
    struct page_range range;
    uint64_t count;
};

/* Returns false after web_fail. */
static bool is_operator(struct web_call *call)
{
    if ((call->session->who.verbs & ACCESS_OPERATE) == 0) {
        audit_denial(call->session, NULL, "list of NATS clients: this needs the role operator");
        web_fail(call, ERR_DENIED, "this needs the role operator");
        return false;
    }
    return true;
}

/* --- choosing connections --- */

static const char *reason_of(int error)
{
    return error == 0                    ? "Client Closed"
           : error == ERR_OVERLOADED     ? "Slow Consumer (Pending Bytes)"
           : error == ERR_HEARTBEAT_LOST ? "Stale Connection"
           : error == ERR_AUTH_EXPIRED   ? "Authentication Expired"
           : error == ERR_PROTOCOL       ? "Protocol Violation"
                                         : "Kicked";
}

static void choice_visit(void *ud, const struct nats_figures *one)
{
    struct choice *self = ud;
    if ((one->client != NULL ? self->has_open : self->has_closed) &&
        (self->id == 0 || self->id == one->id) &&
        (self->user.size == 0 || span_is(self->user, one->user)) &&
        (self->namespace_.size == 0 || span_is(self->namespace_, one->namespace_))) {
        uint64_t key = 0;
        memcpy(&key, (const char *) one + self->order->at, sizeof(key));
        if (strcmp(self->order->names, "reason") == 0) {
            const char *reason = reason_of(one->error); /* two letters tell them apart */
            key = (uint64_t) reason[0] << 8 | (uint64_t) reason[1];
        }
        MEM_GROW(self->rows, self->count, self->capacity, 64);
        self->rows[self->count++] = (struct row){self->order->is_rising ? key : ~key, one};
    }
}

static int by_key(const void *one, const void *other)
{
    const struct row *a = one;
    const struct row *b = other;
    return a->key != b->key ? (a->key > b->key) - (a->key < b->key)
                            : (a->figures->id > b->figures->id) - (a->figures->id < b->figures->id);
}

/* Free `rows`. There are none if the call has failed. */
static struct choice choose(struct web_call *call)
{
    struct span sort = page_param(call, "sort");
    struct span state = page_param(call, "state");
    bool has_all = str_is_any_case(state, "all") || str_is_any_case(state, "any");
    struct choice self = {
        .namespace_ = page_namespace(call, "acc"),
        .user = page_param(call, "user"),
        .id = page_count(call, "cid"),
        .has_open = has_all || state.size == 0 || str_is_any_case(state, "open"),
        .has_closed = has_all || str_is_any_case(state, "closed"),
        .order = orders,
    };
    while (sort.size != 0 && self.order->names != NULL && !text_is_among(sort, self.order->names)) {
        self.order++;
    }
    if (self.order->names == NULL) {
        web_fail(call, ERR_BAD_REQUEST, "sort: no such order");
    } else if (!self.has_open && !self.has_closed) {
        web_fail(call, ERR_BAD_REQUEST, "state: must be open, closed or all");
    } else if (self.has_open && (span_is(sort, "stop") || span_is(sort, "reason"))) {
        web_fail(call, ERR_BAD_REQUEST, "sort: this order needs state=closed");
    } else if (is_operator(call)) {
        nats_each_connection(call->frontd->nats, choice_visit, &self);
    }
    if (self.count != 0) {
        qsort(self.rows, self.count, sizeof(self.rows[0]), by_key);
    }
    return self;
}

/* --- connections and subscriptions --- */

static void put_subscription(void *ud, const struct nats_interest *one)
{
    struct listing *self = ud;
    struct json_writer *out = self->out;
    bool is_secret = self->call->session->who.rules != NULL &&
                     span_begins_with(one->subject, span_of(TOPIC_INBOX));
    struct span subject = is_secret ? span_of(TOPIC_INBOX ">") : one->subject;
    if ((self->test.size != 0 && !nats_matches(subject, self->test)) ||
        !page_range_has(self->range, self->count++)) {
        return;
    }
    if (!self->has_details) {
        page_text(out, NULL, subject);
        return;
    }
    JSON_OBJECT (out, NULL) {
        page_text(out, "account", page_account(span_of(self->of->namespace_)));
        page_text(out, "subject", subject);
        page_text(out, "qgroup", one->queue);
        page_text(out, "sid", one->sid);
        json_put_number(out, "msgs", one->sent);
        if (one->max != 0) {
            json_put_number(out, "max", one->max);
        }
        json_put_number(out, "cid", self->of->id);
    }
}

static void put_connection(struct json_writer *out, const struct nats_figures *one)
{
    uint64_t end_us = one->client != NULL ? clock_real_us() : one->stop_us;
    uint64_t port = 0;
    json_put_number(out, "cid", one->id);
    page_text(out, "kind", span_of("Client"));
    page_text(out, "type", span_of(one->is_websocket ? "websocket" : "nats"));
    page_text(out, "ip", nats_host_of(one->address, &port));
    json_put_number(out, "port", port);
    jet_time_put(out, "start", one->start_us);
    jet_time_put(out, "last_activity", one->active_us);
    if (one->client == NULL) {
        jet_time_put(out, "stop", one->stop_us);
        page_text(out, "reason", span_of(reason_of(one->error)));
    }
    if (one->round_trip_us != 0) {
        json_put_string(out, "rtt", STR_FORMAT(32, "%" PRIu64 "\u00b5s", one->round_trip_us));
    }
    page_period(out, "uptime", one->start_us, end_us);
    page_period(out, "idle", one->active_us, end_us);
    json_put_number(out, "pending_bytes", one->pending_bytes);
    page_traffic(out, &one->traffic);
    json_put_number(out, "subscriptions", one->subscriptions);
    page_text(out, "name", span_of(one->name));
    page_text(out, "lang", span_of(one->language));
    page_text(out, "version", span_of(one->version));
}

static void put_range(struct json_writer *out, struct page_range range, uint64_t total)
{
    json_put_number(out, "total", total);
    json_put_number(out, "offset", range.offset);
    json_put_number(out, "limit", range.limit);
}

void monitor_connz(struct web_call *call)
{
    LOCAL_PAGE(out);
    struct listing listing = {.out = &out,
                              .call = call,
                              .range.limit = UINT64_MAX,
                              .has_details = span_is(page_param(call, "subs"), "detail")};
    bool has_subscriptions = listing.has_details || page_flag(call, "subs");
    bool has_users = page_flag(call, "auth");
    struct page_range range = page_range_of(call);
    struct choice choice = choose(call);
    uint64_t shown = 0;
    put_range(&out, range, choice.count);
    JSON_ARRAY (&out, "connections") {
        for (uint64_t i = range.offset; i < choice.count && shown < range.limit; i++, shown++) {
            const struct nats_figures *one = choice.rows[i].figures;
            JSON_OBJECT (&out, NULL) {
                put_connection(&out, one);
                if (has_users) {
                    page_text(&out, "authorized_user", span_of(one->user));
                    page_text(&out, "account", page_account(span_of(one->namespace_)));
                }
                if (has_subscriptions && one->client != NULL && one->subscriptions != 0) {
                    JSON_ARRAY (&out, listing.has_details ? "subscriptions_list_detail"
                                                          : "subscriptions_list") {
                        listing.of = one;
                        nats_each_subscription(one->client, put_subscription, &listing);
                    }
                }
            }
        }
    }
    json_put_number(&out, "num_connections", shown);
    mem_free(choice.rows);
    page_send(call, &out);
}

void monitor_subsz(struct web_call *call)
{
    LOCAL_PAGE(out);
    struct listing listing = {.out = &out,
                              .call = call,
                              .has_details = true,
                              .test = page_param(call, "test"),
                              .range = page_range_of(call)};
    bool has_list = page_flag(call, "subs");
    struct choice choice = choose(call);
    uint64_t count = 0;
    JSON_ARRAY (&out, "subscriptions_list") {
        for (size_t i = 0; i < choice.count; i++) {
            listing.of = choice.rows[i].figures;
            count += listing.of->subscriptions;
            if (has_list && listing.of->client != NULL) {
                nats_each_subscription(listing.of->client, put_subscription, &listing);
            }
        }
    }
    json_put_number(&out, "num_subscriptions", count);
    put_range(&out, listing.range, listing.count);
    mem_free(choice.rows);
    page_send(call, &out);
}

/* --- accounts: operators see all, others their own --- */

void monitor_accountz(struct web_call *call)
{
    struct span wanted = page_namespace(call, "acc");
    size_t count = 0;
    struct list_item_view *all = namespaces_find(call->session, &count);
    bool is_known = false;
    LOCAL_PAGE(names);
    LOCAL_PAGE(out);
    for (size_t i = 0; i < count; i++) {
        page_text(&names, NULL, page_account(all[i].name));
        is_known = is_known || span_equal(all[i].name, wanted);
    }
    mem_free(all);
    if (wanted.size == 0) {
        JSON_ARRAY (&out, "accounts") {
            json_put_part(&out, &names);
        }
    } else if (is_known) {
        struct nats_totals totals = nats_totals_of(call->frontd->nats, wanted);
        JSON_OBJECT (&out, "account_detail") {
            page_text(&out, "account_name", page_account(wanted));
            page_text(&out, "name_tag", page_account(wanted));
            json_put_number(&out, "client_connections", totals.connections);
            json_put_number(&out, "leafnode_connections", 0);
            json_put_number(&out, "subscriptions", totals.subscriptions);
            json_put_flag(&out, "complete", true);
            json_put_flag(&out, "jetstream_enabled", true);
        }
    } else {
        web_fail(call, ERR_BAD_REQUEST, "acc: no such account");
    }
    page_send(call, &out);
}

static void put_amount(struct json_writer *out, const char *name, uint64_t messages, uint64_t bytes)
{
    JSON_OBJECT (out, name) {
        json_put_number(out, "msgs", messages);
        json_put_number(out, "bytes", bytes);
    }
}

void monitor_accstatz(struct web_call *call)
{
    bool has_unused = page_flag(call, "unused");
    size_t count = 0;
    struct list_item_view *all = namespaces_find(call->session, &count);
    LOCAL_PAGE(out);
    JSON_ARRAY (&out, "account_statz") {
        for (size_t i = 0; i < count; i++) {
            struct nats_totals totals = nats_totals_of(call->frontd->nats, all[i].name);
            if (totals.connections == 0 && !has_unused) {
                continue;
            }
            JSON_OBJECT (&out, NULL) {
                page_text(&out, "acc", page_account(all[i].name));
                page_text(&out, "name", page_account(all[i].name));
                json_put_number(&out, "conns", totals.connections);
                json_put_number(&out, "leafnodes", 0);
                json_put_number(&out, "total_conns", totals.connections);
                json_put_number(&out, "num_subscriptions", totals.subscriptions);
                json_put_number(&out, "slow_consumers", totals.slow);
                put_amount(&out, "sent", totals.traffic.out_messages, totals.traffic.out_bytes);
                put_amount(&out, "received", totals.traffic.in_messages, totals.traffic.in_bytes);
            }
        }
    }
    mem_free(all);
    page_send(call, &out);
}
