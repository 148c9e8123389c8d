/* stream_entry: see the header. Owns nothing. */
#include "frontd/catalog/stream_entry.h"

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/gateways/gateway_state.h"
#include "common/gateways/jet_config.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"

int stream_entry_read(struct span message, struct catalog_stream *ret_view)
{
    struct catalog_stream_view entry;
    if (catalog_stream_view_read(message, &entry) != 0 || entry.name.size == 0 ||
        entry.log_group == 0) {
        return ERR_PROTOCOL;
    }
    struct view_list founders = entry.founders;
    struct span first; /* it leads a new stream */
    bool has_founder = view_next_bytes(&founders, &first);
    struct stream_spec_view spec = stream_spec_view(entry.spec);
    struct gateway_state state = gateway_state_of(GATEWAY_STREAM, entry.spec);
    *ret_view = (struct catalog_stream){
        .namespace_ = entry.has_namespace_ ? entry.namespace_ : span_of(NAME_NAMESPACE),
        .name = entry.name,
        .log_group = entry.log_group,
        .version = entry.version,
        .created_us = entry.created_us,
        .spec = entry.spec,
        .message = message,
        .origins = entry.origins,
        .deleted_us = entry.deleted_us,
        .home = has_founder ? catalog_replica_view(first).node : CLUSTER_FOUNDER,
        .partitions = state.partitions,
        /* The founders are the first replicas. If more were added later, `report` is set. */
        .is_replicated = entry.report != 0 || entry.founders.count > 1,
        .is_mirror = spec.has_mirror,
        .is_timers = spec.timers_of.size != 0,
        .belongs_to_queue = state.belongs_to_queue,
        .claims_memory = jet_claims_memory(entry.spec),
        .replicas = spec.replicas,
        .max_bytes = spec.max_bytes,
    };
    /* After a repair, offsets are used again: for clients, it is another stream. */
    struct span id =
        entry.repair.size != 0 ? catalog_repair_view(entry.repair).sender_id : entry.stream_id;
    return id.data != NULL && uuid_from_bytes(id, &ret_view->id) != 0 ? ERR_PROTOCOL : 0;
}
