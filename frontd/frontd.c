/* frontd: accepts client connections and passes their requests to the other daemons. This file is
 * main: it creates the parts, and forwards bus events to them. Client connections survive
 * restarts of logd and raftd. */
#include "frontd/amqp/core/amqp.h"
#include "frontd/amqp/monitor/monitor.h"
#include "frontd/base/frontd.h"

#include <inttypes.h>
#include <string.h>

#include "common/bus/busy.h"
#include "common/access/roles.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/topic.h"
#include "common/base/str.h"
#include "common/daemon/freshness.h"
#include "common/bus/mesh.h"
#include "common/bus/nodes.h"
#include "common/daemon/report.h"
#include "common/gateways/jet_domain.h"
#include "common/schedule/zone.h"
#include "common/run/advertise.h"
#include "common/run/descriptors.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/run/time_slice.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/hold.h"

#include "frontd/catalog/catalog.h"
#include "frontd/catalog/catch_up.h"
#include "frontd/catalog/peers.h"
#include "frontd/catalog/certificates.h"
#include "frontd/catalog/kept_users.h"
#include "frontd/login/passwords.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/crowd.h"
#include "frontd/conn/conn.h"
#include "frontd/http/dashboard/dashboard.h"
#include "frontd/http/dashboard/history.h"
#include "frontd/http/dashboard/operate.h"
#include "frontd/http/dashboard/page.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/deliver.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/leaders.h"
#include "frontd/session/awaits.h"
#include "frontd/drain.h"
#include "frontd/topics.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/conn/limits.h"
#include "frontd/conn/listener.h"
#include "frontd/rgp/frames.h"
#include "frontd/rgp/rights_changed.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/away.h"
#include "frontd/stream/partitions/partitions.h"
#include "frontd/session/inboxes.h"
#include "frontd/session/quotas.h"
#include "frontd/session/removal.h"
#include "frontd/session/session.h"
#include "frontd/session/shares.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/to_logd.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/base/upstream.h"
#include "frontd/stream/watchers.h"
#include "frontd/gateway/ports.h"
#include "frontd/kafka/core/kafka.h"
#include "frontd/kafka/core/libraries.h"
#include "frontd/kafka/admin/kafka_admin.h"
#include "frontd/login/bearer.h"
#include "frontd/login/discovery.h"
#include "frontd/login/issuer.h"
#include "frontd/nats/core/nats.h"
#include "frontd/nats/monitor/monitor.h"
#include "frontd/http/web/server.h"
#include "frontd/http/api/health.h"
#include "frontd/http/api/messaging.h"
#include "frontd/http/api/records.h"
#include "frontd/http/api/streams.h"
#include "frontd/http/api/timers.h"
#include "frontd/http/api/trace.h"

enum { HOUR_MS = 3600 * 1000 };

/* The routes of HTTP on the client port. */
static const struct web_part *const web_parts[] = {
    &api_streams, &api_publish, &api_read,     &api_queue, &api_topics,   &api_socket,
    &api_tickets, &api_health,  &operate_part, &page_part, &history_part, &api_keys,
    &api_remove,  &api_timers,  &api_erasures, &api_trace, NULL,
};

static void *kafka_start(struct frontd *frontd, struct owner *owner)
{
    struct kafka_part *admin = kafka_admin_new(frontd);
    owner_on_end(owner, kafka_admin_free, admin);
    return kafka_new(frontd, owner, admin);
}

static const struct gateway_module kafka_module = {
    .name = "kafka", .start = kafka_start, .begin = kafka_begin};

/* The other protocols. */
static const struct gateway_module *const gateway_modules[] = {
    &amqp_module,         &amqp_monitor_module,   &kafka_module, &nats_module,
    &nats_monitor_module, &nats_websocket_module, NULL,
};

/* --- called by the parts --- */

static void tell_peers(void *ud, struct conn *conn)
{
    (void) ud;
    session_tell_peers(conn_ud(conn), (struct span){0});
}

static void frontd_nodes_changed(struct frontd *self, struct span changes)
{
    bool is_forwarded =
        advertise_is_forwarded(self->settings->listen_advertise, self->settings->listen_address);
    bool has_other_addresses = peers_learn(self->peers, changes, self->node, is_forwarded);
    to_logd_learn(self->logd, changes); /* it uses the machines of the peers */
    if (has_other_addresses) {
        conn_set_each(self->conns, tell_peers, self);
        if (self->settings->nats.is_enabled) {
            certificates_renew(self->certificates); /* it names the other nodes */
        }
    }
}

static void frontd_catalog_changed(struct frontd *self)
{
    lines_follow_catalog(self->lines, catalog_revision(self->catalog),
                         catalog_has_level(self->catalog, CLUSTER_LEVEL_SEVEN));
    if (!catalog_is_known(self->catalog)) {
        return;
    }
    /* A leader of this version raises an old level in a moment, so wait for that at the start. */
    bool has_old_level = catalog_has_old_level(self->catalog);
    if (!self->is_ready && !(has_old_level && frontd_is_starting(self))) {
        self->is_ready = true;
        self->ready_ms = loop_now_ms(self->loop);
        self->mirror_users = catalog_mode(self->catalog)->mirror_users;
        log_info("the catalogue is known", "revision=%" PRIu64 " streams=%zu groups=%zu",
                 catalog_revision(self->catalog), catalog_stream_count(self->catalog),
                 catalog_group_count(self->catalog));
        watchers_ask_given_up(self->watchers);
        daemon_ready(self->context);
    }
    bus_require_level(self->bus, catalog_mode(self->catalog)->level);
    const char *level_problem = has_old_level ? OLD_LEVEL_REFUSAL : NULL;
    daemon_warn(self->context,
                auth_is_unconfirmed(self) ? AUTH_UNCONFIRMED : or_empty(level_problem));
    away_set(self->away, AWAY_OLD_LEVEL, level_problem);
    away_set(self->away, AWAY_ON_HOLD,
             cluster_hold_is_at_least(catalog_mode(self->catalog), HOLD_RESTORE)
                 ? "the cluster is on hold after a recovery: see `adminctl cluster status`"
                 : NULL);
    auth_catalog_changed(self->auth);
    passwords_catalog_changed(self->passwords);
    if (channels_users_have_changed(self->channels)) {
        attach_check_pushes(self);
        rights_check_reservations(self);
    }
    partitions_catalog_changed(self, session_take);
    rights_check_dead_letters(self);
    quotas_catalog_changed(self->quotas);
    stored_catalog_changed(self->stored);
    exchanges_catalog_changed(self->exchanges);
    if (self->has_new_nodes) {
        self->has_new_nodes = false;
        neighbours_nodes_changed(self->neighbours);
        routers_nodes_changed(self->routers);
        removal_look(self->removal);
    }
    inlets_progress(self->inlets);
    conn_set_retry(self->conns);
}

static void freshness_changed(void *ud)
{
    struct frontd *self = ud;
    auth_freshness_changed(self->auth);
    if (freshness_is_stuck(self->freshness)) {
        catch_up_lacks_change(self->catch_up);
    }
}

/* --- metrics --- */

static uint64_t upstreams_sum(const struct frontd *self, uint64_t (*count)(const struct upstream *))
{
    uint64_t sum = count(to_raftd_upstream(self->raftd));
    WALK_EACH (const struct upstream, logd, to_logd_next, self->logd) {
        sum += count(logd);
    }
    return sum;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct frontd *self = ud;
    metrics_put(out, "railgun_connections", conn_set_count(self->conns),
                "Open client connections.");
    metrics_put(out, "railgun_consumers", channels_count(self->channels),
                "Open consumers of persistent streams.");
    metrics_put(out, "railgun_frames_in_total", conn_set_counts(self->conns)->frames_in,
                "Frames received from clients.");
    metrics_put(out, "railgun_bytes_in_total", conn_set_counts(self->conns)->bytes_in,
                "Bytes received from clients.");
    metrics_put(out, "railgun_bytes_out_total", conn_set_counts(self->conns)->bytes_out,
                "Bytes sent to clients.");
    metrics_put(out, "railgun_protocol_errors_total", conn_set_counts(self->conns)->protocol_errors,
                "Client connections closed, because of an invalid frame.");
    metrics_put(out, "railgun_overloaded_total", conn_set_counts(self->conns)->overloaded,
                "In frontd: connections closed, because clients read too slowly. In logd: requests "
                "refused, because too many waited.");
    metrics_put(out, "railgun_inbound_bytes", conn_set_inbound_bytes(self->conns),
                "Memory for frames of clients that are incomplete or wait to be passed on.");
    metrics_put(out, "railgun_outbound_bytes", conn_set_outbound_bytes(self->conns),
                "Output that waits for slow clients.");
    metrics_put(out, "railgun_publishes_waiting_bytes", to_logd_waiting_bytes(self->logd),
                "Bulk publishes that wait for their turn, because logd is busy.");
    metrics_put(out, "railgun_requests_parked",
                lines_waiting_count(self->lines) + upstreams_sum(self, upstream_parked_count),
                "Requests that wait for logd or raftd to return.");
    metrics_put(
        out, "railgun_connections_blocked", conn_set_blocked_count(self->conns),
        "Client connections from which nothing is read for now, because a limit is reached.");
    metrics_put(out, "railgun_requests_unknown_total", upstreams_sum(self, upstream_unknown_count),
                "Requests to logd and raftd with an unknown outcome.");
}

static void frontd_add_metrics(struct frontd *self)
{
    struct metrics *metrics = daemon_metrics(self->context);
    self->counters = (struct frontd_counters){
        .accepted = metrics_counter(metrics, "railgun_connections_accepted_total",
                                    "Client connections that were accepted."),
        .refused = metrics_counter(metrics, "railgun_connections_refused_total",
                                   "Client connections that were refused, because of a limit."),
        .publishes = metrics_counter(metrics, "railgun_publishes_total",
                                     "Batches passed on from publishers to logd."),
        .publish_bytes = metrics_counter(metrics, "railgun_publish_bytes_total", "Bytes stored."),
        .deliveries =
            metrics_counter(metrics, "railgun_deliveries_total",
                            "Deliveries sent to consumers. Each has one or more records."),
        .delivered_records = metrics_counter(metrics, "railgun_delivered_records_total",
                                             "Records sent to consumers of any protocol."),
        .errors = metrics_counter(metrics, "railgun_request_errors_total",
                                  "Requests of clients that ended with an error."),
    };
    metrics_source(metrics, put_metrics, self);
    topics_add_metrics(self);
}

/* --- timers --- */

static void catalog_late(struct wheel_timer *timer, void *ud)
{
    struct frontd *self = ud;
    (void) timer;
    if (!catalog_is_known(self->catalog)) {
        log_warn("no catalogue yet", "raftd=%s action=\"requests are refused with NO_QUORUM\"",
                 upstream_name(to_raftd_upstream(self->raftd)));
        kept_users_take(self);
        inlets_progress(self->inlets);
        conn_set_retry(self->conns);
    } else if (catalog_has_old_level(self->catalog)) {
        frontd_catalog_changed(self); /* the wait for a higher level is over */
    }
}

static void warn_insecure(struct wheel_timer *timer, void *ud)
{
    struct frontd *self = ud;
    log_warn(strcmp(self->settings->listen_local, "none") == 0
                 ? "clients on other machines need no encryption"
                 : "clients on other machines need neither a token nor encryption",
             "listen.address=%s reason=\"insecure_listen is set\"", self->settings->listen_address);
    loop_timer_start(self->loop, timer, HOUR_MS);
}

/* --- start and stop --- */

/* Each connection needs a file descriptor: warn if there are too few for limits.connections. */
static void check_descriptors(const struct settings *settings)
{
    uint64_t descriptors = descriptors_for_clients();
    if (descriptors < settings->connections_max) {
        log_warn("fewer descriptors than connections allowed",
                 "descriptors=%" PRIu64 " limits.connections=%" PRIu64
                 " action=\"connections beyond are not accepted\" remedy=\"raise the limit of open "
                 "files: ulimit -n, LimitNOFILE=\"",
                 descriptors, settings->connections_max);
    }
}

static int frontd_check(const void *values, struct buf *problem)
{
    const struct settings *settings = values;
    if (settings->batch_bytes_max + (64 << 10) > settings->frame_bytes_max ||
        settings->record_bytes_max > settings->batch_bytes_max) {
        buf_append_text(problem, "limits: must be record <= batch <= frame - 64k");
        return ERR_BAD_CONFIG;
    }
    if ((settings->tls_certificate[0] == '\0') != (settings->tls_key[0] == '\0')) {
        buf_printf(problem, "%s: is missing; the certificate and its key are needed together",
                   settings->tls_key[0] == '\0' ? "tls.key" : "tls.certificate");
        return ERR_BAD_CONFIG;
    }
    uint32_t verbs = 0;
    if (role_find(span_of(settings_local_role(settings)), &verbs) != 0 &&
        strcmp(settings->listen_local, "none") != 0) {
        buf_append_text(problem, "listen.local: must be " ROLES_TEXT ", all:ROLE, or none");
        return ERR_BAD_CONFIG;
    }
    if (!kafka_libraries_are_valid(settings->kafka_fetch_codecs)) {
        buf_append_text(problem, "kafka.fetch_codecs: must be like librdkafka=lz4+zstd,*=none; "
                                 "the codecs are gzip, snappy, lz4 and zstd");
        return ERR_BAD_CONFIG;
    }
    if (ports_check(settings, problem) != 0) {
        return ERR_BAD_CONFIG;
    }
    if (!jet_domain_is_valid(settings->nats_domain)) {
        buf_append_text(problem, "nats.domain: must have " JET_DOMAIN_RULE);
        return ERR_BAD_CONFIG;
    }
    if (settings->nats_api_prefix[0] != '\0' &&
        topic_check(span_of(settings->nats_api_prefix)) != NULL) {
        buf_append_text(problem,
                        "nats.api_prefix: must be a subject without wildcards or a final dot");
        return ERR_BAD_CONFIG;
    }
    int result = web_check(settings, problem);
    result = result != 0 ? result : discovery_check(&settings->oidc, problem);
    return result != 0 ? result : listener_check(settings, problem);
}

static void frontd_build(struct frontd *self)
{
    const struct settings *settings = self->settings;
    self->requests = request_pool_new();
    self->catalog = catalog_new();
    self->freshness = freshness_new(&(struct freshness_options){
        .loop = self->loop, .bus = self->bus, .on_change = freshness_changed, .ud = self});
    self->audit = audit_log_new(self);
    self->auth = auth_new(self);
    self->passwords = passwords_new(self);
    self->rights_changed = rights_changed;
    self->inboxes = inboxes_new(self);
    self->away = away_new(self);
    self->removal = removal_new(self);
    self->shares = shares_new(self);
    self->cut_off = cut_off_new(self);
    self->quotas = quotas_new(self);
    self->stored = stored_new(self);
    self->conns =
        conn_set_new(self->loop, &(struct conn_options){
                                     .hello_timeout_ms = settings->hello_timeout_ms,
                                     .heartbeat_ms = settings->heartbeat_ms,
                                     .frame_grace_ms = settings->frame_grace_ms,
                                     .hello_bytes_max = bearer_hello_bytes_max(settings),
                                     .frame_bytes_max = (uint32_t) settings->frame_bytes_max,
                                     .outbound_bytes_max = settings->outbound_bytes_max,
                                     .inbound_total_bytes_max = settings->inbound_total_bytes_max,
                                     .outbound_total_bytes_max = settings->outbound_total_bytes_max,
                                 });
    self->certificates = certificates_new(self);
    self->limits = limits_new(settings->connections_max, settings->address_connections_max,
                              settings->loopback_connections_max);
    limits_trust(self->limits, settings->listen_trusted_proxies);
    /* Create these after the connections. At the end of a turn, the connections must write their
     * output first: this may make room for more deliveries. */
    self->channels = channels_new(self);
    self->crowd = crowd_new(self);
    self->watchers = watchers_new(self->owner, self);
    self->peers = OWNER_NEW(self->owner, struct peers);
    self->ends = owner_hash64(self->owner, NULL);
    self->lines =
        lines_new(self, (struct lines_events){session_awaits, frontd_request_end, frontd_retry});
    self->leaders = leaders_new(self);
    bus_relay_peers(self->bus, &(struct bus_relay_options){settings->mesh_healed_ms,
                                                           settings->mesh_relays_all});
    self->logd = to_logd_new(self);
    self->raftd = to_raftd_new(self, (struct to_raftd_events){
                                         .on_end = frontd_request_end,
                                         .on_nodes = frontd_nodes_changed,
                                         .on_change = frontd_catalog_changed,
                                     });
    (void) bus_connect(self->bus, "tierd-0"); /* only to ask for its status */
    (void) bus_connect(self->bus, "pushd-0");
    topics_build(self);
    owner_timer(self->owner, &self->catalog_timer, catalog_late, self);
    owner_timer(self->owner, &self->hourly_timer, warn_insecure, self);
}

static int frontd_start(struct daemon_context *context, void **ret_self)
{
    struct frontd *self = MEM_NEW(struct frontd);
    *ret_self = self;
    self->context = context;
    self->settings = (const struct settings *) daemon_values(context);
    self->loop = daemon_loop(context);
    self->owner = owner_new(self->loop);
    self->bus = daemon_bus(context);
    bus_expect_records(self->bus, self->settings->workers);
    loop_stay_awake(self->loop, self->settings->awake_us);
    self->name = daemon_name(context);
    self->started_ms = loop_now_ms(self->loop);
    check_descriptors(self->settings);
    frontd_build(self);
    frontd_add_metrics(self);
    self->web = web_new(self, web_parts);
    int result = bus_bind(self->bus);
    if (result != 0) {
        log_error("cannot bind the bus", "run_dir=%s error=%s", self->settings->daemon.run_dir,
                  err_name(result));
        return result;
    }
    result = issuer_start(self);
    if (result != 0) {
        log_error("cannot begin to fetch the issuer's keys", "error=%s", err_name(result));
        return result;
    }
    bool is_gateway = settings_is_gateway(self->settings);
    result = is_gateway ? ports_open(self, gateway_modules)
                        : listener_open(self, session_open, &self->listener);
    if (result != 0) {
        return result;
    }
    result = listener_open_socket(self, session_open_owner, &self->socket);
    if (result != 0) {
        return result;
    }
    self->dashboard = dashboard_new(self);
    if (listener_is_insecure(self->settings)) {
        warn_insecure(&self->hourly_timer, self);
    }
    loop_timer_start(self->loop, &self->catalog_timer, self->settings->catalog_wait_ms);
    side_files_start();
    daemon_not_ready(context, "waiting for the catalogue from raftd-0");
    return 0;
}

static void frontd_drain(void *ud)
{
    drain_start(ud);
}

static void frontd_stop(void *ud)
{
    struct frontd *self = ud;
    if (self == NULL) {
        return;
    }
    to_logd_bus_closed(self->logd);
    routers_bus_closed(self->routers);
    neighbours_bus_closed(self->neighbours);
    listener_close(&self->listener);
    listener_close(&self->socket);
    dashboard_destroy(&self->dashboard);
    conn_set_destroy(&self->conns);
    ports_destroy(&self->ports);
    topics_destroy(self);
    lines_stop(self->lines);
    to_raftd_destroy(&self->raftd);
    leaders_destroy(&self->leaders);
    ends_forget_all(self);
    to_logd_destroy(&self->logd);
    limits_destroy(&self->limits);
    INVARIANT(channels_count(self->channels) == 0); /* all were removed with their sessions */
    owner_destroy(&self->owner);
    freshness_destroy(&self->freshness);
    catalog_destroy(&self->catalog);
    request_pool_destroy(&self->requests);
    buf_release(&self->scratch);
    buf_release(&self->gateways);
    buf_release(&self->nodes);
    mem_free(self);
}

static void frontd_reload(void *ud)
{
    struct frontd *self = ud;
    limits_change(self->limits, self->settings->connections_max,
                  self->settings->address_connections_max,
                  self->settings->loopback_connections_max);
}

/* --- the bus --- */

static void frontd_on_up(void *ud, struct bus_link *link)
{
    struct frontd *self = ud;
    freshness_greet(self->freshness, link);
    if (!to_logd_on_up(self->logd, link) && !to_raftd_on_up(self->raftd, link) &&
        !neighbours_on_up(self->neighbours, link)) {
        (void) routers_on_up(self->routers, link);
    }
}

static void frontd_on_down(void *ud, struct bus_link *link)
{
    struct frontd *self = ud;
    struct upstream *logd = to_logd_of(self->logd, link);
    if (logd != NULL) {
        to_logd_on_down(self->logd, logd);
    } else if (!to_raftd_on_down(self->raftd, link) &&
               !neighbours_on_down(self->neighbours, link)) {
        (void) routers_on_down(self->routers, link);
    }
    lines_on_down(self->lines);
}

static void frontd_on_refused(void *ud, struct bus_peer *peer, int error)
{
    struct frontd *self = ud;
    if (error == ERR_AUTH_FAILED && bus_peer_node(peer) != 0) {
        removal_on_refused(self->removal, bus_peer_node(peer));
    }
}

static void frontd_on_credit(void *ud, struct bus_link *link)
{
    struct frontd *self = ud;
    struct upstream *logd = to_logd_of(self->logd, link);
    if (logd != NULL) {
        to_logd_on_credit(self->logd, logd);
    } else if (upstream_is(to_raftd_upstream(self->raftd), link)) {
        upstream_ready(to_raftd_upstream(self->raftd));
    } else if (!neighbours_on_credit(self->neighbours, link)) {
        (void) routers_on_credit(self->routers, link);
    }
}

static void frontd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct frontd *self = ud;
    struct upstream *logd = to_logd_of(self->logd, link);
    if (logd == NULL && topics_on_message(self, link, message)) {
        return;
    }
    if (message->is_request && message->type == RAILGUN__BUS_TYPE__BUS_LOG_SEEN) {
        freshness_answer(self->freshness, message);
    } else if (message->is_request && message->type == RAILGUN__BUS_TYPE__BUS_TICKET) {
        api_tickets_on_ask(self, message);
    } else if (message->is_request) {
        (void) bus_reply_error(self->bus, message->ticket, ERR_UNSUPPORTED,
                               "frontd does not know that"); /* the asking daemon may be gone */
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_REVISION) {
        freshness_hear(self->freshness, message->meta);
    } else if (logd != NULL) {
        deliver_message(self, logd, message);
    } else if (upstream_is(to_raftd_upstream(self->raftd), link) &&
               message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_CHANGES) {
        to_raftd_on_changes(self->raftd, message->meta);
    } else if (upstream_is(to_raftd_upstream(self->raftd), link) &&
               message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_AUTHORITIES) {
        certificates_renew(self->certificates);
    }
}

static void frontd_report(void *ud, struct span ask, struct buf *out)
{
    const struct frontd *self = ud;
    (void) ask;
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__OLD_CATALOG,
                          freshness_is_stuck(self->freshness) || auth_is_unconfirmed(self));
    const char *problem = certificates_problem(self->certificates);
    if (problem[0] == '\0' && settings_is_gateway(self->settings) &&
        or_empty(self->settings->tls_client_ca)[0] == '\0' &&
        passwords_kind_is_bound(self->passwords, BINDING_CERT)) {
        problem = "client certificates are bound, but ignored: set tls.client_ca, and restart";
    }
    daemon_report_cause(out, RAILGUN__DAEMON_PROBLEM__KIND__CERTIFICATE, problem);
    problem = issuer_problem(self->issuer);
    if (self->issuer == NULL && passwords_kind_is_bound(self->passwords, BINDING_OIDC)) {
        problem = "subjects are bound, but oidc.issuer is not set";
    } else if (self->issuer == NULL && passwords_kind_is_bound(self->passwords, BINDING_CLAIM)) {
        problem = "claims are bound, but oidc.issuer is not set";
    }
    daemon_report_cause(out, RAILGUN__DAEMON_PROBLEM__KIND__ISSUER, problem);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__LOGINS,
                          passwords_lost_logins(self->passwords));
    ports_report(self->ports, out);
}

static void frontd_list_files(const void *values, struct buf *out)
{
    const struct settings *settings = values;
    const char *zones = zone_data_folder(); /* a file stands for all of its folder */
    const char *files[] = {settings->tls_certificate,
                           settings->tls_key,
                           settings->tls_client_ca,
                           settings->kafka_published_brokers,
                           settings->oidc.ca_file,
                           discovery_file(&settings->oidc),
                           zones[0] != '\0' ? STR_FORMAT(PATH_MAX, "%s/./Europe", zones) : NULL};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        buf_append_text(out, or_empty(files[i]));
        buf_append_byte(out, '\0');
    }
}

const struct daemon_program frontd_program = {
    .name = "frontd",
    .purpose = "Terminates client connections and passes their requests to the other daemons.",
    .table = &settings_table,
    .check = frontd_check,
    .start = frontd_start,
    .drain = frontd_drain,
    .stop = frontd_stop,
    .reload = frontd_reload,
    .report = frontd_report,
    .list_files = frontd_list_files,
    .handlers =
        {
            .on_up = frontd_on_up,
            .on_down = frontd_on_down,
            .on_message = frontd_on_message,
            .on_credit = frontd_on_credit,
            .on_refused = frontd_on_refused,
        },
};

int main(int argc, char **argv)
{
    time_slice_set(TIME_SLICE_SHORT);
    return daemon_main(argc, argv, &frontd_program);
}
