/* jet_cluster: see the header. Must never call a replica current unless its leader says so. */
#include "common/gateways/jet_cluster.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/wire/client.view.h"

void jet_server_put(struct json_writer *out, const char *name, uint64_t node)
{
    json_put_string(out, name, STR_FORMAT(48, NATS_SERVER_PREFIX "%" PRIu64, node));
}

static void replica_put(struct json_writer *out, const struct replica_behind_view *replica)
{
    bool lags = replica->has_lags ? replica->lags : replica->entries != 0; /* an older leader */
    JSON_OBJECT (out, NULL) {
        jet_server_put(out, "name", replica->node);
        json_put_string(out, "peer", STR_FORMAT(16, "%" PRIu32, replica->node));
        json_put_flag(out, "current", !lags && !replica->down);
        json_put_number(out, "active", replica->silent_us * 1000);
        if (replica->down) {
            json_put_flag(out, "offline", true);
        }
        if (replica->entries != 0) {
            json_put_number(out, "lag", replica->entries);
        }
    }
}

static bool is_member(struct view_list members, uint64_t node)
{
    VIEW_EACH (replica_behind, member, members) {
        if (member.node == node) {
            return true;
        }
    }
    return false;
}

/* `wanted` has the nodes that should have a replica. Some may not have begun to copy. */
static void cluster_put(struct json_writer *out, uint32_t leader, struct view_list members,
                        struct view_list wanted, bool is_clustered)
{
    LOCAL_JSON(replicas);
    VIEW_EACH (replica_behind, member, members) {
        if (member.node != leader) {
            replica_put(&replicas, &member);
        }
    }
    for (uint64_t node = 0; wanted.count != 0 && view_next_number(&wanted, &node);) {
        if (node != leader && !is_member(members, node)) {
            struct replica_behind_view coming = {.node = (uint32_t) node, WITH(lags, true)};
            replica_put(&replicas, &coming);
        }
    }
    JSON_OBJECT (out, "cluster") {
        if (is_clustered) {
            json_put_string(out, "name", NATS_CLUSTER_NAME);
        }
        jet_server_put(out, "leader", leader);
        if (json_written(&replicas).size != 0) {
            JSON_ARRAY (out, "replicas") {
                json_put_part(out, &replicas);
            }
        }
    }
}

void jet_cluster_put(struct json_writer *out, struct span stream_info, bool is_clustered)
{
    struct stream_info_view info = stream_info_view(stream_info);
    cluster_put(out, info.leader, info.behind, info.nodes, is_clustered);
}

void jet_group_cluster_put(struct json_writer *out, struct span group_info, bool is_clustered)
{
    struct group_info_view info = group_info_view(group_info);
    if (is_clustered) {
        cluster_put(out, info.leader, info.behind, (struct view_list){0}, true);
    }
}
