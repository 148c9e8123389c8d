/* isolated: sends clients to other nodes while this one would lose their messages. That is so when
 * its catalogue is outdated, or when it does not reach most machines.
 *
 * An outdated node first holds its clients' input, because another node's raftd will soon serve it.
 * If it stays outdated, others are better: it closes all connections and lets nobody in.
 * A node that reaches no others cannot tell whether it is cut off or they are down. It closes each
 * client's connection once. One that comes back after a while has found no other node, and may
 * stay. If it needs streams that are out of reach, it is sent to look again from time to time.
 * Must never let a plain publish pass in silence that a new stream might have stored. */
#include "frontd/nats/core/private.h"

#include "common/base/text.h"
#include "common/base/topic.h"
#include "common/daemon/freshness.h"
#include "common/run/log.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/to_logd.h"

enum {
    LOOK_MS = 250,
    CUT_OFF_MS = 1000, /* sessions that begin or restart take less */
    HOLD_MS = 3000,    /* frontd/catalog/standby.c finds another raftd in less */
    VISIT_MS = 2000,   /* a new client learns the other addresses, and a short program finishes */
    AWAY_MS = 500,     /* some clients try the same node first */
    RETRY_MS = 10000,  /* nats.js usually does, and may take so long if it is busy */
    STAY_MS = 15000,   /* of a client that misses streams */
    RETURN_MS = 60000, /* a client may wait 20 s for each node that does not answer */
    WARN_MS = 1000,    /* between two warnings for one client */
    DEPARTURES_MAX = 1 << 20,
};

/* Of a client, or of the last client of a host. */
struct departure {
    uint64_t at_ms;
    uint64_t retries; /* of a host: so many connections are expected before other nodes are tried */
};

static uint64_t now_of(const struct nats *self)
{
    return loop_now_ms(self->frontd->loop);
}

static bool is_cut_off(const struct nats *self)
{
    return self->cut_off_ms != 0 && now_of(self) >= self->cut_off_ms + CUT_OFF_MS;
}

static bool has_other_gateway(const struct nats *self)
{
    const struct peers *peers = self->frontd->peers;
    size_t i = 0;
    while (i < peers->count && peers->nats[i][0] == '\0') {
        i++;
    }
    return i < peers->count;
}

bool nats_is_isolated(const struct nats *self)
{
    return is_cut_off(self) || freshness_is_stuck(self->frontd->freshness);
}

static bool has_better_node(const struct nats *self)
{
    return freshness_is_stuck(self->frontd->freshness) && self->cut_off_ms == 0 &&
           has_other_gateway(self);
}

bool nats_holds_input(struct nats *self)
{
    if (!has_better_node(self)) {
        return false;
    }
    self->outdated_ms = self->outdated_ms != 0 ? self->outdated_ms : now_of(self);
    return now_of(self) < self->outdated_ms + HOLD_MS;
}

static bool is_closed(struct nats *self)
{
    return has_better_node(self) && !nats_holds_input(self);
}

void nats_warn_if_isolated(struct nats_client *self, struct span subject)
{
    if (!nats_is_isolated(self->nats) || now_of(self->nats) < self->warn_ms ||
        span_begins_with(subject, span_of(TOPIC_INBOX))) {
        return;
    }
    self->warn_ms = now_of(self->nats) + WARN_MS;
    nats_refuse(self, "Publish", subject,
                span_of("this node is cut off or outdated, so messages may not reach other nodes "
                        "and new streams"));
}

static uint64_t host_of(const struct nats_client *self)
{
    uint64_t port = 0;
    return hash_bytes(nats_host_of(self->gateway.session->address_text, &port), 0);
}

bool nats_is_turned_away(const struct nats_client *self)
{
    struct nats *nats = self->nats;
    struct departure *host =
        nats->departures != NULL ? hash64_get(nats->departures, host_of(self)) : NULL;
    if (host == NULL) {
        return is_closed(nats);
    }
    uint64_t until_ms = host->at_ms + (host->retries != 0 ? RETRY_MS : AWAY_MS);
    host->retries -= host->retries != 0;
    return is_closed(nats) || now_of(nats) < until_ms;
}

static void departure_note(struct nats *self, uint64_t key, bool will_retry)
{
    struct departure *one = hash64_get(self->departures, key);
    if (one == NULL && hash64_count(self->departures) < DEPARTURES_MAX) {
        one = MEM_NEW(struct departure);
        (void) hash64_put(self->departures, key, one); /* the key is new */
    }
    if (one != NULL) {
        *one = (struct departure){now_of(self), one->retries + will_retry};
    }
}

/* Its next connection has the same host and the same first subscription. */
static uint64_t key_of(const struct nats_client *self)
{
    return hash_bytes(nats_subject_of(self, span_of("1")), host_of(self));
}

static void send_away(struct nats *self, struct nats_client *client)
{
    departure_note(self, host_of(client),
                   text_is_among(span_of(client->figures.language), "nats.js nats.ws nats.deno"));
    conn_finish(client->gateway.conn);
}

static void look_at(struct nats *self, struct nats_client *client)
{
    uint64_t since_ms = client->gateway.session->greeted_ms;
    if (!client->has_had_turn && now_of(self) >= since_ms + VISIT_MS) {
        const struct departure *last = hash64_get(self->departures, key_of(client));
        bool is_known = last != NULL && since_ms < last->at_ms + RETURN_MS;
        client->has_had_turn = true;
        if (!is_known) {
            departure_note(self, key_of(client), false);
        }
        if (!is_known || since_ms < last->at_ms) {
            send_away(self, client);
        }
    } else if (client->has_missed && now_of(self) >= since_ms + STAY_MS) {
        departure_note(self, key_of(client), false);
        send_away(self, client);
    }
}

void nats_departures_free(void *nats)
{
    struct nats *self = nats;
    hash64_destroy_all(&self->departures);
}

void nats_isolation_look(struct wheel_timer *timer, void *ud)
{
    struct nats *self = ud;
    bool was_isolated = self->departures != NULL;
    loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    if (!to_logd_is_cut_off(self->frontd->logd)) {
        self->cut_off_ms = 0;
    } else if (self->cut_off_ms == 0) {
        self->cut_off_ms = now_of(self);
    }
    if (self->outdated_ms != 0 && !has_better_node(self)) {
        self->outdated_ms = 0;
        frontd_retry(self->frontd);
    }
    if (!nats_is_isolated(self) || !has_other_gateway(self) || nats_holds_input(self)) {
        nats_departures_free(self);
        return;
    }
    if (!was_isolated) {
        log_warn("NATS clients are sent to other nodes", "reason=\"%s\"",
                 is_cut_off(self) ? "most nodes are out of reach" : "the catalogue is outdated");
        self->departures = hash64_new();
    }
    LIST_EACH (struct nats_client, client, &self->clients, link) {
        client->has_had_turn &= was_isolated;
        if (is_closed(self)) {
            conn_finish(client->gateway.conn);
        } else if (client->is_logged_in && conn_state(client->gateway.conn) < CONN_CLOSING) {
            look_at(self, client);
        }
    }
}
