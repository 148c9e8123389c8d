/* figures: what the monitoring port shows of NATS clients. A client counts from its login on. */
#ifndef FRONTD_NATS_CORE_FIGURES_H
#define FRONTD_NATS_CORE_FIGURES_H

#include "frontd/session/session.h"

/* Bytes are those of headers and payloads. */
struct nats_traffic {
    uint64_t in_messages;
    uint64_t in_bytes;
    uint64_t out_messages;
    uint64_t out_bytes;
};

/* One connection. Its texts are never NULL. */
struct nats_figures {
    struct nats_traffic traffic;
    const struct nats_client *client; /* NULL: it is closed */
    uint64_t id;
    char *namespace_;
    char *user;
    char *name;
    char *language;
    char *version;
    char address[ADDRESS_TEXT_SIZE];
    bool is_websocket;
    int error; /* with which it was closed; or 0 */
    uint64_t start_us;
    uint64_t active_us;
    uint64_t stop_us;
    uint64_t round_trip_us;
    uint64_t pending_bytes;
    uint64_t subscriptions;
};

/* Many connections, since the start. */
struct nats_totals {
    struct nats_traffic traffic;
    uint64_t connections; /* that are open */
    uint64_t subscriptions;
    uint64_t closed;
    uint64_t slow;  /* closed because they did not read */
    uint64_t stale; /* closed because they did not answer */
};

struct nats_interest {
    struct span subject;
    struct span queue; /* empty: none */
    struct span sid;
    uint64_t sent;
    uint64_t max; /* 0: no limit */
};

const char *nats_server_id(const struct nats *self);
struct jetstream *nats_jetstream(const struct nats *self);

/* `namespace_` is empty for all. */
struct nats_totals nats_totals_of(const struct nats *self, struct span namespace_);
/* Visit the open connections, and the latest closed ones. The figures are valid in this turn. */
typedef void nats_figures_fn(void *ud, const struct nats_figures *figures);
void nats_each_connection(struct nats *self, nats_figures_fn *visit, void *ud);
typedef void nats_interest_fn(void *ud, const struct nats_interest *interest);
void nats_each_subscription(const struct nats_client *self, nats_interest_fn *visit, void *ud);

/* Split a session's address_text. *ret_port is 0 if it has none. */
struct span nats_host_of(const char *address, uint64_t *ret_port);

#endif
