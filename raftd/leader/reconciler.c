/* reconciler: see the header. Owns the last plan and the history. Must not change anything on
 * reports from before this node led, or while its earlier changes are not applied. */
#include "raftd/leader/reconciler.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/http/prometheus.h"
#include "common/run/log.h"
#include "common/run/turns.h"
#include "common/wire/message.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/quorum.h"
#include "raftd/health/spare.h"
#include "raftd/health/survey.h"
#include "raftd/leader/plan_io.h"

enum {
    /* Between two plans, and after a change. Both grow with the number of streams. */
    EVERY_MS = 1000,
    EVERY_MS_MAX = 5000,
    SOON_MS = 50,
    ASKED_MS = 2 * SURVEY_ROUND_MS_MAX, /* between two requests of a client that waits */
    ASKED_MAX = 16,
};

static const char KEY[] = JOINING_DOWN_KEY;
static const char NODES_KEY[] = "cluster"; /* of all commands that change nodes */

struct reconciler {
    struct raftd *raftd;
    struct loop *loop;
    struct wheel_timer timer;
    struct history history;
    struct plan plan;
    bool has_nodes; /* the plan has the nodes that the catalogue has now */
    /* A plan counts the new streams that it has placed. A later plan lacks them until the
     * catalogue has them. */
    enum { NEW_NONE, NEW_COUNTED, NEW_FORGOTTEN, NEW_APPLIED } new_streams;
    bool has_asked;     /* for reports */
    bool has_reports;   /* from a round that began after this node was elected */
    uint64_t states_ms; /* when reconciler_found last looked at the sessions */
    uint64_t changes;
    struct {
        uint32_t node;
        uint64_t until_ms;
    } asked[ASKED_MAX]; /* nodes for whose removal a client waits */
};

static bool is_asked(const struct reconciler *self, uint32_t node)
{
    for (size_t i = 0; i < ASKED_MAX; i++) {
        if (self->asked[i].node == node && loop_now_ms(self->loop) < self->asked[i].until_ms) {
            return true;
        }
    }
    return false;
}

/* --- proposing --- */

/* Nobody has ticket 0: it only shows that the command is not applied yet. A command that cannot be
 * proposed is in the next plan again. */
static bool propose(struct reconciler *self, Railgun__CatalogCommand *command, const char *key)
{
    return raftd_propose(self->raftd, command, 0, span_of(key));
}

static void propose_change(struct reconciler *self, const struct plan_stream *stream)
{
    const struct plan *plan = &self->plan;
    uint32_t nodes[CATALOG_REPLICAS_MAX];
    uint32_t before[CATALOG_REPLICAS_MAX];
    LOCAL_BUF(text);
    const struct catalog_stream *known =
        catalog_find_log_group(raftd_catalog(self->raftd), stream->log_group);
    for (unsigned i = 0; i < stream->count; i++) {
        nodes[i] = plan->nodes[stream->nodes[i]].number;
        buf_printf(&text, "%s%" PRIu32, i != 0 ? "," : "", nodes[i]);
    }
    Railgun__CatalogReplicas replicas = {
        MESSAGE(catalog_replicas), WITH(log_group, stream->log_group), .n_nodes = stream->count,
        .nodes = nodes, .before = before};
    replicas.n_before = stream_wanted_nodes(known, before);
    /* An operator has chosen only one of the nodes of a stream that grows: it is balanced again. */
    replicas.has_manual = stream->is_manual && replicas.n_before == 1 && stream->count > 1;
    if (propose(self, RAFTD_COMMAND(.replicas = &replicas), KEY)) {
        self->changes++;
        log_info("a stream gets another placement", "stream=%s nodes=%s why=%s", known->key,
                 buf_text(&text), stream->is_settled ? "leader" : plan_why(plan, stream));
    }
}

static void propose_down(struct reconciler *self)
{
    const struct plan *plan = &self->plan;
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->raftd));
    Railgun__ClusterNode *nodes = MEM_NEW_ARRAY(plan->node_count, Railgun__ClusterNode);
    Railgun__ClusterCommand change = RAILGUN__CLUSTER_COMMAND__INIT;
    change.down = MEM_NEW_ARRAY(plan->node_count, Railgun__ClusterNode *);
    for (size_t i = 0; i < plan->node_count; i++) {
        railgun__cluster_node__init(&nodes[i]);
        nodes[i].has_node = nodes[i].has_down_s = 1;
        nodes[i].node = plan->nodes[i].number;
        if (plan_saves_down(plan, &plan->nodes[i], &nodes[i].down_s)) {
            nodes[i].down_s = cluster_down_pack(nodes[i].down_s, table->nodes[i].is_replaced);
            change.down[change.n_down++] = &nodes[i];
        }
    }
    if (change.n_down != 0) {
        (void) propose(self, RAFTD_COMMAND(.cluster = &change), KEY);
    }
    mem_free(change.down);
    mem_free(nodes);
}

/* If one of three machines leaves, no node can take its replicas. Has it given away all else: the
 * streams with one replica, and the records that the object store lacks? */
static bool leaves_two_machines(struct reconciler *self, const struct plan_node *node)
{
    const struct plan *plan = &self->plan;
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->raftd));
    const struct reports *reports = survey_reports(raftd_survey(self->raftd));
    struct daemon_report_view logd;
    LOCAL_BUF(reason);
    if (!node->is_removing || plan->machines != CATALOG_REPLICAS_USUAL || plan->is_on_hold ||
        node->movable != 0 || plan->moving != 0 || plan->change_count != 0) {
        return false;
    }
    const struct cluster_node *own = cluster_table_find(table, node->number);
    for (size_t i = 0; i < table->node_count; i++) {
        if (!table->nodes[i].is_removing && cluster_share_machine(own, &table->nodes[i])) {
            return false;
        }
    }
    const struct report *report = reports_find(reports, node->number);
    return report != NULL && report->logd == REPORT_LOGD_REPORTS &&
           report_find_daemon(report, span_of("logd-0"), &logd) &&
           daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__LEAVING) == 0 &&
           !catalog_needs_node(raftd_catalog(self->raftd), node->number, &reason);
}

/* A client that waits removes the node itself: it may be connected to that node. The leader of the
 * catalogue is drained, so it hands over first. */
static bool may_forget(struct reconciler *self, const struct plan_node *node)
{
    struct raftd *raftd = self->raftd;
    LOCAL_BUF(reason);
    return (plan_forgets(&self->plan, node) || leaves_two_machines(self, node)) &&
           !is_asked(self, node->number) && node->number != raftd_node(raftd) &&
           (node->is_removing || !raftd_votes(raftd, node->number)) &&
           !raftd_is_pending(raftd, span_of(NODES_KEY)) &&
           quorum_can_spare(raftd_quorum(raftd), node->number) &&
           spare_node(raftd_catalog(raftd), survey_reports(raftd_survey(raftd)), node->number, true,
                      &reason) == SPARE_YES;
}

static void propose_removal(struct reconciler *self)
{
    for (size_t i = 0; i < self->plan.node_count; i++) {
        const struct plan_node *node = &self->plan.nodes[i];
        if (may_forget(self, node) &&
            propose(self, RAFTD_CLUSTER_COMMAND(WITH(remove_node, node->number)), NODES_KEY)) {
            log_info("a node is removed", "node=%" PRIu32 " why=\"%s\"", node->number,
                     node->is_removing      ? "it has nothing left to move"
                     : node->successor != 0 ? "a new node at its address has replaced it"
                                            : "it was down for 72 hours");
        }
    }
}

/* --- planning --- */

/* `leaving` counts as being removed; then nothing is changed. 0: none. */
static void reconcile(struct reconciler *self, uint32_t leaving)
{
    struct raftd *raftd = self->raftd;
    struct plan *plan = &self->plan;
    plan_io_release(plan);
    plan_io_read(plan, raftd_catalog(raftd),
                 self->has_reports ? survey_reports(raftd_survey(raftd)) : NULL,
                 timesource_real_us(timesource_system()));
    plan->now_ms = loop_now_ms(self->loop);
    plan->only_looks = leaving != 0 || !self->has_reports || !raftd_leads(raftd) ||
                       plan->node_count == 1 || raftd_is_pending(raftd, span_of(KEY));
    for (size_t i = 0; i < plan->node_count; i++) {
        struct plan_node *node = &plan->nodes[i];
        node->is_removing = node->is_removing || node->number == leaving;
    }
    plan_decide(plan, &self->history);
    self->has_nodes = true;
    bool may_lack = self->new_streams == NEW_COUNTED || self->new_streams == NEW_FORGOTTEN;
    self->new_streams = may_lack ? NEW_FORGOTTEN : NEW_NONE;
    self->states_ms = 0;
    for (size_t i = 0; i < plan->change_count; i++) {
        propose_change(self, &plan->streams[plan->changes[i]]);
    }
    if (!plan->only_looks) {
        propose_down(self);
        propose_removal(self);
    }
}

static uint64_t scaled_ms(const struct reconciler *self, uint64_t least_ms, uint64_t most_ms)
{
    uint64_t streams = catalog_stream_count(raftd_catalog(self->raftd));
    return max_u64(least_ms, most_ms * streams / CATALOG_STREAMS_MAX);
}

static void look_within(struct reconciler *self, uint64_t wait_ms)
{
    uint64_t soon_ms = max_u64(wait_ms, scaled_ms(self, SOON_MS, EVERY_MS));
    if (!wheel_timer_is_running(&self->timer) ||
        self->timer.due_ms > loop_now_ms(self->loop) + soon_ms) {
        loop_timer_start(self->loop, &self->timer, soon_ms);
    }
}

static void look(struct reconciler *self)
{
    look_within(self, 0);
}

static void on_reports(void *ud, const struct reports *reports)
{
    struct reconciler *self = ud;
    if (reports != NULL) {
        self->has_reports = true;
        look(self);
    }
}

static void forget(struct reconciler *self)
{
    plan_io_release(&self->plan);
    history_release(&self->history);
    self->has_nodes = self->has_reports = self->has_asked = false;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("planning where replicas belong");
    struct reconciler *self = ud;
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->raftd));
    if (!raftd_leads(self->raftd)) {
        forget(self);
    } else if (!self->has_asked) {
        self->has_asked = true;
        survey_ask(raftd_survey(self->raftd), on_reports, self);
    } else if (table != NULL && table->node_count > 1 && self->has_reports) {
        joining_review(raftd_joining(self->raftd));
        reconcile(self, 0);
    }
    if (table != NULL || !self->has_reports) {
        loop_timer_start(self->loop, timer, scaled_ms(self, EVERY_MS, EVERY_MS_MAX));
    }
    if (self->plan.again_ms > loop_now_ms(self->loop)) {
        look_within(self, self->plan.again_ms - loop_now_ms(self->loop));
    }
}

void reconciler_lead(struct reconciler *self)
{
    forget(self);
    look(self);
}

void reconciler_on_change(struct reconciler *self, const struct catalog_change *change)
{
    if (self == NULL) {
        return;
    }
    bool is_nodes = change->kind == CATALOG_NODES_CHANGED;
    self->has_nodes = self->has_nodes && !is_nodes;
    if (change->kind == CATALOG_STREAM_PUT && self->new_streams == NEW_FORGOTTEN) {
        self->new_streams = NEW_APPLIED;
    }
    if (raftd_leads(self->raftd) &&
        (is_nodes || change->kind == CATALOG_MODE_CHANGED ||
         (change->kind == CATALOG_STREAM_PUT && change->stream->placement != NULL))) {
        look(self);
    }
}

/* --- requests --- */

/* The sessions show a failure sooner than the reports. */
static void read_states(struct reconciler *self)
{
    struct raftd *raftd = self->raftd;
    const struct reports *reports = survey_reports(raftd_survey(raftd));
    for (size_t i = 0; i < self->plan.node_count; i++) {
        struct plan_node *node = &self->plan.nodes[i];
        node->is_well = survey_can_take_replicas(raftd_survey(raftd), node->number);
        node->is_up =
            node->is_well || (reports != NULL && reports_logd_is_up(reports, node->number) &&
                              (node->number == raftd_node(raftd) ||
                               leader_link_to(raftd_bus(raftd), node->number) != NULL));
    }
    self->states_ms = loop_now_ms(self->loop);
}

void reconciler_found(struct reconciler *self, unsigned count,
                      struct catalog_replicas *ret_replicas)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->raftd));
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    if (!self->has_nodes || self->new_streams == NEW_APPLIED) {
        reconcile(self, 0);
    }
    self->new_streams = NEW_COUNTED;
    if (self->states_ms != loop_now_ms(self->loop)) {
        read_states(self);
    }
    *ret_replicas = (struct catalog_replicas){0};
    ret_replicas->count = plan_found(&self->plan, count, nodes) ? count : 0;
    for (unsigned i = 0; i < ret_replicas->count; i++) {
        const struct cluster_node *node = &table->nodes[nodes[i]];
        ret_replicas->items[i] = (struct catalog_replica){node->node, 1, node->disk};
    }
}

uint32_t reconciler_empty(struct reconciler *self, uint32_t node)
{
    size_t slot = 0;
    uint32_t movable = 0;
    for (size_t i = 1; i < ASKED_MAX && self->asked[slot].node != node; i++) {
        bool is_older = self->asked[i].until_ms < self->asked[slot].until_ms;
        slot = is_older || self->asked[i].node == node ? i : slot;
    }
    self->asked[slot].node = node;
    self->asked[slot].until_ms = loop_now_ms(self->loop) + ASKED_MS;
    self->has_reports = true; /* the request has waited for them */
    reconcile(self, node);
    for (size_t i = 0; i < self->plan.node_count; i++) {
        movable += self->plan.nodes[i].number == node ? self->plan.nodes[i].movable : 0;
    }
    look(self);
    return movable;
}

void reconciler_write_plan(struct reconciler *self, struct buf *out)
{
    if (!self->has_reports) {
        plan_io_write_none(out);
        return;
    }
    reconcile(self, 0);
    plan_io_write(&self->plan, raftd_catalog(self->raftd), out);
    if (self->plan.node_count == 1) { /* it makes no further plans, so its metrics would stay */
        plan_io_release(&self->plan);
        self->has_nodes = false;
    }
}

void reconciler_put_metrics(const struct reconciler *self, struct buf *out)
{
    static const char changes[] = "railgun_plan_changes_total";
    static const char moves[] = "railgun_plan_moves";
    static const char waiting[] = "railgun_plan_waiting";
    if (self == NULL) {
        return;
    }
    prometheus_begin(out, changes,
                     "Placements that this node has changed as the catalogue's leader.", "counter");
    buf_printf(out, "%s %" PRIu64 "\n", changes, self->changes);
    prometheus_begin(out, moves,
                     "Streams whose replicas are changing. Only on the catalogue's leader.",
                     "gauge");
    buf_printf(out, "%s %" PRIu32 "\n", moves, self->plan.moving);
    prometheus_begin(
        out, waiting,
        "Streams or nodes that should change and wait, by reason. Only on the catalogue's leader.",
        "gauge");
    for (enum plan_wait kind = 0; kind < PLAN_WAIT_KINDS; kind++) {
        buf_printf(out, "%s{reason=\"%s\"} %" PRIu32 "\n", waiting, plan_io_wait_name(kind),
                   self->plan.waits[kind].count);
    }
}

/* --- life --- */

static void on_end(void *ud)
{
    struct reconciler *self = ud;
    plan_io_release(&self->plan);
    history_release(&self->history);
}

struct reconciler *reconciler_new(struct owner *owner, struct raftd *raftd, struct loop *loop)
{
    struct reconciler *self = OWNER_NEW(owner, struct reconciler);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->loop = loop;
    owner_timer(owner, &self->timer, on_timer, self);
    look(self);
    return self;
}
