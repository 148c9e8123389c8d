/* probes: the health checks, the nodes and the overview. An alarm is a full disk. raftd asks all
 * nodes about that, so calls share its answer. Must never say "ok" without one. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/cluster.h"
#include "common/wire/reason_kinds.h"

#include "frontd/conn/listener.h"
#include "frontd/gateway/ports.h"
#include "frontd/http/api/health.h"
#include "frontd/http/api/shared_status.h"

enum { LOOK_MS = 10 };

/* --- health --- */

/* `problem` is NULL if there is none. */
static void answer(struct manage_call *call, const char *problem)
{
    if (problem != NULL) {
        manage_respond(call, 503, json_pack("{ss ss}", "status", "failed", "reason", problem));
    } else {
        manage_respond(call, 200, json_pack("{ss}", "status", "ok"));
    }
}

void probe_ready(struct manage_call *call)
{
    answer(call, api_health_problem(call->web->frontd));
}

/* Returns false if the step has to be repeated. Then the next step has a pause. */
static bool find_status(struct manage_call *call, struct cluster_ok_view *ret_cluster)
{
    struct shared_status *status = call->monitor->status;
    if (!call->has_asked_status) {
        call->has_asked_status = true;
        shared_status_ask(status);
    }
    *ret_cluster = cluster_ok_view(buf_span(&status->answer));
    call->pause_ms = status->is_asking ? LOOK_MS : 0;
    return !status->is_asking;
}

static void check_disks(struct manage_call *call, bool is_local)
{
    struct cluster_ok_view cluster;
    if (!find_status(call, &cluster)) {
        manage_then(call, call->route->run);
        return;
    }
    json_auto_t *alarms = json_array();
    VIEW_EACH (health_reason, reason, health_view(cluster.health).reasons) {
        if (span_is(reason.kind, reason_kinds[REASON_DISK_FULL].name) &&
            (!is_local || cluster.nodes.count <= 1 || reason.node == call->web->frontd->node)) {
            value_append(alarms, json_pack("{so ss}", "node", probes_node_name(reason.node),
                                           "resource", "disk"));
        }
    }
    if (json_array_size(alarms) == 0) {
        answer(call, cluster.has_health ? NULL : "raftd does not answer");
        return;
    }
    manage_respond(
        call, 503,
        json_pack("{ss ss sO}", "status", "failed", "reason", "a disk is full", "alarms", alarms));
}

void probe_alarms(struct manage_call *call)
{
    check_disks(call, false);
}

void probe_local_alarms(struct manage_call *call)
{
    check_disks(call, true);
}

/* --- listeners --- */

static const struct protocol {
    const char *module;
    const char *names; /* RabbitMQ's; the first is shown */
} protocols[] = {{"amqp", "amqp amqp091 amqp0-9-1 amqp/ssl amqps"}, {"amqp_monitor", "http https"}};
enum { PROTOCOL_COUNT = sizeof(protocols) / sizeof(protocols[0]) };

static bool serves(const struct frontd *frontd, struct span protocol)
{
    bool is_open = false;
    for (size_t i = 0; i < PROTOCOL_COUNT; i++) {
        is_open |= text_is_among(protocol, protocols[i].names) &&
                   ports_listener(frontd, protocols[i].module) != NULL;
    }
    return is_open;
}

/* The path has a port, or protocols with commas between them. */
void probe_listener(struct manage_call *call)
{
    uint64_t port = 0;
    struct span rest = manage_param(call, "PROTOCOL");
    (void) str_to_u64(manage_param(call, "PORT"), &port); /* else no listener has it */
    bool is_open = rest.size != 0 || ports_have(call->web->frontd, port);
    while (rest.size != 0) {
        is_open &= serves(call->web->frontd, str_take(&rest, ','));
    }
    answer(call, is_open ? NULL : "No active listener");
}

/* Return the address without its port, and without brackets. */
static struct span host_of(const struct listener *listener)
{
    const char *address = listener_address(listener);
    const char *colon = strrchr(address, ':');
    size_t brackets = address[0] == '[';
    return colon != NULL ? span_make(address + brackets, (size_t) (colon - address) - 2 * brackets)
                         : span_of(address);
}

static json_t *listeners_of(const struct frontd *frontd)
{
    json_t *all = json_array();
    for (size_t i = 0; i < PROTOCOL_COUNT; i++) {
        const struct listener *listener = ports_listener(frontd, protocols[i].module);
        struct span names = span_of(protocols[i].names);
        if (listener != NULL) {
            value_append(all, json_pack("{so so so so}", "node", probes_node_name(frontd->node),
                                        "ip_address", value_of_text(host_of(listener)), "protocol",
                                        value_of_text(str_take(&names, ' ')), "port",
                                        value_of_number(listener_port(listener))));
        }
    }
    return all;
}

/* --- the cluster --- */

json_t *probes_node_name(uint64_t node)
{
    return json_string(STR_FORMAT(40, "railgun@%" PRIu64, max_u64(node, CLUSTER_FOUNDER)));
}

static void add_node(struct manage_call *call, uint64_t node, bool is_running, bool is_drained)
{
    json_t *name = probes_node_name(node);
    if (listing_wants(call, span_or_empty(json_string_value(name)))) {
        listing_add(call, json_pack("{sO ss sb sb s[]}", "name", name, "type", "disc", "running",
                                    is_running, "being_drained", is_drained, "partitions"));
    }
    json_decref(name);
}

bool nodes_source(struct manage_call *call)
{
    struct cluster_ok_view cluster;
    if (!find_status(call, &cluster)) {
        return false;
    }
    if (!cluster.has_health) {
        manage_refuse(call, 503, "raftd does not answer");
    } else if (cluster.nodes.count == 0) {
        add_node(call, call->web->frontd->node, true, false);
    }
    VIEW_EACH (cluster_node_info, node, cluster.nodes) {
        add_node(call, node.node, span_is(node.state, "up"), node.drained);
    }
    return true;
}

/* RabbitMQ 4 cannot switch these off. NServiceBus takes `stream_queue` as the sign of dead letters
 * that are never lost, and does not start without it. */
bool feature_flags_source(struct manage_call *call)
{
    for (struct span rest = span_of("implicit_default_bindings quorum_queue stream_queue");
         rest.size != 0;) {
        struct span name = str_take(&rest, ' ');
        if (listing_wants(call, name)) {
            listing_add(call, json_pack("{so ss ss ss ss ss}", "name", value_of_text(name), "state",
                                        "enabled", "stability", "required", "provided_by", "rabbit",
                                        "desc", "", "doc_url", ""));
        }
    }
    return true;
}

bool empty_source(struct manage_call *call)
{
    (void) call;
    return true;
}

void cluster_name_get(struct manage_call *call)
{
    manage_respond(call, 200, json_pack("{ss}", "name", UUID_TEXT(&call->web->frontd->cluster)));
}

/* --- the overview. It has the numbers of the last samples, and needs no queue's leader. --- */

static bool on_connections(struct manage_call *call, const struct gateway_answer *answer)
{
    call->connections = answer->error == 0 ? connections_count(call, answer->body) : 0;
    return true;
}

static json_t *exchange_types(void)
{
    json_t *all = json_array();
    for (struct span rest =
             span_of("direct fanout headers topic x-consistent-hash x-delayed-message "
                     "x-local-random x-modulus-hash x-random");
         rest.size != 0;) {
        value_append(all, json_pack("{so sb}", "name", value_of_text(str_take(&rest, ' ')),
                                    "enabled", true));
    }
    return all;
}

static void overview_respond(struct manage_call *call)
{
    const struct frontd *frontd = call->web->frontd;
    LOCAL_BUF(namespaces);
    struct stats stats = {0};
    size_t exchanges = 0;
    vhosts_put_all(call, &namespaces);
    for (struct span rest = buf_span(&namespaces); rest.size != 0;) {
        if (!vhosts_enter(call, str_take(&rest, '\n'))) {
            return;
        }
        queues_add_stats(call, &stats);
        exchanges += exchanges_count(call);
    }
    json_t *overview = json_pack(
        "{ss ss ss ss ss ss so ss sb so so s{}}", "rabbitmq_version", AMQP_RABBITMQ_VERSION,
        "management_version", AMQP_RABBITMQ_VERSION, "product_name", "Railgun", "product_version",
        RAILGUN_VERSION, "erlang_version", "", "cluster_name", UUID_TEXT(&frontd->cluster), "node",
        probes_node_name(frontd->node), "rates_mode", "basic", "disable_stats", false,
        "exchange_types", exchange_types(), "listeners", listeners_of(frontd), "queue_totals");
    value_set(overview, "object_totals",
              json_pack("{so so so so}", "connections", value_of_number(call->connections),
                        "consumers", value_of_number(stats.values[STAT_CONSUMERS]), "exchanges",
                        value_of_number(exchanges), "queues", value_of_number(stats.queues)));
    stats_put_lengths(&stats, json_object_get(overview, "queue_totals"));
    stats_put_traffic(&stats, overview);
    struct span columns = manage_param(call, "columns");
    manage_respond(call, 200, columns.size != 0 ? value_pick(overview, columns) : overview);
}

void overview_get(struct manage_call *call)
{
    call->on_answer = on_connections;
    connections_ask(call);
    manage_then(call, overview_respond);
}
