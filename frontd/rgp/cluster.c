/* cluster: the nodes of the cluster and its join tokens. raftd answers. If it does not, the
 * answer to a status request says so. */
#include "frontd/rgp/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/daemon/waiting.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/peers.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/describe_connections.h"
#include "frontd/rgp/effect.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/to_logd.h"

enum { DETAIL_MAX = 640 }; /* the audit log cuts off the rest */
enum { PROBE_MS = 2000 };  /* a raftd that does not answer in this time counts as hung */

#define OP(name) RAILGUN__CLUSTER__OP__##name

enum {
    /* The role operator may do it. Other operations need the role root, because whoever adds a node
     * or a certificate authority can do everything. */
    FOR_OPERATORS = 1,
    ONLY_ASKS = 2, /* it is not logged */
    /* The level is raised, or the hold has ended, only when the logds and frontds know it. */
    AWAITS_EFFECT = 4,
    /* A raftd that knows no leader answers from its own catalogue, which may be behind. */
    PREFERS_LEADER = 8,
};

/* An operation without a row needs root, and is logged. */
static const uint8_t operations[] = {
    [OP(STATUS)] = FOR_OPERATORS | ONLY_ASKS,
    [OP(AUTHORITIES)] = FOR_OPERATORS | ONLY_ASKS | PREFERS_LEADER,
    [OP(STORE)] = FOR_OPERATORS | ONLY_ASKS | PREFERS_LEADER,
    [OP(STORE_KEY)] = PREFERS_LEADER,
    [OP(CHECK_STORE)] = FOR_OPERATORS | ONLY_ASKS,
    [OP(PLAN)] = FOR_OPERATORS | ONLY_ASKS,
    [OP(REMOVE_NODE)] = FOR_OPERATORS,
    [OP(KEEP_NODE)] = FOR_OPERATORS,
    [OP(DRAIN_NODE)] = FOR_OPERATORS,
    [OP(UNDRAIN_NODE)] = FOR_OPERATORS,
    [OP(MOVE_STREAM)] = FOR_OPERATORS,
    [OP(STEP_DOWN)] = FOR_OPERATORS,
    [OP(REPAIR_STREAM)] = FOR_OPERATORS,
    [OP(SET)] = FOR_OPERATORS,
    [OP(TOKENS)] = ONLY_ASKS | PREFERS_LEADER,
    [OP(STORE_LIST)] = ONLY_ASKS,
    [OP(STORE_READ)] = ONLY_ASKS,
    [OP(UPGRADE)] = AWAITS_EFFECT,
    [OP(RESUME)] = AWAITS_EFFECT,
    [OP(HOLD)] = AWAITS_EFFECT,
};

static bool op_is(uint32_t op, unsigned trait)
{
    return op < sizeof(operations) && (operations[op] & trait) != 0;
}

static struct cluster_leads_view *leads_of(struct hash64 *by_node, uint32_t node)
{
    struct cluster_leads_view *leads = hash64_get(by_node, node);
    if (leads == NULL) {
        leads = MEM_NEW(struct cluster_leads_view);
        *leads = (struct cluster_leads_view){.node = node, .has_streams = true};
        (void) hash64_put(by_node, node, leads); /* it was not in the table */
    }
    return leads;
}

/* Append a ClusterOk: `status`, and how many streams each node leads. Those with a single replica
 * are counted apart, because no other node can take them over. */
static void put_with_leads(struct frontd *frontd, struct span status, struct buf *out)
{
    struct hash64 *by_node = hash64_new();
    bool knows_leaders = !reach_is_partial(to_logd_reach(frontd->logd));
    bool knows_all = knows_leaders && catalog_is_known(frontd->catalog);
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, frontd->catalog) {
        if (!stream->is_replicated || stream_spec_view(stream->spec).replicas <= 1) {
            struct span moved = view_last_bytes(catalog_stream_view(stream->message).placement);
            leads_of(by_node, moved.size != 0 ? catalog_replica_view(moved).node : stream->home)
                ->alone++;
            continue;
        }
        const struct upstream *logd =
            knows_leaders ? leaders_find(frontd->leaders, stream->log_group) : NULL;
        if (logd != NULL && to_logd_node(frontd, logd) != 0) {
            leads_of(by_node, to_logd_node(frontd, logd))->streams++;
        } else {
            knows_all = false;
        }
    }
    /* A node whose logd this frontd has not heard must not look drained. raftd has asked it. */
    VIEW_EACH (cluster_leads, told, cluster_ok_view(status).leads) {
        struct cluster_leads_view *leads = leads_of(by_node, told.node);
        if (!knows_all && told.streams > leads->streams) {
            leads->streams = told.streams;
        }
    }
    pb_append_without(out, status, CLUSTER_OK__LEADS);
    HASH64_EACH (const struct cluster_leads_view, leads, by_node) {
        VIEW_WRITE(out, cluster_ok, .leads_view = leads);
    }
    hash64_destroy_all(&by_node);
}

/* Append the nodes as this frontd last heard of them. */
static void put_known_nodes(const struct frontd *frontd, struct buf *out)
{
    struct cluster_table *table = peers_load_nodes(buf_span(&frontd->nodes));
    if (table == NULL) {
        table = cluster_table_new();
        table->nodes[0] = (struct cluster_node){.node = (uint32_t) frontd->node};
        table->node_count = frontd->node != 0;
    }
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *node = &table->nodes[i];
        VIEW_WRITE(out, cluster_ok,
                   WITH_MESSAGE(nodes, cluster_node_info, WITH(node, node->node),
                                WITH(name, span_of(node->name)), .state = span_of("unknown"),
                                WITH(drained, node->drained != 0), WITH(zone, span_of(node->zone)),
                                .machine = span_of(node->machine)));
    }
    mem_free(table);
}

/* Append a ClusterOk which says that raftd does not answer. */
static void put_without_raftd(const struct frontd *frontd, struct buf *out)
{
    LOCAL_BUF(text);
    LOCAL_BUF(why);
    bool waits = waiting_read(frontd->settings->daemon.run_dir, "raftd-0", &why) &&
                 pb_is_text(buf_span(&why));
    buf_printf(&text, "raftd-0 of this node %s%s, so the catalogue cannot be changed from here",
               waits ? "waits: " : "is down or does not answer", waits ? buf_text(&why) : "");
    struct health_reason_view reason = {
        .kind = span_of(waits ? "daemon_not_ready" : "daemon_down"),
        .state = span_of("no quorum"),
        WITH(node, (uint32_t) frontd->node),
        .text = buf_span(&text),
        .remedy = span_of("read its log, and start it; if it hangs, check the disk, then end its "
                          "process: adminctl status shows the pid. Ask another node for the state "
                          "of the others"),
        .may_pass = true,
    };
    put_known_nodes(frontd, out);
    VIEW_WRITE(out, cluster_ok, .no_quorum = true,
               WITH_MESSAGE(health, health, .state = reason.state, .reasons_view = &reason));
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
    LOCAL_BUF(body);
    put_with_leads(request->frontd, buf_span(&meta), &body);
    struct bus_message whole = {.meta = buf_span(&body)};
    session_pass_reply(request, BUS_OK, &whole, RAILGUN__FRAME__BODY_CLUSTER_OK);
}

static void probe_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct request *request = ud;
    (void) reply;
    if (outcome == BUS_OK) {
        request->skips_absent = true;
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
    if (bus_request(upstream_link(to_raftd_own(request->frontd->raftd)), &out, PROBE_MS, probe_done,
                    request, NULL) != 0) {
        probe_done(request, BUS_FAILED, NULL);
    }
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
static void put_stream(const struct catalog *catalog, const struct cluster_view *cluster,
                       struct buf *text)
{
    struct span choice = repair_view(cluster->repair).choice;
    uint64_t log_group =
        choice.size != 0 ? catalog_replicas_view(choice).log_group : cluster->log_group;
    const struct catalog_stream *stream;
    for (size_t at = 0; log_group != 0 && (stream = catalog_walk_streams(catalog, &at)) != NULL;) {
        if (stream->log_group == log_group) {
            buf_append_text(text, " stream ");
            name_join(text, stream->namespace_, stream->name);
            return;
        }
    }
}

/* Append the nodes of a move, and the flags that say what a change may do. */
static void put_options(const struct cluster_view *cluster, struct buf *text)
{
    struct view_list nodes = cluster->nodes;
    const char *before = " to ";
    for (uint64_t node = 0; view_next_number(&nodes, &node) && text->size < DETAIL_MAX;) {
        if (node != 0) {
            buf_printf(text, "%s%" PRIu64, before, node);
            before = ",";
        }
    }
    buf_printf(text, "%s%s%s", cluster->accept_loss ? " accept_loss" : "",
               cluster->force ? " force" : "", cluster->automatic ? " automatic" : "");
}

/* A client that waits for a removal repeats its request, which cannot begin another one. */
bool cluster_is_logged(const struct cluster_view *cluster)
{
    switch (cluster->op) {
    case OP(REMOVE_NODE):
        return !cluster->again || cluster->accept_loss;
    case OP(REPAIR_STREAM): {
        uint32_t step = repair_view(cluster->repair).step;
        return step == RAILGUN__REPAIR__STEP__CHOOSE || step == RAILGUN__REPAIR__STEP__CATCH_UP ||
               step == RAILGUN__REPAIR__STEP__GIVE_UP;
    }
    case OP(SET):
        return cluster->settings.size != 0;
    default:
        return !op_is(cluster->op, ONLY_ASKS);
    }
}

static void log_change(const struct session *self, struct request *request,
                       const struct cluster_view *cluster)
{
    const ProtobufCEnumValue *op =
        protobuf_c_enum_descriptor_get_value(&railgun__cluster__op__descriptor, (int) cluster->op);
    if (op != NULL) {
        LOCAL_BUF(detail);
        buf_printf(&detail, cluster->node != 0 ? "%s node %u" : "%s", op->name, cluster->node);
        put_stream(self->frontd->catalog, cluster, &detail);
        put_options(cluster, &detail);
        put_settings(cluster->settings, &detail);
        audit_change(self, request, "change of the cluster", NULL, buf_text(&detail));
    }
}

int handle_cluster(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    struct request *request = NULL;
    struct cluster_view cluster = cluster_view(view->body);
    uint32_t op = cluster.op;
    (void) frame;
    if (op == OP(CLOSE_CONNECTION)) {
        return describe_connections_close(self, view);
    }
    if (!op_is(op, FOR_OPERATORS) && auth_require_verb(self, view, ACCESS_ROOT) != 0) {
        return FRAME_ANSWERED;
    }
    if (op == OP(RECOVER) && !self->is_owner &&
        (self->who.user != NULL || !limits_address_is_loopback(&self->address))) {
        return auth_refuse(self, view, NULL,
                           "a token is not enough: run it on the machine of a node, as the "
                           "node's user or with sudo");
    }
    uint32_t node = op == OP(REPAIR_STREAM) ? repair_view(cluster.repair).node : 0;
    if (node != 0) { /* this step of a repair is for the logd of that node (repair.proto) */
        struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_REPAIR,
                                   .meta = cluster.repair};
        return pass_to_node(self, view, node, &out, RAILGUN__FRAME__BODY_CLUSTER_OK,
                            "its logd cannot be reached");
    }
    if (op_is(op, PREFERS_LEADER) && frame_await_leader_briefly(self) != 0) {
        return ERR_AGAIN;
    }
    if (op != OP(STATUS) && !to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    request_done_fn *done = op_is(op, AWAITS_EFFECT) ? effect_answer : session_pass_answer;
    int result = session_query(self, view, op == OP(STATUS) ? status_done : done, &request);
    if (result != 0) {
        return result;
    }
    if (op == OP(STATUS)) {
        status_ask(request, view->body);
        return 0;
    }
    request->answer = RAILGUN__FRAME__BODY_CLUSTER_OK;
    if (cluster_is_logged(&cluster)) {
        log_change(self, request, &cluster);
    }
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, view->body);
    return 0;
}
