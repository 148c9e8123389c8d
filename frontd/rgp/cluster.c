/* cluster: the nodes of the cluster and its join tokens. raftd answers. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/session/auth.h"
#include "frontd/stream/leaders.h"

/* Append how many streams each node leads, as fields of a ClusterOk. Only frontds know it. */
static void put_leads(struct frontd *frontd, struct buf *out)
{
    struct {
        uint64_t node;
        uint64_t streams;
    } counts[CLUSTER_NODES_MAX];
    size_t count = 0;
    const struct catalog_stream *stream = NULL;
    size_t cursor = 0;
    while ((stream = catalog_walk_streams(frontd->catalog, &cursor)) != NULL) {
        const struct upstream *logd =
            stream->is_replicated ? leaders_find(frontd->leaders, stream->log_group) : NULL;
        uint64_t node = logd == NULL               ? 0
                        : upstream_node(logd) != 0 ? upstream_node(logd)
                                                   : frontd->node;
        size_t at = 0;
        while (at < count && counts[at].node != node) {
            at++;
        }
        if (node != 0 && at == count && count < CLUSTER_NODES_MAX) {
            counts[count].node = node;
            counts[count++].streams = 0;
        }
        if (node != 0 && at < count) {
            counts[at].streams++;
        }
    }
    for (size_t i = 0; i < count; i++) {
        size_t item = pb_begin(out, CLUSTER_OK__LEADS);
        pb_append_varint(out, CLUSTER_LEADS__NODE, counts[i].node);
        pb_append_varint(out, CLUSTER_LEADS__STREAMS, counts[i].streams);
        pb_end(out, item);
    }
}

static void status_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != 0) {
        session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_CLUSTER_OK, false);
        return;
    }
    struct buf meta = {0};
    struct bus_message whole = *reply;
    buf_append(&meta, reply->meta);
    put_leads(request->frontd, &meta);
    whole.meta = buf_span(&meta);
    session_pass_reply(request, outcome, &whole, RAILGUN__FRAME__BODY_CLUSTER_OK, false);
    buf_release(&meta);
}

static void cluster_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_CLUSTER_OK, true);
}

/* May the role operator do this? Other operations need the role root, because whoever adds a node
 * or a certificate authority can do everything. */
static bool is_for_operators(uint64_t op)
{
    return op == RAILGUN__CLUSTER__OP__STATUS || op == RAILGUN__CLUSTER__OP__REMOVE_NODE ||
           op == RAILGUN__CLUSTER__OP__REPAIR_STREAM || op == RAILGUN__CLUSTER__OP__MOVE_STREAM ||
           op == RAILGUN__CLUSTER__OP__DRAIN_NODE || op == RAILGUN__CLUSTER__OP__UNDRAIN_NODE ||
           op == RAILGUN__CLUSTER__OP__AUTHORITIES || op == RAILGUN__CLUSTER__OP__STORE ||
           op == RAILGUN__CLUSTER__OP__CHECK_STORE;
}

static void log_change(const struct session *self, struct request *request, uint64_t op)
{
    const ProtobufCEnumValue *value =
        protobuf_c_enum_descriptor_get_value(&railgun__cluster__op__descriptor, (int) op);
    if (value != NULL && op != RAILGUN__CLUSTER__OP__STATUS && op != RAILGUN__CLUSTER__OP__TOKENS &&
        op != RAILGUN__CLUSTER__OP__AUTHORITIES && op != RAILGUN__CLUSTER__OP__STORE &&
        op != RAILGUN__CLUSTER__OP__CHECK_STORE) {
        auth_log_change(self, request, "change of the cluster", value->name);
    }
}

int handle_cluster(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct request *request = NULL;
    uint64_t op = pb_find_varint(view->body, CLUSTER__OP);
    (void) owner;
    if (!is_for_operators(op) && !auth_allows(self, view, ACCESS_ROOT)) {
        return 0;
    }
    if (op == RAILGUN__CLUSTER__OP__RECOVER && !self->is_owner &&
        (self->who.user != NULL || !limits_address_is_loopback(&self->address))) {
        return session_refuse(self, view, ERR_DENIED,
                              "a token is not enough: run it on the machine of a node, as the "
                              "node's user or with sudo");
    }
    if (repair_is_for_logd(view->body)) {
        return repair_ask_logd(self, view);
    }
    if (!to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    int result = session_query(
        self, view, op == RAILGUN__CLUSTER__OP__STATUS ? status_done : cluster_done, &request);
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    if (!repair_only_asks(view->body)) {
        log_change(self, request, op);
    }
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, view->body);
    return 0;
}
