/* cluster: the nodes of the cluster and its join tokens. raftd answers. If it does not, the
 * answer to a status request says so. */
#include "frontd/rgp/handle.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/daemon/waiting.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/repair.view.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/describe_connections.h"
#include "frontd/rgp/effect.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/to_logd.h"

enum { DETAIL_MAX = 640 }; /* the audit log cuts off the rest */
enum { PROBE_MS = 2000 };  /* a raftd that does not answer in this time counts as hung */

/* Append how many streams each node leads, as fields of a ClusterOk. */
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
        VIEW_WRITE(out, cluster_ok,
                   WITH_MESSAGE(leads, cluster_leads, WITH(node, (uint32_t) counts[i].node),
                                WITH(streams, (uint32_t) counts[i].streams)));
    }
}

/* Append the nodes as this frontd last heard of them. */
static void put_known_nodes(const struct frontd *frontd, struct buf *out)
{
    struct span message = pb_find_bytes(buf_span(&frontd->nodes), CATALOG_CHANGES__CLUSTER);
    struct cluster_table *table = message.size != 0 ? cluster_table_load(message) : NULL;
    if (table == NULL) {
        table = cluster_table_new();
        table->nodes[0] = (struct cluster_node){.node = (uint32_t) frontd->node};
        table->node_count = frontd->node != 0;
    }
    for (size_t i = 0; i < table->node_count; i++) {
        size_t info = pb_begin(out, CLUSTER_OK__NODES);
        VIEW_WRITE(out, cluster_node_info, WITH(node, table->nodes[i].node),
                   WITH(name, span_of(table->nodes[i].name)), WITH(state, span_of("unknown")),
                   WITH(zone, span_of(table->nodes[i].zone)));
        pb_append_varint(out, CLUSTER_NODE_INFO__DRAINED, table->nodes[i].drained != 0);
        pb_end(out, info);
    }
    mem_free(table);
}

/* Append a ClusterOk which says that raftd does not answer. */
static void put_without_raftd(const struct frontd *frontd, struct buf *out)
{
    static const char state[] = "no quorum";
    LOCAL_BUF(why);
    bool waits = waiting_read(frontd->settings->daemon.run_dir, "raftd-0", &why) &&
                 pb_is_text(buf_span(&why));
    put_known_nodes(frontd, out);
    pb_append_varint(out, CLUSTER_OK__NO_QUORUM, 1);
    size_t health = pb_begin(out, CLUSTER_OK__HEALTH);
    pb_append_bytes(out, HEALTH__STATE, span_of(state));
    size_t reason = pb_begin(out, HEALTH__REASONS);
    VIEW_WRITE(out, health_reason, WITH(kind, span_of(waits ? "daemon_not_ready" : "daemon_down")),
               WITH(state, span_of(state)), WITH(node, (uint32_t) frontd->node));
    size_t text = pb_begin(out, HEALTH_REASON__TEXT);
    buf_printf(out, "raftd-0 of this node %s%s, so the catalogue cannot be changed from here",
               waits ? "waits: " : "is down or does not answer", waits ? buf_text(&why) : "");
    pb_end(out, text);
    VIEW_WRITE(
        out, health_reason,
        WITH(remedy, span_of("read its log, and start it; if it hangs, end its process: adminctl "
                             "status shows the pid. Ask another "
                             "node for the state of the others")),
        .may_pass = true);
    pb_end(out, reason);
    pb_end(out, health);
}

static void status_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    LOCAL_BUF(meta);
    if (request->session == NULL) {
        return;
    }
    if (outcome == BUS_OK && reply->status == 0) {
        buf_append(&meta, reply->meta);
    } else {
        put_without_raftd(request->frontd, &meta);
    }
    if (!reach_is_partial(to_logd_reach(request->frontd->logd))) { /* otherwise raftd has */
        put_leads(request->frontd, &meta);
    }
    struct bus_message whole = {.meta = buf_span(&meta)};
    session_pass_reply(request, BUS_OK, &whole, RAILGUN__FRAME__BODY_CLUSTER_OK, false);
}

static void probe_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct request *request = ud;
    (void) reply;
    if (outcome == BUS_OK) {
        to_raftd_ask(request->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER,
                     buf_span(&request->keep));
    } else {
        status_done(request, outcome, NULL);
        frontd_request_end(request->frontd, request);
    }
}

/* raftd may need some seconds to ask all nodes. So first find out whether it answers at all. */
static void status_ask(struct request *request, struct span body)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_STATUS};
    buf_append(&request->keep, body);
    if (bus_request(upstream_link(to_raftd_upstream(request->frontd->raftd)), &out, PROBE_MS,
                    probe_done, request, NULL) != 0) {
        probe_done(request, BUS_FAILED, NULL);
    }
}

static void cluster_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_CLUSTER_OK, true);
}

/* The level is raised, or the hold has ended, only when the logds and frontds know it. */
static void mode_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    effect_answer(request, outcome, reply, RAILGUN__FRAME__BODY_CLUSTER_OK, CLUSTER_OK__REVISION);
}

static request_done_fn *done_of(uint64_t op)
{
    if (op == RAILGUN__CLUSTER__OP__UPGRADE || op == RAILGUN__CLUSTER__OP__RESUME) {
        return mode_done;
    }
    return op == RAILGUN__CLUSTER__OP__STATUS ? status_done : cluster_done;
}

/* May the role operator do this? Other operations need the role root, because whoever adds a node
 * or a certificate authority can do everything. */
static bool is_for_operators(uint64_t op)
{
    return op == RAILGUN__CLUSTER__OP__STATUS || op == RAILGUN__CLUSTER__OP__REMOVE_NODE ||
           op == RAILGUN__CLUSTER__OP__REPAIR_STREAM || op == RAILGUN__CLUSTER__OP__MOVE_STREAM ||
           op == RAILGUN__CLUSTER__OP__DRAIN_NODE || op == RAILGUN__CLUSTER__OP__UNDRAIN_NODE ||
           op == RAILGUN__CLUSTER__OP__AUTHORITIES || op == RAILGUN__CLUSTER__OP__STORE ||
           op == RAILGUN__CLUSTER__OP__CHECK_STORE || op == RAILGUN__CLUSTER__OP__PLAN ||
           op == RAILGUN__CLUSTER__OP__SET || op == RAILGUN__CLUSTER__OP__KEEP_NODE;
}

/* Append the fields of a ClusterSettings to a text. */
static void put_settings(struct span settings, struct buf *text)
{
    struct pb_field field;
    while (pb_next(&settings, &field) == 1 && text->size < DETAIL_MAX) {
        const ProtobufCFieldDescriptor *known = protobuf_c_message_descriptor_get_field(
            &railgun__cluster_settings__descriptor, field.number);
        if (known != NULL) {
            buf_printf(text, " %s=%" PRIu64, known->name, field.value);
        }
    }
}

/* Append the name of the stream that is moved or repaired. */
static void put_stream(const struct catalog *catalog, struct span body, struct buf *text)
{
    struct span choice = repair_view(cluster_view(body).repair).choice;
    uint64_t log_group =
        choice.size != 0 ? catalog_replicas_view(choice).log_group : cluster_view(body).log_group;
    const struct catalog_stream *stream;
    for (size_t at = 0; log_group != 0 && (stream = catalog_walk_streams(catalog, &at)) != NULL;) {
        if (stream->log_group == log_group) {
            buf_append_text(text, " stream ");
            buf_append(text, stream->namespace_);
            buf_append_byte(text, '/');
            buf_append(text, stream->name);
            return;
        }
    }
}

/* Append the nodes of a move, and the flags that say what a change may do. */
static void put_options(struct span body, struct buf *text)
{
    struct pb_field field;
    const char *before = " to ";
    while (pb_next(&body, &field) == 1 && text->size < DETAIL_MAX) {
        if (field.type != PB_VARINT || field.value == 0) {
            continue;
        }
        if (field.number == CLUSTER__NODES) {
            buf_printf(text, "%s%" PRIu64, before, field.value);
            before = ",";
        }
        buf_append_text(text, field.number == CLUSTER__AUTOMATIC     ? " automatic"
                              : field.number == CLUSTER__ACCEPT_LOSS ? " accept_loss"
                              : field.number == CLUSTER__FORCE       ? " force"
                                                                     : "");
    }
}

static void log_change(const struct session *self, struct request *request, uint64_t op,
                       struct span body)
{
    const ProtobufCEnumValue *value =
        protobuf_c_enum_descriptor_get_value(&railgun__cluster__op__descriptor, (int) op);
    if (value != NULL && op != RAILGUN__CLUSTER__OP__STATUS && op != RAILGUN__CLUSTER__OP__TOKENS &&
        op != RAILGUN__CLUSTER__OP__AUTHORITIES && op != RAILGUN__CLUSTER__OP__STORE &&
        op != RAILGUN__CLUSTER__OP__STORE_LIST && op != RAILGUN__CLUSTER__OP__STORE_READ &&
        op != RAILGUN__CLUSTER__OP__CHECK_STORE && op != RAILGUN__CLUSTER__OP__PLAN &&
        (op != RAILGUN__CLUSTER__OP__SET || cluster_view(body).settings.size != 0)) {
        LOCAL_BUF(detail);
        uint64_t node = cluster_view(body).node;
        buf_printf(&detail, node != 0 ? "%s node %u" : "%s", value->name, (unsigned) node);
        put_stream(self->frontd->catalog, body, &detail);
        put_options(body, &detail);
        put_settings(cluster_view(body).settings, &detail);
        audit_change(self, request, "change of the cluster", NULL, buf_text(&detail));
    }
}

/* A client that waits for a removal repeats its request, which cannot begin another one. */
static bool only_waits(uint64_t op, struct span body)
{
    return op == RAILGUN__CLUSTER__OP__REMOVE_NODE && cluster_view(body).again == 1 &&
           !cluster_view(body).accept_loss;
}

int handle_cluster(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct request *request = NULL;
    uint64_t op = cluster_view(view->body).op;
    (void) owner;
    if (op == RAILGUN__CLUSTER__OP__CLOSE_CONNECTION) {
        return describe_connections_close(self, view);
    }
    if (!is_for_operators(op) && !auth_allows(self, view, ACCESS_ROOT)) {
        return 0;
    }
    /* raftd reads only the low 32 bits */
    if ((uint32_t) op == RAILGUN__CLUSTER__OP__RECOVER && !self->is_owner &&
        (self->who.user != NULL || !limits_address_is_loopback(&self->address))) {
        return auth_deny(self, view, NULL,
                         "a token is not enough: run it on the machine of a node, as the "
                         "node's user or with sudo");
    }
    if (repair_is_for_logd(view->body)) {
        return repair_ask_logd(self, view);
    }
    if (op != RAILGUN__CLUSTER__OP__STATUS && !to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    int result = session_query(self, view, done_of(op), &request);
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    if (op == RAILGUN__CLUSTER__OP__STATUS) {
        status_ask(request, view->body);
        return 0;
    }
    if (!repair_only_asks(view->body) && !only_waits(op, view->body)) {
        log_change(self, request, op, view->body);
    }
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, view->body);
    return 0;
}
