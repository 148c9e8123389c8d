/* drain: the parts of BUS_CATALOG_CLUSTER that drain, undrain and remove a node. The
 * catalogue only says that a node is drained; its daemons then hand over what they lead.
 *
 * A drain or a removal must not cost a majority. So it is decided on reports that were collected
 * after the request, and only while no other change of the nodes is on its way into the catalogue.
 * A client that is told to wait sends its request again. */
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/report.view.h"
#include "common/wire/scan.h"
#include "common/wire/stamp.view.h"
#include "raftd/base/changes.h"
#include "raftd/base/to_leader.h"
#include "raftd/health/spare.h"
#include "raftd/cluster/quorum.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"
#include "raftd/leader/reconciler.h"
#include "raftd/store/claim.h"
#include "raftd/store/object_store.h"

enum { NEEDED_BY_MAX = 20 };

static const char KEY[] = "cluster";

struct asker {
    struct raftd *raftd;
    struct buf meta;
    struct bus_message message; /* its meta is the buffer above */
};

/* Returns 0, or ERR_NOT_FOUND with the reason in `detail`. */
static int find_node(const struct raftd *self, uint32_t number, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    if (nodes != NULL ? cluster_table_find(nodes, number) != NULL : number == CLUSTER_FOUNDER) {
        return 0;
    }
    buf_printf(detail, "there is no node %" PRIu32, number);
    return ERR_NOT_FOUND;
}

/* The cluster may have removed a node by itself before the operator asks for that. */
static bool was_member(const struct raftd *self, uint32_t number)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    return nodes != NULL && number >= CLUSTER_FOUNDER && number < nodes->next_node;
}

static bool is_removing(struct raftd *self, uint32_t number)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(raftd_catalog(self)), number);
    return node != NULL && node->is_removing;
}

static void answer_waiting(struct raftd *self, uint64_t ticket, struct span reason, bool goes_on)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, cluster_ok, WITH(waiting, reason), WITH(removing, goes_on));
    handle_cluster_answer(self, ticket, buf_span(&meta));
}

/* --- drain --- */

/* Append the streams that nobody can use while this node is down, as fields of a ClusterOk. */
static void put_needed_by(struct raftd *self, uint32_t node, struct buf *out)
{
    const struct reports *reports = survey_reports(raftd_survey(self));
    const struct catalog_stream *stream;
    uint64_t count = 0;
    for (size_t at = 0;
         reports != NULL && (stream = catalog_next_stream(raftd_catalog(self), &at)) != NULL;) {
        if (stream->deleted_us == 0 && spare_is_needed(reports, stream, node) &&
            count++ < NEEDED_BY_MAX) {
            pb_append_bytes(out, CLUSTER_OK__NEEDED_BY, span_of(stream->key));
        }
    }
    pb_append_varint(out, CLUSTER_OK__NEEDED_BY_COUNT, count);
}

/* The epoch of this node's raftd; 0: it is down. */
static uint64_t epoch_of(struct raftd *self, uint32_t node)
{
    const struct bus_link *link = leader_link_to(raftd_bus(self), node);
    return node == raftd_node(self) ? bus_epoch(raftd_bus(self))
           : link != NULL           ? bus_link_epoch(link)
                                    : 0;
}

static int drain(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                 struct buf *detail)
{
    Railgun__ClusterCommand change = {MESSAGE(cluster_command), WITH(drain_node, request->node)};
    bool is_drain = request->op == RAILGUN__CLUSTER__OP__DRAIN_NODE;
    LOCAL_BUF(meta);
    LOCAL_BUF(answer);
    if (is_drain) {
        put_needed_by(self, request->node, &meta);
    }
    if (catalog_nodes(raftd_catalog(self)) == NULL) { /* it has nothing to hand over */
        handle_cluster_answer(self, ticket, buf_span(&meta));
        return 0;
    }
    change.has_drained = is_drain;
    change.drained = request->until_start ? epoch_of(self, request->node) : CLUSTER_DRAINED;
    if (is_drain && change.drained == 0) {
        buf_append_text(detail, "this node is down");
        return ERR_NOT_FOUND;
    }
    VIEW_WRITE(&answer, kept_result, .reply = buf_span(&meta));
    raftd_propose(self,
                  RAFTD_COMMAND(.cluster = &change, .has_answer = is_drain,
                                .answer = binary_of(answer.data, answer.size)),
                  ticket, span_of(KEY));
    return 0;
}

/* --- remove --- */

/* How many streams whose replicas are changing have one on this node. *ret_is_needed: one of them
 * cannot go on without the node. */
static uint64_t count_moving(const struct catalog *catalog, const struct reports *reports,
                             uint32_t node, bool *ret_is_needed)
{
    uint64_t count = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        const struct catalog_placement *placement = stream->placement;
        bool has_node = false;
        for (unsigned i = 0;
             placement != NULL && !placement->is_settled && i < placement->member_count; i++) {
            has_node = has_node || placement->members[i].node == node;
        }
        count += has_node;
        *ret_is_needed = *ret_is_needed || (has_node && spare_is_needed(reports, stream, node));
    }
    return count;
}

/* Let the reconciler move the replicas of a running node to others, as far as there are any. The
 * node is drained, so that it gets no new ones, and so that no other node may stop meanwhile. A
 * node that is down goes at once, unless its streams are changing. Returns false if there is
 * nothing to wait for; otherwise the request is answered. */
static bool moves_first(struct raftd *self, const struct reports *reports, uint32_t node,
                        uint64_t ticket)
{
    const struct report *report = reports_find(reports, node);
    bool is_needed = false;
    uint64_t left = count_moving(raftd_catalog(self), reports, node, &is_needed);
    struct daemon_report_view logd;
    /* Only logd knows whether it has records that the object store has lost. */
    bool is_unsure =
        report_lacks_logd(report) && object_store_has_key(claim_store(raftd_claim(self)));
    if (report->logd == REPORT_LOGD_DOWN && ((left == 0 && !is_unsure) || is_needed)) {
        return false;
    }
    left += reconciler_empty(raftd_reconciler(self), node);
    bool has_moved = left == 0;
    if (has_moved && report_find_daemon(report, span_of("logd-0"), &logd)) {
        left = daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__LEAVING);
    }
    bool waits = left != 0 || is_unsure;
    if (waits && !is_removing(self, node)) {
        Railgun__ClusterCommand change = {MESSAGE(cluster_command), WITH(drain_node, node),
                                          WITH(drained, CLUSTER_DRAINED), WITH(removing, true)};
        /* Nobody has ticket 0: it only makes other requests wait for this command. If that cannot
         * be proposed, the client asks again. */
        raftd_propose(self, RAFTD_COMMAND(.cluster = &change), 0, span_of(KEY));
    }
    if (left != 0) {
        LOCAL_BUF(text);
        buf_printf(&text, "node %" PRIu32 " is drained, and has %" PRIu64 " replica%s %s", node,
                   left, left == 1 ? "" : "s",
                   has_moved ? "with records to find in the object store first" : "left to move");
        answer_waiting(self, ticket, buf_span(&text), true);
    } else if (is_unsure) {
        answer_waiting(self, ticket,
                       span_of("the node's logd does not answer, and may have records to find in "
                               "the object store first. If its disk is lost, stop the node"),
                       true);
    }
    return waits;
}

static int remove_node(struct raftd *self, const struct bus_message *message,
                       const Railgun__Cluster *request, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    if (!request->accept_loss && catalog_needs_node(raftd_catalog(self), request->node, detail)) {
        return ERR_UNSUPPORTED;
    }
    if (nodes == NULL || nodes->node_count == 1) {
        buf_append_text(detail, "it is the only node");
        return ERR_UNSUPPORTED;
    }
    if (!quorum_can_spare(raftd_quorum(self), request->node)) {
        buf_printf(detail, "the others would have no majority: start the nodes that are down, or "
                           "remove those first");
        return ERR_NO_QUORUM;
    }
    if (request->node == raftd_node(self) && quorum_hand_over(raftd_quorum(self))) {
        leader_set(raftd_leader(self), 0, false);
        raftd_pass_on(self, message); /* the next leader removes this node */
        return 0;
    }
    raftd_propose(self, RAFTD_CLUSTER_COMMAND(WITH(remove_node, request->node)), message->ticket,
                  span_of(KEY));
    return 0;
}

/* Of two nodes, only one votes, and so leads. The vote does not pass to the other one. */
static bool is_voter_of_two(struct raftd *self, const struct reports *reports, uint32_t node)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    return nodes != NULL && nodes->node_count == 2 && reports->voters.count <= 1 &&
           node == raftd_node(self);
}

/* --- both --- */

static int decide(struct raftd *self, const struct reports *reports,
                  const struct bus_message *message, const Railgun__Cluster *request,
                  struct buf *detail)
{
    bool removes = request->op == RAILGUN__CLUSTER__OP__REMOVE_NODE;
    bool is_forced = removes ? request->accept_loss : request->force;
    int error = find_node(self, request->node, detail);
    if (error != 0 && (request->again || (removes && was_member(self, request->node)))) {
        handle_cluster_answer(self, message->ticket, (struct span){0}); /* it was removed */
        return 0;
    }
    /* A removal drains the node with a command that belongs to no request. */
    if (error == 0 && removes) {
        error = changes_check(raftd_changes(self), message->ticket);
    }
    if (error != 0) {
        return error;
    }
    if (request->again && !is_removing(self, request->node)) {
        buf_append_text(detail, "its removal was cancelled");
        return ERR_DIFFERS;
    }
    if (removes && is_voter_of_two(self, reports, request->node)) {
        buf_append_text(detail, "of two nodes only one votes on the catalogue, and it is this one. "
                                "Let a third node join first (`adminctl cluster token`), or remove "
                                "the other node instead");
        return ERR_UNSUPPORTED;
    }
    enum spare spare =
        is_forced ? SPARE_YES
                  : spare_node(raftd_catalog(self), reports, request->node, removes, detail);
    if (spare == SPARE_NO || (spare == SPARE_SOON && !request->can_wait)) {
        return ERR_NO_QUORUM;
    }
    if (removes && !is_forced && request->can_wait && !catalog_is_on_hold(raftd_catalog(self)) &&
        reports_find(reports, request->node) != NULL &&
        moves_first(self, reports, request->node, message->ticket)) {
        return 0;
    }
    if (spare == SPARE_SOON) {
        answer_waiting(self, message->ticket, buf_span(detail), is_removing(self, request->node));
        return 0;
    }
    return removes ? remove_node(self, message, request, detail)
                   : drain(self, request, message->ticket, detail);
}

static void on_reports(void *ud, const struct reports *reports)
{
    struct asker *asker = ud;
    struct raftd *self = asker->raftd;
    LOCAL_MESSAGE(Railgun__Cluster, request);
    LOCAL_BUF(detail);
    int error = 0;
    if (reports != NULL && raftd_leads(self) && raftd_is_pending(self, span_of(KEY))) {
        survey_ask(raftd_survey(self), on_reports, asker);
        return;
    }
    if (reports != NULL && (!raftd_leads(self) || raftd_hands_over(self))) {
        raftd_pass_on(self, &asker->message);
    } else if (reports != NULL) {
        error = SCAN_UNPACK(asker->message.meta, railgun__cluster, &request);
        error = error != 0 ? error : decide(self, reports, &asker->message, request, &detail);
    }
    if (error != 0) {
        handle_refuse(self, asker->message.ticket, error,
                      detail.size != 0 ? buf_text(&detail) : NULL);
    }
    buf_release(&asker->meta);
    mem_free(asker);
}

int handle_stop_node(struct raftd *self, struct call *call)
{
    const struct bus_message *message = call->message;
    struct asker *asker = MEM_NEW(struct asker);
    asker->raftd = self;
    buf_append(&asker->meta, message->meta);
    asker->message = (struct bus_message){.type = message->type,
                                          .meta = buf_span(&asker->meta),
                                          .ticket = message->ticket,
                                          .deadline_ms = message->deadline_ms,
                                          .is_request = true};
    survey_ask(raftd_survey(self), on_reports, asker);
    return 0;
}

int handle_undrain(struct raftd *self, struct call *call)
{
    if (find_node(self, call->cluster->node, &call->detail) != 0) {
        return ERR_NOT_FOUND;
    }
    if (call->cluster->op == RAILGUN__CLUSTER__OP__KEEP_NODE &&
        !is_removing(self, call->cluster->node) && !raftd_is_pending(self, span_of(KEY))) {
        LOCAL_BUF(meta); /* a node that is only drained stays so */
        pb_append_varint(&meta, CLUSTER_OK__UNCHANGED, 1);
        handle_cluster_answer(self, call->ticket, buf_span(&meta));
        return 0;
    }
    return drain(self, call->cluster, call->ticket, &call->detail);
}
