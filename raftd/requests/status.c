/* status: the STATUS of BUS_CATALOG_CLUSTER: the nodes, and the health of the cluster. The
 * answer always comes from reports that were collected after the request. The leader gives it. If
 * there is none, or it does not answer, or its release knows no health, this node does. */
#include "raftd/requests/handle.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/join/hosts.h"
#include "raftd/base/to_leader.h"
#include "raftd/health/health.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

enum { LEADER_MS = SURVEY_ROUND_MS_MAX + 500 };

struct asker {
    struct raftd *raftd;
    struct bus *bus;
    uint64_t ticket;
};

static void asker_answer(struct asker *self, struct span meta)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, .meta = meta};
    (void) bus_reply(self->bus, self->ticket, &out); /* the sender may be gone */
}

static const char *state_of(struct raftd *raftd, const struct reports *reports,
                            const struct report *report)
{
    return report->is_up                                                     ? "up"
           : membership_is_refused_by(raftd_membership(raftd), report->node) ? "refuses this node"
           : reports_reach(reports, report->node, span_of("raftd-0"))        ? "link cut"
           : health_has_catalog_leader(reports)                              ? "down"
                                                                             : "unknown";
}

static void put_node(struct raftd *raftd, const struct reports *reports,
                     const struct report *report, struct buf *out)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(raftd));
    const struct cluster_node *node =
        table != NULL ? cluster_table_find(table, report->node) : NULL;
    struct cluster_node alone = {0};
    if (node == NULL) {
        hosts_name(alone.name);
        node = &alone;
    }
    size_t info = pb_begin(out, CLUSTER_OK__NODES);
    pb_append_varint(out, CLUSTER_NODE_INFO__NODE, report->node);
    pb_append_bytes(out, CLUSTER_NODE_INFO__NAME, span_of(node->name));
    pb_append_bytes(out, CLUSTER_NODE_INFO__STATE, span_of(state_of(raftd, reports, report)));
    if (node->port != 0) {
        pb_append_bytes(out, CLUSTER_NODE_INFO__HOST, span_of(node->host));
        pb_append_varint(out, CLUSTER_NODE_INFO__CLUSTER_PORT, node->port);
        pb_append_fixed64(out, CLUSTER_NODE_INFO__JOINED_US, node->joined_us);
    }
    if (raftd_votes(raftd, report->node)) {
        pb_append_varint(out, CLUSTER_NODE_INFO__VOTES, 1);
    }
    if (report->node == reports->leader && health_has_catalog_leader(reports)) {
        pb_append_varint(out, CLUSTER_NODE_INFO__LEADS_CATALOG, 1);
    }
    if (report->is_drained) {
        pb_append_varint(out, CLUSTER_NODE_INFO__DRAINED, 1);
    }
    if (node->is_removing) {
        pb_append_varint(out, CLUSTER_NODE_INFO__REMOVING, 1);
    }
    if (node->zone[0] != '\0') {
        pb_append_bytes(out, CLUSTER_NODE_INFO__ZONE, span_of(node->zone));
    }
    if (node->client[0] != '\0') {
        pb_append_bytes(out, CLUSTER_NODE_INFO__CLIENT, span_of(node->client));
    }
    if (node->nats[0] != '\0') {
        pb_append_bytes(out, CLUSTER_NODE_INFO__NATS, span_of(node->nats));
    }
    if (node->kafka[0] != '\0') {
        pb_append_bytes(out, CLUSTER_NODE_INFO__KAFKA, span_of(node->kafka));
    }
    if (report->version[0] != '\0') {
        pb_append_bytes(out, CLUSTER_NODE_INFO__VERSION, span_of(report->version));
    }
    pb_end(out, info);
}

/* In a large cluster, frontd does not know how many replicated streams each node leads. */
static void put_leads(const struct reports *reports, struct buf *out)
{
    uint64_t *counts = MEM_NEW_ARRAY(reports->count, uint64_t);
    const struct stream_state *state;
    for (size_t at = 0; (state = hash64_next(reports->streams, &at)) != NULL;) {
        const struct report *leader = reports_find(reports, state->leader);
        if (leader != NULL && state->voters.count > 1) {
            counts[leader - reports->nodes]++;
        }
    }
    for (size_t i = 0; i < reports->count; i++) {
        size_t item = pb_begin(out, CLUSTER_OK__LEADS);
        pb_append_varint(out, CLUSTER_LEADS__NODE, reports->nodes[i].node);
        pb_append_varint(out, CLUSTER_LEADS__STREAMS, counts[i]);
        pb_end(out, item);
    }
    mem_free(counts);
}

static void on_reports(void *ud, const struct reports *reports)
{
    struct asker *self = ud;
    struct buf meta = {0};
    if (reports != NULL) {
        for (size_t i = 0; i < reports->count; i++) {
            put_node(self->raftd, reports, &reports->nodes[i], &meta);
        }
        if (reports->is_large) {
            put_leads(reports, &meta);
        }
        if (!health_has_catalog_leader(reports)) {
            pb_append_varint(&meta, CLUSTER_OK__NO_QUORUM, 1);
        }
        pb_append_varint(&meta, CLUSTER_OK__LEVEL, catalog_level(raftd_catalog(self->raftd)));
        pb_append_bytes(&meta, CLUSTER_OK__HEALTH,
                        pb_find_bytes(survey_verdict(raftd_survey(self->raftd)), VERDICT__HEALTH));
        asker_answer(self, buf_span(&meta));
    }
    buf_release(&meta);
    mem_free(self);
}

static void on_leader(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct asker *self = ud;
    if (outcome == BUS_OK && reply->status == 0 &&
        pb_find_bytes(reply->meta, CLUSTER_OK__HEALTH).size != 0) {
        asker_answer(self, reply->meta);
        mem_free(self);
    } else {
        survey_ask(raftd_survey(self->raftd), on_reports, self);
    }
}

void handle_status(struct raftd *self, const struct bus_message *message)
{
    struct asker *asker = MEM_NEW(struct asker);
    struct bus_outgoing out = {.type = message->type, .meta = message->meta};
    *asker = (struct asker){self, raftd_bus(self), message->ticket};
    if (raftd_leads(self) || bus_request(leader_link(raftd_leader(self)), &out, LEADER_MS,
                                         on_leader, asker, NULL) != 0) {
        survey_ask(raftd_survey(self), on_reports, asker);
    }
}
