/* figures: see the header. Owns the totals of each namespace, and a limited number of closed
 * connections. Must never keep a token. */
#include "frontd/nats/core/private.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

enum { CLOSED_MAX = 1000, TEXT_SIZE_MAX = 256 };

struct account {
    struct list clients;
    struct nats_totals closed;
    char name[];
};

struct nats_history {
    struct hash *accounts;
    uint64_t closed_count;
    struct nats_figures closed[CLOSED_MAX]; /* a ring */
};

const char *nats_server_id(const struct nats *self)
{
    return self->id;
}

struct jetstream *nats_jetstream(const struct nats *self)
{
    return self->jetstream;
}

struct span nats_host_of(const char *address, uint64_t *ret_port)
{
    const char *colon = strrchr(address, ':');
    size_t bracket = address[0] == '[';
    *ret_port = 0;
    if (colon == NULL || (bracket == 0 && colon != strchr(address, ':'))) {
        return span_of(address); /* a proxy has named it */
    }
    (void) str_to_u64(span_of(colon + 1), ret_port);
    return span_make(address + bracket, (size_t) (colon - address) - 2 * bracket);
}

/* --- reading --- */

static void traffic_add(struct nats_traffic *self, const struct nats_traffic *more)
{
    self->in_messages += more->in_messages;
    self->in_bytes += more->in_bytes;
    self->out_messages += more->out_messages;
    self->out_bytes += more->out_bytes;
}

static void totals_add(struct nats_totals *self, struct account *account)
{
    traffic_add(&self->traffic, &account->closed.traffic);
    self->closed += account->closed.closed;
    self->slow += account->closed.slow;
    self->stale += account->closed.stale;
    LIST_EACH (struct nats_client, client, &account->clients, of_account) {
        traffic_add(&self->traffic, &client->figures.traffic);
        self->connections++;
        self->subscriptions += hash_count(client->by_sid);
    }
}

struct nats_totals nats_totals_of(const struct nats *self, struct span namespace_)
{
    struct nats_totals totals = {0};
    struct account *only = hash_get(self->history->accounts, namespace_);
    if (only != NULL) {
        totals_add(&totals, only);
    } else if (namespace_.size == 0) {
        HASH_EACH (struct account, account, self->history->accounts) {
            totals_add(&totals, account);
        }
    }
    return totals;
}

static void refresh(struct nats_client *self)
{
    const struct conn *conn = self->gateway.conn;
    struct nats_figures *figures = &self->figures;
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    uint64_t idle_ms =
        loop_now_ms(self->nats->frontd->loop) - max_u64(conn_heard_ms(conn), conn_sent_ms(conn));
    figures->active_us = max_u64(clock_real_us() - idle_ms * 1000, figures->start_us);
    figures->pending_bytes = conn_outbound_bytes(conn);
    figures->subscriptions = hash_count(self->by_sid);
    if (conn_state(conn) != CONN_CLOSED &&
        getsockopt(conn_fd(conn), IPPROTO_TCP, TCP_INFO, &info, &size) == 0) {
        figures->round_trip_us = info.tcpi_rtt;
    }
}

void nats_each_connection(struct nats *self, nats_figures_fn *visit, void *ud)
{
    LIST_EACH (struct nats_client, client, &self->clients, link) {
        if (client->is_logged_in) {
            refresh(client);
            visit(ud, &client->figures);
        }
    }
    for (size_t i = 0; i < min_u64(self->history->closed_count, CLOSED_MAX); i++) {
        visit(ud, &self->history->closed[i]);
    }
}

/* --- the life of a connection --- */

static char *text_copy(struct span text)
{
    return text.size != 0 ? mem_text(text.data, min_u64(text.size, TEXT_SIZE_MAX)) : mem_strdup("");
}

void nats_figures_name(struct nats_client *self, const struct nats_options *options)
{
    self->figures.name = text_copy(options->name);
    self->figures.language = text_copy(options->language);
    self->figures.version = text_copy(options->version);
}

void nats_figures_begin(struct nats_client *self)
{
    const struct session *session = self->gateway.session;
    struct nats_figures *figures = &self->figures;
    struct hash *accounts = self->nats->history->accounts;
    struct account *account = hash_get(accounts, session->namespace_);
    if (account == NULL) {
        account = mem_new(sizeof(*account) + session->namespace_.size + 1);
        memcpy(account->name, session->namespace_.data, session->namespace_.size);
        list_init(&account->clients);
        (void) hash_put(accounts, span_of(account->name), account);
    }
    list_push_back(&account->clients, &self->of_account);
    figures->client = self;
    figures->id = session->publisher;
    figures->namespace_ = account->name;
    figures->user = mem_strdup(or_empty(session->who.user));
    figures->is_websocket = self->socket != NULL;
    figures->start_us = clock_real_us();
    memcpy(figures->address, session->address_text, sizeof(figures->address));
}

static void figures_release(struct nats_figures *self)
{
    mem_free(self->user);
    mem_free(self->name);
    mem_free(self->language);
    mem_free(self->version);
}

void nats_figures_end(struct nats_client *self)
{
    struct nats_history *history = self->nats->history;
    if (!self->is_logged_in) {
        figures_release(&self->figures);
        return;
    }
    struct account *account = hash_get(history->accounts, span_of(self->figures.namespace_));
    struct nats_figures *kept = &history->closed[history->closed_count++ % CLOSED_MAX];
    refresh(self);
    figures_release(kept);
    *kept = self->figures;
    kept->client = NULL;
    kept->stop_us = clock_real_us();
    list_remove(&self->of_account);
    traffic_add(&account->closed.traffic, &kept->traffic);
    account->closed.closed++;
    account->closed.slow += kept->error == ERR_OVERLOADED;
    account->closed.stale += kept->error == ERR_HEARTBEAT_LOST;
}

static void history_end(void *ud)
{
    struct nats_history *self = ud;
    for (size_t i = 0; i < CLOSED_MAX; i++) {
        figures_release(&self->closed[i]);
    }
}

struct nats_history *nats_history_new(struct owner *owner)
{
    struct nats_history *self = OWNER_NEW(owner, struct nats_history);
    self->accounts = owner_hash(owner, mem_free);
    owner_on_end(owner, history_end, self);
    return self;
}
