/* replicas: decides which nodes have the replicas of a stream. In BUS_CATALOG_REPLICAS the leader
 * of a stream says which replicas it adds to the group of the stream's log, and which are in it;
 * and a damaged replica asks to leave. An operator chooses their nodes with MOVE_STREAM. */
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/search.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "common/wire/pb.h"
#include "raftd/base/to_leader.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

/* May the stream do without a damaged replica? `before` has the nodes that should have one now, and
 * `nodes` the others. The reconciler then gives the stream a new replica. */
static int check_leaving(struct raftd *self, const Railgun__CatalogReplicas *request)
{
    const struct catalog *catalog = raftd_catalog(self);
    if (request->n_before != request->n_nodes + 1 || request->n_before < CATALOG_REPLICAS_USUAL) {
        return ERR_BAD_REQUEST; /* otherwise only raftd places replicas */
    }
    bool may = !catalog_is_on_hold(catalog);
    for (size_t i = 0; may && i < request->n_nodes; i++) {
        may = survey_can_take_replicas(raftd_survey(self), request->nodes[i]);
    }
    return may ? 0 : ERR_NO_QUORUM;
}

int handle_replicas(struct raftd *self, struct call *call)
{
    Railgun__CatalogReplicas *request = call->replicas;
    if (request->repair != NULL ||
        (request->n_adds != 0) + (request->n_members != 0) + (request->n_nodes != 0) != 1) {
        return ERR_BAD_REQUEST;
    }
    int error = request->n_nodes != 0 ? check_leaving(self, request) : 0;
    if (error == 0) {
        raftd_propose(self, RAFTD_COMMAND(.replicas = request), call->ticket, span_of("replicas"));
    }
    return error;
}

/* --- adminctl stream move --- */

/* Can the stream get replicas on these nodes? Returns 0, or an error with the reason. */
static int check_stream(const struct catalog *catalog, const struct catalog_stream *stream,
                        struct buf *detail)
{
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
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(raftd_catalog(self)), number);
    if (node == NULL || uuid_is_nil(&node->disk)) {
        buf_printf(detail, "there is no node %" PRIu32, number);
        return ERR_NOT_FOUND;
    }
    if (number != raftd_node(self) && !leader_link_to(raftd_bus(self), number)) {
        buf_printf(detail, "node %" PRIu32 " is down", number);
        return ERR_NO_QUORUM;
    }
    if (node->is_removing) {
        buf_printf(detail, "node %" PRIu32 " is being removed", number);
        return ERR_NO_QUORUM;
    }
    return 0;
}

/* A node that has a replica already may keep it. */
static int check_space(const struct reports *reports, const struct catalog_stream *stream,
                       uint32_t number, struct buf *detail)
{
    struct stream_state state;
    if (reports == NULL) {
        return 0;
    }
    reports_stream(reports, stream, &state);
    if (!search_u32(state.voters.nodes, state.voters.count, number) &&
        reports_lacks_space(reports, number, state.bytes - state.uploaded_bytes)) {
        buf_printf(detail, "the disk of node %" PRIu32 " is too full for it", number);
        return ERR_NO_QUORUM;
    }
    return 0;
}

static int check_machines(const struct cluster_table *table, const Railgun__Cluster *request,
                          struct buf *detail)
{
    for (size_t i = 0; i < request->n_nodes; i++) {
        const struct cluster_node *node = cluster_table_find(table, request->nodes[i]);
        for (size_t k = 0; k < i; k++) {
            if (cluster_share_machine(cluster_table_find(table, request->nodes[k]), node)) {
                buf_printf(detail,
                           "nodes: %" PRIu32 " and %" PRIu32
                           " are both on the machine %s, which gets only one replica",
                           request->nodes[k], node->node, node->machine);
                return ERR_BAD_REQUEST;
            }
        }
    }
    return 0;
}

/* Has the stream one replica only because the nodes are on too few machines? */
static bool awaits_machines(const struct catalog *catalog, const struct catalog_stream *stream)
{
    uint32_t nodes[CATALOG_REPLICAS_MAX];
    const struct cluster_table *table = catalog_nodes(catalog);
    return table != NULL && cluster_machines(table, NULL) < CATALOG_REPLICAS_USUAL &&
           stream_wanted_nodes(stream, nodes) == 1 && catalog_stream_replicas_due(stream) > 1;
}

/* A stream can get more replicas this way, or three in place of five, but never only one. */
static int check_nodes(struct raftd *self, const struct catalog_stream *stream,
                       const Railgun__Cluster *request, struct buf *detail)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self));
    size_t count = request->n_nodes;
    bool is_valid = count % 2 == 1 && count <= CATALOG_REPLICAS_MAX &&
                    (count > 1 || catalog_stream_replicas_due(stream) == 1 ||
                     awaits_machines(raftd_catalog(self), stream));
    for (size_t i = 0; is_valid && i < count; i++) {
        is_valid = !search_u32(request->nodes, i, request->nodes[i]);
    }
    if (!is_valid) {
        buf_printf(detail, "nodes: give three different ones, or five; one only for a stream that "
                           "was created with one replica");
        return ERR_BAD_REQUEST;
    }
    int error = check_machines(table, request, detail);
    for (size_t i = 0; i < count && error == 0; i++) {
        error = check_node(self, request->nodes[i], detail);
    }
    for (size_t i = 0; i < count && error == 0; i++) {
        error = check_space(survey_reports(raftd_survey(self)), stream, request->nodes[i], detail);
    }
    return error;
}

int handle_move(struct raftd *self, struct call *call)
{
    const Railgun__Cluster *request = call->cluster;
    const struct catalog *catalog = raftd_catalog(self);
    const struct catalog_stream *stream = catalog_find_log_group(catalog, request->log_group);
    uint32_t now[CATALOG_REPLICAS_MAX];
    int error = check_stream(catalog, stream, &call->detail);
    error = error != 0 || request->automatic ? error
                                             : check_nodes(self, stream, request, &call->detail);
    if (error != 0) {
        return error;
    }
    if (request->automatic && (stream->placement == NULL || !stream->placement->is_manual)) {
        LOCAL_BUF(meta);
        pb_append_varint(&meta, CLUSTER_OK__UNCHANGED, 1);
        handle_cluster_answer(self, call->ticket, buf_span(&meta));
        return 0;
    }
    Railgun__CatalogReplicas replicas = {MESSAGE(catalog_replicas),
                                         WITH(log_group, request->log_group),
                                         .n_nodes = request->n_nodes, .nodes = request->nodes};
    if (request->automatic) {
        replicas.n_before = replicas.n_nodes = stream_wanted_nodes(stream, now);
        replicas.before = replicas.nodes = now;
    }
    replicas.has_manual = true;
    replicas.manual = !request->automatic;
    /* if raftd_propose fails, it has answered with the error */
    (void) raftd_propose(self, RAFTD_COMMAND(.replicas = &replicas), call->ticket,
                         span_of("replicas"));
    return 0;
}

/* --- another leader --- */

static bool may_lead(struct raftd *self, const Railgun__Cluster *request, uint32_t number)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(raftd_catalog(self)), number);
    return search_u32(request->nodes, request->n_nodes, number) && node != NULL &&
           node->drained == 0 && !node->is_removing;
}

/* The successor comes first in the placement, so the stream does not return. The placement is
 * rotated, so that each replica gets its turn. */
int handle_step_down(struct raftd *self, struct call *call)
{
    const Railgun__Cluster *request = call->cluster;
    const struct catalog *catalog = raftd_catalog(self);
    const struct catalog_stream *stream = catalog_find_log_group(catalog, request->log_group);
    uint32_t before[CATALOG_REPLICAS_MAX];
    uint32_t nodes[CATALOG_REPLICAS_MAX];
    int error = check_stream(catalog, stream, &call->detail);
    if (error != 0) {
        return error;
    }
    unsigned count = stream_wanted_nodes(stream, before);
    unsigned next = 0;
    while (next < count && (count == 1 || !may_lead(self, request, before[next]))) {
        next++;
    }
    if (next == count) {
        return call_refuse(call, ERR_NO_QUORUM, "no other replica can lead now");
    }
    for (unsigned i = 0; i < count; i++) {
        nodes[i] = before[(next + i) % count];
    }
    Railgun__CatalogReplicas replicas = {MESSAGE(catalog_replicas),
                                         WITH(log_group, request->log_group),
                                         WITH(ended_term, request->term),
                                         .n_nodes = count,
                                         .nodes = nodes,
                                         .n_before = count,
                                         .before = before};
    /* if raftd_propose fails, it has answered with the error */
    (void) raftd_propose(self, RAFTD_COMMAND(.replicas = &replicas), call->ticket,
                         span_of("replicas"));
    return 0;
}
