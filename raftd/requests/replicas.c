/* replicas: decides which nodes have the replicas of a stream. In BUS_CATALOG_REPLICAS the leader
 * of a stream says which replicas it adds to the group of the stream's log, and which are in it. An
 * operator chooses their nodes with MOVE_STREAM. */
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/wire/scan.h"
#include "raftd/base/to_leader.h"
#include "raftd/base/raftd.h"

void handle_replicas_reply(struct raftd *self, uint64_t ticket,
                           const struct catalog_outcome *outcome)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS};
    if (outcome->error != 0) {
        handle_refuse(self, ticket, outcome->error, outcome->detail);
        return;
    }
    (void) bus_reply(raftd_bus(self), ticket, &out); /* the sender may be gone */
}

void handle_replicas(struct raftd *self, const struct bus_message *message)
{
    Railgun__CatalogReplicas *request = NULL;
    int error = SCAN_UNPACK(message->meta, railgun__catalog_replicas, &request);
    if (error == 0 && (request->n_adds != 0) + (request->n_members != 0) != 1) {
        error = ERR_BAD_REQUEST;
    }
    if (error == 0 && (request->n_nodes != 0 || request->repair != NULL)) {
        error = ERR_BAD_REQUEST; /* only raftd places replicas */
    }
    if (error != 0) {
        handle_refuse(self, message->ticket, error, NULL);
    } else {
        Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
        command.replicas = request;
        /* if raftd_propose fails, it has answered with the error */
        (void) raftd_propose(self, &command, message->ticket, span_of("replicas"));
    }
    SCAN_FREE(&request);
}

/* --- adminctl stream move --- */

/* Can the stream get replicas on these nodes? Returns 0, or an error with the reason. */
static int check_stream(const struct catalog *catalog, const Railgun__Cluster *request,
                        struct buf *detail)
{
    const struct catalog_stream *stream;
    size_t at = 0;
    do {
        stream = catalog_next_stream(catalog, &at);
    } while (stream != NULL && stream->log_group != request->log_group);
    if (stream == NULL || stream->deleted_us != 0) {
        buf_printf(detail, "the stream was deleted");
        return ERR_NOT_FOUND;
    }
    if (catalog_is_on_hold(catalog)) {
        buf_printf(detail, "the cluster is on hold: first run `adminctl cluster resume`");
        return ERR_READ_ONLY;
    }
    if (stream->placement != NULL && stream->placement->repair.is_pending) {
        buf_printf(detail, "its repair is not done: run `adminctl stream repair` again");
        return ERR_NO_QUORUM;
    }
    return 0;
}

static int check_node(struct raftd *self, uint32_t number, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    const struct cluster_node *node = nodes != NULL ? cluster_table_find(nodes, number) : NULL;
    if (node == NULL || uuid_is_nil(&node->disk)) {
        buf_printf(detail, "there is no node %" PRIu32, number);
        return ERR_NOT_FOUND;
    }
    if (number != catalog_node(raftd_catalog(self)) && !leader_link_to(raftd_bus(self), number)) {
        buf_printf(detail, "node %" PRIu32 " is down", number);
        return ERR_NO_QUORUM;
    }
    return 0;
}

int handle_move(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                struct buf *detail)
{
    Railgun__CatalogReplicas replicas = RAILGUN__CATALOG_REPLICAS__INIT;
    Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
    const uint32_t *nodes = request->nodes;
    if (request->n_nodes != CATALOG_REPLICAS_USUAL || nodes[0] == nodes[1] || nodes[0] == nodes[2] ||
        nodes[1] == nodes[2]) {
        buf_printf(detail, "nodes: give three different ones");
        return ERR_BAD_REQUEST;
    }
    int error = check_stream(raftd_catalog(self), request, detail);
    for (size_t i = 0; i < request->n_nodes && error == 0; i++) {
        error = check_node(self, nodes[i], detail);
    }
    if (error != 0) {
        return error;
    }
    replicas.has_log_group = 1;
    replicas.log_group = request->log_group;
    replicas.n_nodes = request->n_nodes;
    replicas.nodes = request->nodes;
    command.replicas = &replicas;
    /* if raftd_propose fails, it has answered with the error */
    (void) raftd_propose(self, &command, ticket, span_of("replicas"));
    return 0;
}
