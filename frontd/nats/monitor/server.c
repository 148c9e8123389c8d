/* server: /varz, /jsz and /routez, the pages about this node. A figure of nats-server that has no
 * meaning here is left out. */
#include "frontd/nats/monitor/private.h"

#include <time.h>
#include <unistd.h>

#include "common/access/roles.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/daemon/status.h"
#include "common/gateways/jet_version.h"

#include "frontd/catalog/peers.h"
#include "frontd/conn/listener.h"
#include "frontd/nats/core/nats.h"
#include "frontd/nats/monitor/monitor.h"
#include "frontd/nats/wire/nats_wire.h"

enum {
    SAMPLE_US = 1000000,
    VARZ_PATIENCE_MS = 750, /* it also serves as a probe, which may wait for only a second */
};

static void put_jetstream_config(const struct frontd *frontd, struct json_writer *out)
{
    JSON_OBJECT (out, "config") {
        json_put_signed(out, "max_memory", -1);
        json_put_signed(out, "max_storage", -1);
        page_text(out, "domain", span_of(frontd->settings->nats_domain));
        json_put_flag(out, "sync_always", true);
    }
}

static void put_settings(const struct frontd *frontd, struct json_writer *out)
{
    const struct settings *settings = frontd->settings;
    struct span host = span_of(settings->listen_address);
    jet_server_put(out, "server_name", frontd->node);
    page_text(out, "version", span_of(JET_VERSION));
    json_put_number(out, "proto", 1);
    json_put_string(out, "go", "");
    page_text(out, "host", host);
    json_put_number(out, "port", listener_port(ports_listener(frontd, nats_module.name)));
    page_text(out, "http_host", host);
    json_put_number(out, "http_port",
                    listener_port(ports_listener(frontd, nats_monitor_module.name)));
    if (strcmp(settings->listen_local, "none") == 0) {
        json_put_flag(out, "auth_required", true);
    }
    if (settings->nats_needs_tls) {
        json_put_flag(out, "tls_required", true);
    }
    json_put_number(out, "max_connections", settings->connections_max);
    json_put_number(out, "max_subscriptions", settings->subscriptions_max);
    json_put_number(out, "max_control_line", NATS_LINE_SIZE_MAX);
    json_put_number(out, "max_payload", settings->record_bytes_max);
    json_put_number(out, "ping_interval", NATS_PING_HEARTBEATS * settings->heartbeat_ms * 1000000);
    json_put_number(out, "ping_max", NATS_PINGS_MAX);
    JSON_OBJECT (out, "cluster") {
        if (frontd->peers->node_count > 1) {
            json_put_string(out, "name", NATS_CLUSTER_NAME);
        }
    }
    json_put_value(out, "gateway", span_of("{}"));
    json_put_value(out, "leaf", span_of("{}"));
    json_put_value(out, "mqtt", span_of("{}"));
    JSON_OBJECT (out, "websocket") {
        if (settings->nats_websocket.is_enabled) {
            page_text(out, "host", host);
            json_put_number(out, "port",
                            listener_port(ports_listener(frontd, nats_websocket_module.name)));
        }
    }
}

/* `cpu` is the mean since the previous sample. */
static void put_process(struct monitor *self, struct json_writer *out)
{
    struct timespec busy;
    uint64_t passed_us = clock_now_us() - self->sampled_us;
    if (passed_us >= SAMPLE_US && clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &busy) == 0) {
        uint64_t busy_us = (uint64_t) busy.tv_sec * 1000000 + (uint64_t) busy.tv_nsec / 1000;
        self->busy_percent = (busy_us - self->busy_us) * 100 / passed_us;
        self->busy_us = busy_us;
        self->sampled_us += passed_us;
    }
    jet_time_put(out, "start", self->start_us);
    page_period(out, "uptime", self->start_us, clock_real_us());
    json_put_number(out, "mem", daemon_rss_bytes());
    json_put_number(out, "cores", (uint64_t) sysconf(_SC_NPROCESSORS_ONLN));
    json_put_number(out, "cpu", self->busy_percent);
}

static void varz_done(struct web_call *call, const struct census_sums *sums,
                      const struct json_writer *details)
{
    bool sees_all = (call->session->who.verbs & ACCESS_OPERATE) != 0;
    struct nats_totals totals =
        nats_totals_of(call->frontd->nats, sees_all ? span_of("") : call->session->namespace_);
    LOCAL_PAGE(out);
    LOCAL_PAGE(routes);
    uint64_t route_count = monitor_put_routes(call->part, &routes);
    (void) details;
    put_settings(call->frontd, &out);
    put_process(call->part, &out);
    monitor_put_urls(call->part, &out);
    json_put_number(&out, "connections", totals.connections);
    json_put_number(&out, "total_connections", totals.connections + totals.closed);
    json_put_number(&out, "routes", route_count);
    json_put_number(&out, "remotes", route_count);
    json_put_number(&out, "leafnodes", 0);
    page_traffic(&out, &totals.traffic);
    json_put_number(&out, "subscriptions", totals.subscriptions);
    json_put_number(&out, "stale_connections", totals.stale);
    json_put_number(&out, "slow_consumers", totals.slow);
    JSON_OBJECT (&out, "slow_consumer_stats") {
        json_put_number(&out, "clients", totals.slow);
    }
    JSON_OBJECT (&out, "jetstream") {
        put_jetstream_config(call->frontd, &out);
        if (sums != NULL) {
            JSON_OBJECT (&out, "stats") {
                census_put_stats(&out, sums);
            }
        }
        monitor_put_meta(call->part, &out, "meta");
    }
    page_send(call, &out);
}

void monitor_varz(struct web_call *call)
{
    census_begin(call, &(struct census_wish){.patience_ms = VARZ_PATIENCE_MS, .done = varz_done});
}

static void jsz_done(struct web_call *call, const struct census_sums *sums,
                     const struct json_writer *details)
{
    LOCAL_PAGE(out);
    if (page_flag(call, "leader-only") && monitor_leader(call->part) != call->frontd->node) {
        web_fail(call, ERR_BAD_REQUEST, "leader-only: this node is not the leader");
        return;
    }
    put_jetstream_config(call->frontd, &out);
    census_put_stats(&out, sums);
    json_put_value(&out, "limits", span_of("{}"));
    json_put_number(&out, "streams", sums->streams);
    json_put_number(&out, "consumers", sums->consumers);
    json_put_number(&out, "messages", sums->messages);
    json_put_number(&out, "bytes", sums->file.used + sums->memory.used);
    json_put_number(&out, "total", sums->accounts);
    if (sums->unavailable != 0) {
        json_put_number(&out, "unavailable", sums->unavailable);
    }
    monitor_put_meta(call->part, &out, "meta_cluster");
    if (json_written(details).size != 0) {
        JSON_ARRAY (&out, "account_details") {
            json_put_part(&out, details);
        }
    }
    page_send(call, &out);
}

void monitor_jsz(struct web_call *call)
{
    struct census_wish wish = {
        .namespace_ = page_namespace(call, "acc"),
        .range = page_range_of(call),
        .consumers = page_flag(call, "consumers"),
        .configs = page_flag(call, "config"),
        .raft_groups = page_flag(call, "raft"),
        .only_led = page_flag(call, "stream-leader-only"),
        .done = jsz_done,
    };
    wish.streams = page_flag(call, "streams") || wish.consumers;
    if (!page_flag(call, "accounts") && !wish.streams) {
        wish.range.limit = 0;
    }
    census_begin(call, &wish);
}

static void routez_done(struct web_call *call, const struct census_sums *sums,
                        const struct json_writer *details)
{
    LOCAL_PAGE(out);
    (void) sums;
    (void) details;
    jet_server_put(&out, "server_name", call->frontd->node);
    uint64_t count = 0;
    JSON_ARRAY (&out, "routes") {
        count = monitor_put_routes(call->part, &out);
    }
    json_put_number(&out, "num_routes", count);
    page_send(call, &out);
}

void monitor_routez(struct web_call *call)
{
    census_begin(call, &(struct census_wish){.only_nodes = true, .done = routez_done});
}
