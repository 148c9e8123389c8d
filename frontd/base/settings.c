/* settings: the table of frontd's configuration keys. */
#include "frontd/base/settings.h"

#include <string.h>

#include "common/access/roles.h"
#include "common/run/workers.h"
#include "common/wire/frame.h"

#define AT(field) offsetof(struct settings, field)

#define KIB (UINT64_C(1) << 10)
#define MIB (UINT64_C(1) << 20)

static const struct conf_key keys[] = {
    DAEMON_KEYS(struct settings, "/var/lib/railgun/frontd", "8470"),
    {"http.origins", CONF_STRING, AT(http_origins), "", 0, 4096, false,
     "Web sites whose pages may use HTTP on the client port, separated by commas, such as "
     "https://shop.example. *: every site, but only with a token."},
    {"listen.address", CONF_STRING, AT(listen_address), "127.0.0.1", 1, 64, false,
     "IPv4 or IPv6 address for clients."},
    {"listen.port", CONF_NUMBER, AT(listen_port), "7470", 0, 65535, false,
     "Port for clients. 0: any free port, written to RUN_DIR/frontd-INSTANCE.port."},
    {"listen.local", CONF_STRING, AT(listen_local), "operator", 1, 32, false,
     "What root and the node's account and group may do on this machine without a token: a role "
     "(" ROLES_TEXT
     "), or none. all:ROLE admits all other accounts of this machine, too, with that role. Whoever "
     "can open the socket RUN_DIR/clients-INSTANCE.sock may do everything."},
    {"listen.trusted_proxies", CONF_STRING, AT(listen_trusted_proxies), "", 0, 4096, false,
     "Addresses or networks of reverse proxies, separated by commas, such as 10.0.0.0/28. Limits "
     "and the audit log use the address in their header X-Forwarded-For. They always need a "
     "token."},
    {"listen.advertise", CONF_STRING, AT(listen_advertise), "", 0, 253, false,
     "The name or address of this node in connection strings and in the cluster's certificate, "
     "with :PORT if clients use another port. Empty: the host name if listen.address means all "
     "interfaces, else listen.address."},
    {"nats.enabled", CONF_BOOL, AT(nats.is_enabled), "false", 0, 0, false,
     "Serve NATS clients instead of native ones. Set it for one instance, not in the shared file."},
    {"nats.port", CONF_NUMBER, AT(nats.port), "4222", 0, 65535, false,
     "Port for NATS clients. 0: any free port, written to RUN_DIR/frontd-INSTANCE.nats.port."},
    {"nats.advertise", CONF_STRING, AT(nats.advertise), "", 0, 253, false,
     "Like listen.advertise, for NATS clients. Empty: the host of listen.advertise."},
    {"nats.tls", CONF_BOOL, AT(nats_needs_tls), "false", 0, 0, false,
     "NATS clients on this machine must use TLS, too. Otherwise they cannot."},
    {"nats.domain", CONF_STRING, AT(nats_domain), "", 0, 63, false,
     "The JetStream domain that clients may name. Use the same one on all nodes."},
    {"nats.api_prefix", CONF_STRING, AT(nats_api_prefix), "", 0, 128, false,
     "A subject that clients may use instead of $JS.API, such as JS.shop.API."},
    {"nats_monitor.enabled", CONF_BOOL, AT(nats_monitor.is_enabled), "false", 0, 0, false,
     "With nats.enabled: serve NATS's monitoring pages, such as /healthz and /jsz."},
    {"nats_monitor.port", CONF_NUMBER, AT(nats_monitor.port), "8222", 0, 65535, false,
     "Port for these pages. 0: any free port, as with nats.port."},
    {"nats_websocket.enabled", CONF_BOOL, AT(nats_websocket.is_enabled), "false", 0, 0, false,
     "With nats.enabled: serve NATS clients over WebSocket. Web pages also need http.origins."},
    {"nats_websocket.port", CONF_NUMBER, AT(nats_websocket.port), "8080", 0, 65535, false,
     "Port for these clients. 0: any free port, as with nats.port."},
    {"nats_websocket.advertise", CONF_STRING, AT(nats_websocket.advertise), "", 0, 253, false,
     "Like listen.advertise, for these clients. Empty: the host of listen.advertise."},
    {"kafka.enabled", CONF_BOOL, AT(kafka.is_enabled), "false", 0, 0, false,
     "Serve Kafka clients instead of native ones. Set it for one instance, not in the shared "
     "file."},
    {"kafka.port", CONF_NUMBER, AT(kafka.port), "9092", 0, 65535, false,
     "Port for Kafka clients. 0: any free port, written to RUN_DIR/frontd-INSTANCE.kafka.port."},
    {"kafka.advertise", CONF_STRING, AT(kafka.advertise), "", 0, 253, false,
     "Like listen.advertise, for Kafka clients. Empty: the host of listen.advertise."},
    {"kafka.auto_create", CONF_BOOL, AT(kafka_creates_topics), "true", 0, 0, true,
     "Create an unknown topic when a client asks for that, and has the right."},
    {"kafka.partitions", CONF_NUMBER, AT(kafka_partitions), "1", 1, 1000, true,
     "Number of partitions of a new topic, if the client names none."},
    {"kafka.fetch_codecs", CONF_STRING, AT(kafka_fetch_codecs), "", 0, 2048, true,
     "The codecs that consumers can read, by the name of their library, such as "
     "librdkafka=lz4+zstd,*=none. The first match counts; without one, the built-in list does."},
    {"kafka.session_timeout", CONF_DURATION, AT(kafka_session_ms), "45s", 1000, 1800000, true,
     "A consumer with group.protocol=consumer loses its partitions after so long without a "
     "heartbeat."},
    {"kafka.offsets_retention", CONF_DURATION, AT(kafka_offsets_ms), "7d", 0,
     UINT64_C(3650) * 86400000, true,
     "Delete a group after so long without members and commits. 0: only if room is short."},
    {"kafka.transaction_timeout_max", CONF_DURATION, AT(kafka_transaction_ms_max), "1h", 1000,
     INT32_MAX, true,
     "Highest transaction.timeout.ms. A dead producer can hold readers back for this long."},
    {"kafka.transactional_id_expiry", CONF_DURATION, AT(kafka_transactional_id_ms), "7d", 1000,
     UINT64_C(365) * 86400000, true,
     "A transactional.id is forgotten after so long without a transaction."},
    {"kafka_published.enabled", CONF_BOOL, AT(kafka_published.is_enabled), "false", 0, 0, false,
     "With kafka.enabled: open a second port, for Kafka clients that come through a forwarded "
     "port, such as the published port of a container."},
    {"kafka_published.port", CONF_NUMBER, AT(kafka_published.port), "19092", 0, 65535, false,
     "Port for these clients. 0: any free port, as with kafka.port."},
    {"kafka_published.advertise", CONF_STRING, AT(kafka_published.advertise), "localhost", 1, 253,
     false,
     "Like listen.advertise, only for these clients. `adminctl node announce` replaces it while "
     "the node runs."},
    {"kafka_published.brokers", CONF_STRING, AT(kafka_published_brokers), "", 0, 4096, false,
     "In a cluster: file with the addresses that these clients get. Each line has the HOST:PORT "
     "that a broker advertises on kafka.port, a space, and its published HOST:PORT. A broker "
     "without a line gets kafka_published.advertise. Changes apply at once."},
    {"amqp.enabled", CONF_BOOL, AT(amqp.is_enabled), "false", 0, 0, false,
     "Serve AMQP clients instead of native ones. Set it for one instance, not in the shared file."},
    {"amqp.port", CONF_NUMBER, AT(amqp.port), "5672", 0, 65535, false,
     "Port for AMQP clients, with or without TLS. 0: any free port, written to "
     "RUN_DIR/frontd-INSTANCE.amqp.port."},
    {"amqp.advertise", CONF_STRING, AT(amqp.advertise), "", 0, 253, false,
     "Like listen.advertise, for AMQP clients. Empty: the host of listen.advertise."},
    {"amqp.consumer_timeout", CONF_DURATION, AT(amqp_consumer_timeout_ms), "30m", 0,
     UINT64_C(3650) * 86400000, true,
     "Close a channel that has held a message for so long without acknowledging it. 0: never."},
    {"amqp_tls.enabled", CONF_BOOL, AT(amqp_tls.is_enabled), "true", 0, 0, false,
     "With amqp.enabled: open a second port, for clients whose amqps:// URL names none."},
    {"amqp_tls.port", CONF_STRING, AT(amqp_tls.port), "auto", 1, 5, false,
     "That port. 0: any free port. auto: 5671 if it is free and amqp.port is 5672, else none."},
    {"amqp_monitor.enabled", CONF_BOOL, AT(amqp_monitor.is_enabled), "true", 0, 0, false,
     "With amqp.enabled: serve RabbitMQ's management HTTP API."},
    {"amqp_monitor.port", CONF_STRING, AT(amqp_monitor.port), "auto", 1, 5, false,
     "Port for them. 0: any free port. auto: amqp.port plus 10000 if that is free; any free port "
     "if amqp.port is 0 or above 55535."},
    {"insecure_listen", CONF_BOOL, AT(insecure_listen), "false", 0, 0, false,
     "Clients on other machines need neither a token nor encryption."},
    {"tls.certificate", CONF_STRING, AT(tls_certificate), "", 0, 4096, false,
     "File with a certificate of your own authority, and those it depends on. Clients "
     "whose connection string has a pin still get the cluster's. Read again when it changes."},
    {"tls.key", CONF_STRING, AT(tls_key), "", 0, 4096, false,
     "File with the key of tls.certificate, without a password. Both are PEM or DER."},
    {"tls.names", CONF_STRING, AT(tls_names), "", 0, 2048, false,
     "Further names or addresses for the cluster's certificate, separated by commas, such as that "
     "of a load balancer. HTTP, NATS, Kafka and AMQP clients check them. A certificate has room "
     "for 16 names, of which a node usually takes 5."},
    {"tls.lifetime", CONF_DURATION, AT(tls_life_ms), "30 days", 1000, UINT64_C(31536000000), false,
     "How long the certificates that the cluster makes are valid. Each is renewed after a third "
     "of this time."},
    {"tls.client_ca", CONF_STRING, AT(tls_client_ca), "", 0, 4096, false,
     "File with the authorities that sign the certificates of clients. Empty: clients are not "
     "asked for a certificate."},
    {"oidc.issuer", CONF_STRING, AT(oidc.issuer), "", 0, 1024, false,
     "URL of the OpenID Connect issuer whose tokens may log in, exactly as in their claim iss. "
     "Empty: there is no issuer."},
    {"oidc.audience", CONF_STRING, AT(oidc.audience), "", 0, 2048, false,
     "A token must have one of these names, separated by commas, in its claim aud."},
    {"oidc.subject_claim", CONF_STRING, AT(oidc.subject_claim), "sub", 1, 256, false,
     "The claim that has the SUBJECT of a binding oidc:SUBJECT."},
    {"oidc.client_id", CONF_STRING, AT(oidc.client_id), "", 0, 1024, false,
     "ID of the issuer's public client for the dashboard. Empty: the dashboard offers no login "
     "with the issuer."},
    {"oidc.scope", CONF_STRING, AT(oidc.scope), "openid profile email", 0, 1024, false,
     "The scopes that the dashboard asks for, separated by spaces. It always asks for openid."},
    {"oidc.parameters", CONF_STRING, AT(oidc.parameters), "", 0, 1024, false,
     "Further parameters of the dashboard's authorization request, as in a URL: "
     "resource=https://streams.example. Everybody can read them."},
    {"oidc.keys", CONF_STRING, AT(oidc.keys), "", 0, 4096, false,
     "URL or absolute path of the issuer's key set (JWKS). Empty: its discovery document says "
     "where that is."},
    {"oidc.ca_file", CONF_STRING, AT(oidc.ca_file), "", 0, 4096, false,
     "PEM file with the authority of the issuer's certificate. Empty: those of the system."},
    {"oidc.proxy", CONF_STRING, AT(oidc.proxy), "", 0, 1024, false,
     "Proxy for HTTPS to the issuer, such as http://proxy.example:3128. Empty: as https_proxy and "
     "no_proxy in the environment say."},
    {"oidc.refresh", CONF_DURATION, AT(oidc.refresh_ms), "1h", 100, 86400000, false,
     "How often the issuer's keys are fetched. A key that it has withdrawn works until then."},
    {"oidc.keep", CONF_DURATION, AT(oidc.keep_ms), "24h", 1000, UINT64_C(30) * 86400000, false,
     "How long fetched keys are used if the issuer cannot be reached."},
    {"limits.connections", CONF_NUMBER, AT(connections_max), "10000", 1, 1000000, true,
     "Maximum number of connections."},
    {"limits.connections_per_address", CONF_NUMBER, AT(address_connections_max), "100", 1, 1000000,
     true, "Maximum number of connections from one address that have not logged in."},
    {"limits.loopback_connections", CONF_NUMBER, AT(loopback_connections_max), "10000", 1, 1000000,
     true, "Maximum number of connections from one loopback address."},
    {"limits.channels", CONF_NUMBER, AT(channels_max), "50000", 1, 65535, false,
     "Maximum number of consumers on one connection."},
    {"limits.requests", CONF_NUMBER, AT(requests_max), "16384", 1, 1000000, false,
     "Unanswered requests per connection. At this number nothing more is read from it."},
    {"limits.frame", CONF_SIZE, AT(frame_bytes_max), "32M", 64 * KIB, FRAME_SIZE_MAX_HARD, false,
     "Largest frame. It also limits what a batch of a Kafka client has without compression."},
    {"limits.record", CONF_SIZE, AT(record_bytes_max), "1M", 1 * KIB, 32 * MIB, false,
     "Largest record."},
    {"limits.batch", CONF_SIZE, AT(batch_bytes_max), "4M", 16 * KIB, 48 * MIB, false,
     "Largest batch. A batch and 64 KiB must fit into a frame."},
    {"limits.batch_records", CONF_NUMBER, AT(batch_records_max), "65536", 1, 65536, false,
     "Maximum number of records in a batch."},
    {"limits.publish_window", CONF_SIZE, AT(publish_window_bytes), "16M", 64 * KIB, 1024 * MIB,
     false, "Unanswered Publish frames per connection, in bytes."},
    {"limits.outbound", CONF_SIZE, AT(outbound_bytes_max), "8M", 256 * KIB, 1024 * MIB, false,
     "Output queued for one connection."},
    {"limits.outbound_total", CONF_SIZE, AT(outbound_total_bytes_max), "256M", 1 * MIB, 65536 * MIB,
     false, "Output queued for all connections."},
    {"limits.inbound_total", CONF_SIZE, AT(inbound_total_bytes_max), "256M", 1 * MIB, 65536 * MIB,
     false, "Memory for frames that are incomplete or wait to be passed on, of all connections."},
    {"limits.parked", CONF_SIZE, AT(parked_bytes_max), "64M", 1 * MIB, 1024 * MIB, false,
     "Memory for requests that wait for one daemon to return. In a cluster, the streams share it, "
     "and as much again is a reserve."},
    {"limits.open_requests", CONF_NUMBER, AT(open_requests_max), "100000", 1, 10000000, true,
     "Requests (of request and reply) without a result, of all connections. Also how many "
     "requests given to responders are remembered; beyond it the oldest are forgotten."},
    {"limits.subscriptions", CONF_NUMBER, AT(subscriptions_max), "50000", 1, 1000000, true,
     "Ephemeral subscriptions of one connection."},
    {"limits.subscriptions_total", CONF_NUMBER, AT(subscriptions_total_max), "1000000", 1, 16000000,
     true, "Ephemeral subscriptions of all connections."},
    {"limits.topics", CONF_NUMBER, AT(topics_max), "200000", 1, 16000000, true,
     "Topics of one exchange that stay in the route cache for a minute after their last use. "
     "Those beyond it are dropped sooner. An exchange may have its own limit. Any number of "
     "topics may be in use."},
    {"limits.connection_topics", CONF_NUMBER, AT(connection_topics_max), "150000", 1, 16000000,
     true, "Has no effect. A connection may publish to any number of topics."},
    {"es.outbound", CONF_SIZE, AT(es_outbound_bytes), "1M", 16 * KIB, 512 * MIB, true,
     "Output queued for one connection above which its ephemeral messages wait in the queues "
     "of their subscriptions. At most half of limits.outbound is used."},
    {"es.queue_messages", CONF_NUMBER, AT(es_queue_messages_max), "10000", 1, 10000000, true,
     "Messages queued for one subscription. Clients may ask for fewer."},
    {"es.queue", CONF_SIZE, AT(es_queue_bytes_max), "16M", 4 * KIB, 1024 * MIB, true,
     "Bytes queued for one subscription. Clients may ask for less."},
    {"es.queued_total", CONF_SIZE, AT(es_queued_total_bytes_max), "128M", 1 * MIB, 65536 * MIB,
     true,
     "Memory for the queues of all subscriptions. Each queue may use a share of what is "
     "free; beyond it messages are dropped by the subscription's policy."},
    {"es.waiting", CONF_SIZE, AT(es_waiting_bytes_max), "4M", 64 * KIB, 1024 * MIB, true,
     "Ephemeral frames of one connection that wait for routes, in bytes. Beyond it the "
     "connection is not read."},
    {"es.waiting_total", CONF_SIZE, AT(es_waiting_total_bytes_max), "64M", 1 * MIB, 65536 * MIB,
     true, "Ephemeral frames of all connections that wait for routes, in bytes."},
    {"es.turn", CONF_SIZE, AT(es_turn_bytes), "4M", 64 * KIB, 1024 * MIB, true,
     "Output that one publisher may cause before others have their turn."},
    {"routes.entries", CONF_NUMBER, AT(routes_entries_max), "262144", 1024, 16000000, true,
     "Topics in the route cache. Those not used recently are dropped and looked up again "
     "when needed."},
    {"routes.bytes", CONF_SIZE, AT(routes_bytes_max), "64M", 1 * MIB, 65536 * MIB, true,
     "Memory of the route cache."},
    {"workers", CONF_NUMBER, AT(workers), "0", 0, WORKERS_MAX, false,
     "Threads that check large batches of Kafka clients; 0: one for each core, at most 4."},
    {"awake", CONF_NUMBER, AT(awake_us), "100", 0, 1000, false,
     "While frames follow one another closely, busy-wait this many microseconds for the next "
     "one. 0: never. Lowers latency and costs processor time."},
    {"timeouts.hello", CONF_DURATION, AT(hello_timeout_ms), "5s", 100, 60000, false,
     "Longest time from connecting to Hello."},
    {"timeouts.heartbeat", CONF_DURATION, AT(heartbeat_ms), "10s", 100, 60000, false,
     "A Ping is sent after this time without other frames. A peer that is silent three times "
     "as long is disconnected. Clients may ask for a shorter time."},
    {"timeouts.frame", CONF_DURATION, AT(frame_grace_ms), "5s", 100, 60000, false,
     "A frame that takes longer than this must arrive at 1 KiB/s or faster."},
    {"timeouts.request", CONF_DURATION, AT(request_timeout_ms), "9s", 100, 300000, true,
     "Longest time until a request is answered, if only with an error. Keep it below the "
     "clients' own timeout, 10s, so that they learn the reason."},
    {"timeouts.catalog", CONF_DURATION, AT(catalog_wait_ms), "5s", 0, 60000, false,
     "How long after the start requests wait for the first catalogue from raftd."},
    {"timeouts.drain_grace", CONF_DURATION, AT(drain_grace_ms), "2s", 0, 60000, true,
     "While draining: how long clients may continue after GoAway."},
    {"mesh.healed", CONF_DURATION, AT(mesh_healed_ms), "60s", 100, 3600000, false,
     "Sessions that avoid a cut link become direct again when it has worked for this long."},
    {"mesh.relay_all", CONF_BOOL, AT(mesh_relays_all), "false", 0, 0, false,
     "Relay topics and requests to all other nodes, also to leaves. Slower; for tests."},
};

const struct conf_table settings_table = {
    .daemon = "frontd",
    .keys = keys,
    .count = sizeof(keys) / sizeof(keys[0]),
    .size = sizeof(struct settings),
};

static const char FOR_ALL[] = "all:";

const char *settings_local_role(const struct settings *self)
{
    bool is_for_all = strncmp(self->listen_local, FOR_ALL, strlen(FOR_ALL)) == 0;
    return self->listen_local + (is_for_all ? strlen(FOR_ALL) : 0);
}

enum accounts_scope settings_local_scope(const struct settings *self)
{
    if (self->insecure_listen) {
        return ACCOUNTS_ANYWHERE;
    }
    return settings_local_role(self) != self->listen_local ? ACCOUNTS_MACHINE : ACCOUNTS_OWN;
}
