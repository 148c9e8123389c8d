/* settings: frontd's configuration. Sizes are in bytes, times in milliseconds. Only settings that
 * are read again at each use can be reloaded. */
#ifndef FRONTD_BASE_SETTINGS_H
#define FRONTD_BASE_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/daemon/daemon.h"

/* The port for another protocol. */
struct gateway_settings {
    bool is_enabled;
    uint64_t port;
    char *advertise;
};

/* A port that is opened with AMQP's. */
struct side_port_settings {
    bool is_enabled;
    char *port; /* a number, or "auto" */
};

/* The issuer of the tokens with which clients and people log in. */
struct oidc_settings {
    char *issuer; /* "": none */
    char *audience;
    char *subject_claim;
    char *client_id; /* of the dashboard; "": it offers no login with the issuer */
    char *scope;
    char *parameters;
    char *keys; /* a URL or a file; "": the issuer says where they are */
    char *ca_file;
    char *proxy;
    uint64_t refresh_ms;
    uint64_t keep_ms;
};

struct settings {
    struct daemon_conf daemon;

    char *listen_address;
    uint64_t listen_port;
    char *listen_advertise;
    bool insecure_listen;
    char *tls_certificate; /* a file; "": none */
    char *tls_key;
    char *tls_names;
    uint64_t tls_life_ms;
    char *tls_client_ca; /* a file; "": clients are not asked for certificates */
    struct oidc_settings oidc;
    char *listen_local;           /* the role of local clients without a token, or "none" */
    char *listen_trusted_proxies; /* addresses and networks */
    char *http_origins;           /* separated by commas or spaces */
    struct gateway_settings nats;
    bool nats_needs_tls;
    char *nats_domain;                    /* of JetStream; "": none */
    char *nats_api_prefix;                /* stands for $JS.API; "": none */
    struct gateway_settings nats_monitor; /* its `advertise` is NULL */
    struct gateway_settings nats_websocket;
    struct gateway_settings kafka;
    struct gateway_settings kafka_published;
    char *kafka_published_brokers; /* a file; "": none */
    uint64_t kafka_partitions;
    uint64_t kafka_session_ms;
    uint64_t kafka_offsets_ms;
    uint64_t kafka_transaction_ms_max;
    uint64_t kafka_transactional_id_ms;
    bool kafka_creates_topics;
    char *kafka_fetch_codecs;
    struct gateway_settings amqp;
    struct side_port_settings amqp_tls;
    struct side_port_settings amqp_monitor;
    uint64_t amqp_consumer_timeout_ms; /* 0: none */
    uint64_t workers;

    uint64_t connections_max;
    uint64_t address_connections_max;
    uint64_t loopback_connections_max;
    uint64_t channels_max; /* per connection */
    uint64_t requests_max; /* unanswered requests per connection */
    uint64_t frame_bytes_max;
    uint64_t record_bytes_max; /* the limit that clients are told; logd enforces it */
    uint64_t batch_bytes_max;
    uint64_t batch_records_max;
    uint64_t publish_window_bytes;
    uint64_t outbound_bytes_max;       /* output queued for one connection */
    uint64_t outbound_total_bytes_max; /* output queued for all connections */
    uint64_t inbound_total_bytes_max;  /* received but not yet processed, all connections */
    uint64_t parked_bytes_max;         /* bytes of requests that wait for one daemon */
    /* the limit of open requests from clients; the same limit holds for the requests that clients
     * have received and may still answer */
    uint64_t open_requests_max;

    uint64_t subscriptions_max;       /* per connection */
    uint64_t subscriptions_total_max; /* limit for all connections together */
    /* bytes of ephemeral messages in one connection's output; further messages wait in the queues
     * of the subscriptions */
    uint64_t es_outbound_bytes;
    uint64_t es_queue_messages_max;     /* per subscription */
    uint64_t es_queue_bytes_max;        /* per subscription */
    uint64_t es_queued_total_bytes_max; /* memory of all queues; shared copies count once */
    /* total size of one connection's frames that wait for routes */
    uint64_t es_waiting_bytes_max;
    uint64_t es_waiting_total_bytes_max; /* total size of all waiting frames */
    uint64_t es_turn_bytes;              /* output that one publisher may cause in a turn */

    uint64_t routes_entries_max; /* number of entries in the route cache */
    uint64_t routes_bytes_max;   /* memory of the route cache */
    /* cached topics per exchange; if there are more, unused ones are evicted sooner */
    uint64_t topics_max;
    /* no longer used; accepted because old configurations may contain it */
    uint64_t connection_topics_max;

    uint64_t awake_us; /* how long to busy-wait for the next frame */

    uint64_t hello_timeout_ms;
    uint64_t heartbeat_ms;
    uint64_t frame_grace_ms;
    uint64_t request_timeout_ms;
    uint64_t catalog_wait_ms; /* how long frames may wait for the first catalogue */
    uint64_t drain_grace_ms;  /* time for clients to leave after GoAway */
    uint64_t mesh_healed_ms;
    bool mesh_relays_all;
};

extern const struct conf_table settings_table;

/* The role of clients without a token, or "none"; and which clients get that role. */
const char *settings_local_role(const struct settings *self);
enum accounts_scope settings_local_scope(const struct settings *self);

/* Does this frontd serve the protocols of other products, instead of the client port? */
static inline bool settings_is_gateway(const struct settings *self)
{
    return self->nats.is_enabled || self->kafka.is_enabled || self->amqp.is_enabled;
}

#endif
