/* nodes: what the pages say about the cluster. Must never let a page wait long for a node
 * that hangs. */
#include "frontd/nats/monitor/private.h"

#include "frontd/catalog/peers.h"

enum { WAIT_MS = 500 };

void monitor_nodes_ask(struct monitor *self)
{
    if (self->frontd->peers->node_count <= 1) {
        buf_reset(&self->status->answer);
    } else {
        shared_status_ask(self->status);
    }
}

bool monitor_nodes_are_due(const struct monitor *self)
{
    return self->status->is_asking &&
           loop_now_ms(self->frontd->loop) < self->status->asked_ms + WAIT_MS;
}

static struct view_list nodes_of(const struct monitor *self)
{
    return cluster_ok_view(buf_span(&self->status->answer)).nodes;
}

uint64_t monitor_leader(const struct monitor *self)
{
    VIEW_EACH (cluster_node_info, node, nodes_of(self)) {
        if (node.leads_catalog) {
            return node.node;
        }
    }
    return self->frontd->peers->node_count <= 1 ? self->frontd->node : 0;
}

void monitor_put_meta(const struct monitor *self, struct json_writer *out, const char *name)
{
    uint64_t leader = monitor_leader(self);
    if (self->frontd->peers->node_count <= 1) {
        return;
    }
    JSON_OBJECT (out, name) {
        page_text(out, "name", span_of(NATS_CLUSTER_NAME));
        if (leader != 0) {
            jet_server_put(out, "leader", leader);
        }
        json_put_number(out, "cluster_size", self->frontd->peers->node_count);
        JSON_ARRAY (out, "replicas") {
            VIEW_EACH (cluster_node_info, node, nodes_of(self)) {
                if (node.node != leader) {
                    JSON_OBJECT (out, NULL) {
                        jet_server_put(out, "name", node.node);
                        json_put_flag(out, "current", span_is(node.state, "up"));
                        bool answers = span_is(node.state, "up") || node.node == self->frontd->node;
                        json_put_flag(out, "offline", !answers);
                    }
                }
            }
        }
    }
}

/* KEDA looks for the leader of a consumer among these hosts, so our own is one of them. */
void monitor_put_urls(const struct monitor *self, struct json_writer *out)
{
    for (int is_socket = 0; self->status->answer.size != 0 && is_socket <= 1; is_socket++) {
        JSON_ARRAY (out, is_socket ? "ws_connect_urls" : "connect_urls") {
            VIEW_EACH (cluster_node_info, node, nodes_of(self)) {
                if (!span_is(node.state, "down")) {
                    page_text(out, NULL, is_socket ? node.nats_websocket : node.nats);
                }
            }
        }
    }
}

uint64_t monitor_put_routes(const struct monitor *self, struct json_writer *out)
{
    uint64_t count = 0;
    VIEW_EACH (cluster_node_info, node, nodes_of(self)) {
        if (node.node != self->frontd->node && span_is(node.state, "up")) {
            JSON_OBJECT (out, NULL) {
                json_put_number(out, "rid", node.node);
                jet_server_put(out, "remote_name", node.node);
            }
            count++;
        }
    }
    return count;
}
