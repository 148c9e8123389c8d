/* jet_cluster: see the header. Must never call a replica current unless its leader says so. */
#include "common/gateways/jet_cluster.h"

#include <inttypes.h>

#include "common/wire/client.view.h"

static void replica_append(struct buf *out, const struct replica_behind_view *replica)
{
    bool lags = replica->has_lags ? replica->lags : replica->entries != 0; /* an older leader */
    buf_printf(out,
               "%s{\"name\":\"" NATS_SERVER_PREFIX "%" PRIu32 "\",\"peer\":\"%" PRIu32
               "\",\"current\":%s,\"active\":%" PRIu64 "%s",
               out->size != 0 ? "," : "", replica->node, replica->node,
               lags || replica->down ? "false" : "true", replica->silent_us * 1000,
               replica->down ? ",\"offline\":true" : "");
    if (replica->entries != 0) {
        buf_printf(out, ",\"lag\":%" PRIu64, replica->entries);
    }
    buf_append_byte(out, '}');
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
static void cluster_append(struct buf *out, uint32_t leader, struct view_list members,
                           struct view_list wanted, bool is_clustered)
{
    LOCAL_BUF(replicas);
    VIEW_EACH (replica_behind, member, members) {
        if (member.node != leader) {
            replica_append(&replicas, &member);
        }
    }
    for (uint64_t node = 0; wanted.count != 0 && view_next_number(&wanted, &node);) {
        if (node != leader && !is_member(members, node)) {
            struct replica_behind_view coming = {.node = (uint32_t) node, WITH(lags, true)};
            replica_append(&replicas, &coming);
        }
    }
    buf_printf(out, ",\"cluster\":{%s\"leader\":\"" NATS_SERVER_PREFIX "%" PRIu32 "\"",
               is_clustered ? "\"name\":\"" NATS_CLUSTER_NAME "\"," : "", leader);
    if (replicas.size != 0) {
        buf_printf(out, ",\"replicas\":[%s]", buf_text(&replicas));
    }
    buf_append_byte(out, '}');
}

void jet_cluster_append(struct buf *out, struct span stream_info, bool is_clustered)
{
    struct stream_info_view info = stream_info_view(stream_info);
    cluster_append(out, info.leader, info.behind, info.nodes, is_clustered);
}

void jet_group_cluster_append(struct buf *out, struct span group_info, bool is_clustered)
{
    struct group_info_view info = group_info_view(group_info);
    if (is_clustered) {
        cluster_append(out, info.leader, info.behind, (struct view_list){0}, true);
    }
}
