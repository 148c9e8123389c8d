/* status: the STATUS of BUS_CATALOG_CLUSTER: the nodes, and the health of the cluster. The
 * answer always comes from reports that were collected after the request. The leader gives it. If
 * there is none, or it does not answer, this node does. It also does while the level is old,
 * because a leader of release 0.5.0 does not know that this node waits. */
#include "raftd/requests/handle.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/report.view.h"
#include "raftd/base/level.h"
#include "raftd/join/hosts.h"
#include "raftd/base/to_leader.h"
#include "raftd/health/health.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

enum { LEADER_MS = SURVEY_ROUND_MS_MAX + 500 };

struct asker {
    struct raftd *raftd;
    uint64_t ticket;
    bool with_daemons;
};

static const char *state_of(struct raftd *raftd, const struct reports *reports,
                            const struct report *report)
{
    return report->is_up                                                     ? "up"
           : membership_is_refused_by(raftd_membership(raftd), report->node) ? "refuses this node"
           : reports_reach(reports, report->node, span_of("raftd-0"))        ? "link cut"
           : health_has_catalog_leader(reports)                              ? "down"
                                                                             : "unknown";
}

static void put_daemons(const struct report *report, struct buf *out)
{
    struct daemon_report_view daemon;
    for (struct view_list rest = report_daemons(report); report_next_daemon(&rest, &daemon);) {
        struct daemon_info_view info = {.daemon = daemon.daemon,
                                        .state = daemon.state,
                                        .detail = daemon.detail,
                                        .version = daemon.version,
                                        .pid = daemon.pid,
                                        .uptime_ms = daemon.uptime_ms,
                                        .rss_bytes = daemon.rss_bytes,
                                        .http = daemon.http};
        VIEW_WRITE(out, cluster_node_info, .daemons_view = &info, .disk_bytes = daemon.disk_bytes,
                   .disk_used = daemon.disk_used);
    }
}

static void put_node(struct raftd *raftd, const struct reports *reports,
                     const struct report *report, bool with_daemons, struct buf *out)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(raftd_catalog(raftd)), report->node);
    struct cluster_node alone = {0};
    if (node == NULL) {
        hosts_name(alone.name);
        (void) snprintf(alone.machine, sizeof(alone.machine), "%s",
                        membership_machine(raftd_membership(raftd)));
        membership_get_gateways(raftd_membership(raftd), &alone);
        node = &alone;
    }
    size_t info = pb_begin(out, CLUSTER_OK__NODES);
    VIEW_WRITE(out, cluster_node_info, WITH(node, report->node), WITH(name, span_of(node->name)),
               WITH(state, span_of(state_of(raftd, reports, report))));
    if (node->port != 0) {
        VIEW_WRITE(out, cluster_node_info, WITH(host, span_of(node->host)),
                   WITH(cluster_port, node->port), WITH(joined_us, node->joined_us));
    }
    VIEW_WRITE(out, cluster_node_info, .votes = raftd_votes(raftd, report->node),
               .leads_catalog =
                   report->node == reports->leader && health_has_catalog_leader(reports),
               .drained = report->is_drained, .removing = node->is_removing);
    VIEW_WRITE(out, cluster_node_info, .zone = span_of(node->zone),
               .machine = span_of(node->machine), .client = span_of(node->client),
               .nats = span_of(node->nats), .kafka = span_of(node->kafka),
               .nats_websocket = span_of(node->nats_websocket), .amqp = span_of(node->amqp),
               .version = span_of(report->version));
    if (with_daemons) {
        put_daemons(report, out);
    }
    pb_end(out, info);
}

/* A frontd does not know all leaders in a large cluster, after its start, or if a link is cut. */
static void put_leads(const struct reports *reports, struct buf *out)
{
    uint64_t *counts = MEM_NEW_ARRAY(reports->count, uint64_t);
    HASH64_EACH (const struct stream_state, state, reports->streams) {
        const struct report *leader = reports_find(reports, state->leader);
        if (leader != NULL && state->voters.count > 1) {
            counts[leader - reports->nodes]++;
        }
    }
    for (size_t i = 0; i < reports->count; i++) {
        VIEW_WRITE(out, cluster_ok,
                   WITH_MESSAGE(leads, cluster_leads, WITH(node, reports->nodes[i].node),
                                WITH(streams, (uint32_t) counts[i])));
    }
    mem_free(counts);
}

static void on_reports(void *ud, const struct reports *reports)
{
    struct asker *self = ud;
    LOCAL_BUF(meta);
    if (reports != NULL) {
        for (size_t i = 0; i < reports->count; i++) {
            put_node(self->raftd, reports, &reports->nodes[i], self->with_daemons, &meta);
        }
        put_leads(reports, &meta);
        VIEW_WRITE(&meta, cluster_ok, .no_quorum = !health_has_catalog_leader(reports),
                   WITH(level, catalog_level(raftd_catalog(self->raftd))));
        pb_append_bytes(&meta, CLUSTER_OK__HEALTH,
                        verdict_view(survey_verdict(raftd_survey(self->raftd))).health);
        handle_cluster_answer(self->raftd, self->ticket, buf_span(&meta));
    }
    mem_free(self);
}

static void on_leader(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct asker *self = ud;
    if (outcome == BUS_OK && reply->status == 0) {
        handle_cluster_answer(self->raftd, self->ticket, reply->meta);
        mem_free(self);
    } else {
        survey_ask(raftd_survey(self->raftd), on_reports, self);
    }
}

int handle_status(struct raftd *self, struct call *call)
{
    struct asker *asker = MEM_NEW(struct asker);
    struct bus_outgoing out = {.type = call->message->type, .meta = call->message->meta};
    *asker = (struct asker){self, call->ticket, call->cluster->with_daemons};
    if (raftd_leads(self) || level_is_old(raftd_catalog(self)) ||
        bus_request(leader_link(raftd_leader(self)), &out, LEADER_MS, on_leader, asker, NULL) !=
            0) {
        survey_ask(raftd_survey(self), on_reports, asker);
    }
    return 0;
}
