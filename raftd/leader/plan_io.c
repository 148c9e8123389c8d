/* plan_io: see the header. Takes time in proportion to the number of streams. */
#include "raftd/leader/plan_io.h"

#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "raftd/catalog/succession.h"

enum {
    NEW_US = 10 * 1000 * 1000, /* a stream is in the reports after this time */
    MOVES_MAX = 100,
};

static const struct {
    const char *name;
    const char *text;
} waits[PLAN_WAIT_KINDS] = {
    [PLAN_WAIT_HOLD] = {"on_hold", "nothing moves until: adminctl cluster resume"},
    [PLAN_WAIT_NO_LEADER] = {"no_leader", "a stream changes only while it has a leader: see "
                                          "adminctl cluster status"},
    [PLAN_WAIT_MANY_DOWN] = {"many_down",
                             "over a fifth of the nodes are down, or were until a moment ago, so "
                             "none is replaced. If one is lost for good: adminctl node remove"},
    [PLAN_WAIT_REPAIR_AFTER] = {"repair_after", "a node is down; its replicas are replaced when it "
                                                "has been down for repair_after"},
    [PLAN_WAIT_FEW_NODES] =
        {"few_nodes", "each replica needs a machine of its own: they wait until more have joined"},
    [PLAN_WAIT_NO_TARGET] =
        {"no_target", "no node can take a replica: it must be healthy, not drained, in the right "
                      "zone, on a machine without one, and have free space. If one has just come "
                      "up, wait half a minute. Otherwise mend a node, or add one"},
    [PLAN_WAIT_LINK_CUT] = {"link_cut", "the link between a stream's leader and the target of its "
                                        "copy is cut: adminctl cluster status names the nodes"},
    [PLAN_WAIT_STALLED] = {"stalled", "a copy makes no progress, and no other node can take it: "
                                      "read the log of logd on its target"},
    [PLAN_WAIT_QUEUED] = {"queued", "they begin when other copies are done, or after a pause"},
    [PLAN_WAIT_NO_ZONE] = {"no_zone", "replicas are spread over the zones when all nodes have one: "
                                      "set cluster.zone"},
    [PLAN_WAIT_DISK_FULL] = {"disk_full",
                             "a disk is 85 % full, and none of its replicas can move to one that "
                             "stays below 80 %. Add a node, or let streams keep less"},
    [PLAN_WAIT_BALANCE_OFF] = {"balance_off", "loads differ, or a disk is full, but balancing is "
                                              "off: adminctl cluster set balance=on"},
    [PLAN_WAIT_REPLACEMENTS] = {"replacements", "balancing waits until the replacements are done"},
    [PLAN_WAIT_UNEVEN] =
        {"uneven", "loads differ, but no move helps now: a node has just come up, the zones "
                   "or machines differ in size, or the streams are too large or may not move"},
    [PLAN_WAIT_MANUAL] = {"manual", "an operator chose their nodes, so they are not balanced "
                                    "until: adminctl stream move NAME --auto"},
};

struct reading {
    struct plan *plan;
    const struct cluster_table *table;
    const struct cluster_node *nodes;
    const struct reports *reports;
    struct hash64 *by_number; /* struct plan_node */
    uint64_t now_us;
    uint16_t machines[CLUSTER_NODES_MAX];
};

/* --- reading --- */

static uint32_t successor_of(const struct reading *self, const struct cluster_node *node)
{
    const struct cluster_node *successor = succession_successor(self->table, node);
    return successor != NULL && !uuid_is_nil(&successor->disk) && self->reports != NULL &&
                   reports_logd_is_up(self->reports, successor->node)
               ? successor->node
               : 0;
}

static void read_nodes(struct reading *self)
{
    struct hash *zones = hash_new(); /* the first struct plan_node of each */
    for (size_t i = 0; i < self->plan->node_count; i++) {
        const struct cluster_node *known = &self->nodes[i];
        const struct report *report =
            self->reports != NULL ? reports_find(self->reports, known->node) : NULL;
        struct plan_node *node = &self->plan->nodes[i];
        struct span zone = span_of(known->zone);
        struct daemon_report_view logd;
        if (hash_get(zones, zone) == NULL) {
            (void) hash_put(zones, zone, node); /* it was not in the table */
        }
        const struct plan_node *first = hash_get(zones, zone);
        *node = (struct plan_node){.number = known->node,
                                   .zone = zone.size != 0 ? (uint16_t) (first - self->plan->nodes)
                                                          : PLAN_NONE,
                                   .machine = self->machines[i],
                                   .has_disk = !uuid_is_nil(&known->disk),
                                   .is_known = report != NULL,
                                   .is_up = report != NULL && report->logd != REPORT_LOGD_DOWN,
                                   .is_well = report != NULL && report->is_up &&
                                              reports_can_take_replicas(self->reports, known->node),
                                   .is_drained = known->drained != 0,
                                   .is_removing = known->is_removing,
                                   .successor = successor_of(self, known),
                                   .saved_down_s = known->down_s};
        if (report != NULL && report_find_daemon(report, span_of("logd-0"), &logd)) {
            node->disk_bytes = logd.disk_bytes;
            node->disk_used = logd.disk_used;
            node->lacks_space = reports_lacks_space(self->reports, known->node, 0);
            node->is_named = daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__LEAVING) != 0;
        }
        /* a logd that restarts cannot tell whether it has the last copy of some records */
        node->is_named = node->is_named || (report != NULL && report_lacks_logd(report));
        (void) hash64_put(self->by_number, known->node, node); /* each node comes once */
    }
    hash_destroy(&zones);
}

static uint16_t index_of(const struct reading *self, uint32_t number)
{
    const struct plan_node *node = hash64_get(self->by_number, number);
    return node != NULL ? (uint16_t) (node - self->plan->nodes) : PLAN_GONE;
}

/* A copy needs both directions of a link. */
static void read_cuts(const struct reading *self, size_t from)
{
    struct plan *plan = self->plan;
    struct daemon_report_view logd;
    if (!plan->nodes[from].is_up ||
        !report_find_daemon(reports_find(self->reports, plan->nodes[from].number),
                            span_of("logd-0"), &logd)) {
        return;
    }
    VIEW_EACH (daemon_peer, peer, logd.unreachable) {
        uint16_t to = index_of(self, peer.node);
        if (to != PLAN_GONE && plan->nodes[to].is_up && span_is(peer.daemon, "logd-0")) {
            if (plan->cuts == NULL) {
                plan->cuts = MEM_NEW_ARRAY(plan->node_count * plan->node_count, bool);
            }
            plan->cuts[from * plan->node_count + to] = true;
            plan->cuts[to * plan->node_count + from] = true;
        }
    }
}

/* Find the members that are to leave. */
static void read_members(const struct reading *self, const struct catalog_placement *placement,
                         struct plan_stream *stream)
{
    for (unsigned i = 0; i < placement->member_count; i++) {
        const struct catalog_replica *member = &placement->members[i];
        uint16_t node = index_of(self, member->node);
        bool is_wanted = false;
        for (unsigned k = 0; k < placement->wanted.count; k++) {
            const struct catalog_replica *wanted = &placement->wanted.items[k];
            is_wanted = is_wanted || (wanted->node == member->node &&
                                      wanted->incarnation == member->incarnation);
        }
        if (!is_wanted && stream->source == PLAN_NONE) {
            stream->source = node;
        }
        if (node != PLAN_GONE) {
            self->plan->nodes[node].is_named = true;
        }
    }
}

static void read_stream(const struct reading *self, const struct catalog_stream *known,
                        struct plan_stream *stream)
{
    const struct catalog_placement *placement = known->placement;
    const struct catalog_replicas *replicas =
        placement != NULL ? &placement->wanted : &known->founders;
    uint32_t numbers[CATALOG_REPLICAS_MAX];
    struct stream_state state = {0};
    if (self->reports != NULL) {
        reports_stream(self->reports, known, &state);
    }
    *stream = (struct plan_stream){
        .log_group = known->log_group,
        .bytes = state.bytes,
        .uploaded_bytes = state.uploaded_bytes,
        .rate = state.rate,
        .progress = state.progress,
        .source = PLAN_NONE,
        .leader = index_of(self, state.leader),
        .count = (uint8_t) stream_wanted_nodes(known, numbers),
        .due = (uint8_t) catalog_stream_replicas_due(known),
        .has_leader = state.leader != 0,
        .is_unsized = state.leader != 0 && !state.has_size,
        .is_new = state.leader == 0 && self->now_us - known->created_us < NEW_US,
        .is_settled = placement == NULL || placement->is_settled,
        .is_manual = placement != NULL && placement->is_manual,
        .is_repaired = placement != NULL && placement->repair.count != 0};
    for (unsigned i = 0; i < stream->count; i++) {
        stream->nodes[i] = index_of(self, numbers[i]);
        if (stream->nodes[i] != PLAN_GONE) {
            /* The catalogue does not say on which disk the first streams of node 1 began. */
            const struct cluster_node *node = &self->nodes[stream->nodes[i]];
            const struct uuid *disk =
                replicas->count != 0 ? &replicas->items[i].disk : &node->first_disk;
            /* After a start of its raftd, a node may name no disk until its logd has connected. */
            bool is_lost = !uuid_is_nil(&node->disk) && !uuid_equal(disk, &node->disk);
            stream->lost |= (uint8_t) ((unsigned) is_lost << i);
        }
        for (unsigned k = 0; stream->has_leader && k < state.voters.count; k++) {
            if (state.voters.nodes[k] == numbers[i]) {
                stream->voting |= (uint8_t) (1U << i);
                stream->caught_up |= (uint8_t) ((state.voters.caught_up >> k & 1) << i);
            }
        }
    }
    /* The disk of an only replica may come back, with the records. That of a target had none. */
    bool is_copied = !stream->is_settled && stream->has_leader && stream->voting == 0;
    stream->is_frozen = (placement != NULL && placement->repair.is_pending) ||
                        (stream->count == 1 && stream->lost != 0 && !is_copied);
    if (placement != NULL && !stream->is_settled) {
        read_members(self, placement, stream);
        stream->is_source_paired =
            stream->has_leader && stream->source < PLAN_GONE &&
            reports_is_paired(self->reports, &state.voters, self->nodes[stream->source].node);
    }
}

void plan_io_read(struct plan *plan, const struct catalog *catalog, const struct reports *reports,
                  uint64_t now_us)
{
    static const struct cluster_node alone = {.node = CLUSTER_FOUNDER};
    const struct cluster_table *table = catalog_nodes(catalog);
    bool is_alone = table == NULL || table->node_count == 0;
    struct reading self = {.plan = plan,
                           .table = table,
                           .nodes = is_alone ? &alone : table->nodes,
                           .reports = reports,
                           .by_number = hash64_new(),
                           .now_us = now_us};
    (void) cluster_machines(table, self.machines); /* the plan counts them itself */
    plan->settings = catalog_mode(catalog)->settings;
    plan->is_on_hold = catalog_is_on_hold(catalog);
    plan->node_count = is_alone ? 1 : table->node_count;
    plan->nodes = MEM_NEW_ARRAY(plan->node_count, struct plan_node);
    plan->streams = MEM_NEW_ARRAY(
        catalog_stream_count(catalog) + catalog_deleted_count(catalog) + 1, struct plan_stream);
    read_nodes(&self);
    for (size_t i = 0; i < plan->node_count; i++) {
        read_cuts(&self, i);
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        read_stream(&self, stream, &plan->streams[plan->stream_count++]);
    }
    hash64_destroy(&self.by_number);
}

void plan_io_release(struct plan *plan)
{
    plan_release(plan);
    mem_free(plan->nodes);
    mem_free(plan->streams);
    mem_free(plan->cuts);
    *plan = (struct plan){0};
}

/* --- writing --- */

static void write_node(const struct plan *plan, const struct cluster_table *table, size_t at,
                       struct buf *out)
{
    const struct plan_node *node = &plan->nodes[at];
    size_t item = pb_begin(out, CLUSTER_PLAN__NODES);
    pb_append_varint(out, PLAN_NODE__NODE, node->number);
    if (node->zone != PLAN_NONE) {
        pb_append_bytes(out, PLAN_NODE__ZONE, span_of(table->nodes[at].zone));
    }
    if (node->machine != 0) {
        pb_append_bytes(out, PLAN_NODE__MACHINE, span_of(table->nodes[at].machine));
    }
    VIEW_WRITE(out, plan_node,
               WITH(state, span_of(node->is_removing  ? "removing"
                                   : !node->is_up     ? "down"
                                   : node->is_drained ? "drained"
                                                      : "up")),
               WITH(down_s, node->is_up ? 0 : (uint32_t) (node->history->down_ms / 1000)),
               WITH(replicas, node->replicas), WITH(leads, node->leads), WITH(bytes, node->bytes),
               WITH(rate, node->rate));
    if (plan->mean_load > 0) {
        double load = 100 * plan_load(plan, node) / plan->mean_load + 0.5;
        pb_append_varint(out, PLAN_NODE__LOAD, load < UINT32_MAX ? (uint32_t) load : UINT32_MAX);
    }
    if (node->disk_bytes != 0 && node->disk_used <= node->disk_bytes) {
        pb_append_varint(out, PLAN_NODE__DISK,
                         (uint64_t) (100 * (double) node->disk_used / (double) node->disk_bytes));
    }
    pb_end(out, item);
}

static void write_move(const struct plan *plan, const struct catalog *catalog,
                       const struct plan_stream *stream, struct buf *out)
{
    unsigned incoming = plan_incoming(plan, stream);
    unsigned joining = incoming & ~(unsigned) stream->voting;
    size_t item = pb_begin(out, CLUSTER_PLAN__MOVES);
    pb_append_bytes(out, PLAN_MOVE__STREAM,
                    span_of(catalog_find_log_group(catalog, stream->log_group)->key));
    if (stream->source < PLAN_GONE) {
        pb_append_varint(out, PLAN_MOVE__FROM, plan->nodes[stream->source].number);
    }
    if (incoming != 0) {
        uint16_t node = stream->nodes[__builtin_ctz(joining != 0 ? joining : incoming)];
        pb_append_varint(out, PLAN_MOVE__TO, plan->nodes[node].number);
    }
    VIEW_WRITE(out, plan_move, WITH(bytes, stream->bytes),
               WITH(why, span_of(plan_why(plan, stream))));
    pb_end(out, item);
}

void plan_io_write(const struct plan *plan, const struct catalog *catalog, struct buf *out)
{
    unsigned moves = 0;
    for (size_t i = 0; i < plan->node_count; i++) {
        write_node(plan, catalog_nodes(catalog), i, out);
    }
    for (size_t i = 0; i < plan->stream_count && moves < MOVES_MAX; i++) {
        if (!plan->streams[i].is_settled) {
            write_move(plan, catalog, &plan->streams[i], out);
            moves++;
        }
    }
    pb_append_varint(out, CLUSTER_PLAN__MOVE_COUNT, plan->moving);
    for (enum plan_wait kind = 0; kind < PLAN_WAIT_KINDS; kind++) {
        const uint64_t *log_groups = plan->waits[kind].log_groups;
        if (plan->waits[kind].count == 0) {
            continue;
        }
        size_t item = pb_begin(out, CLUSTER_PLAN__WAITS);
        VIEW_WRITE(out, plan_wait, WITH(kind, span_of(waits[kind].name)),
                   WITH(text, span_of(waits[kind].text)));
        for (unsigned i = 0; i < PLAN_NAMED_MAX && log_groups[i] != 0; i++) {
            pb_append_bytes(out, PLAN_WAIT__STREAMS,
                            span_of(catalog_find_log_group(catalog, log_groups[i])->key));
        }
        pb_append_varint(out, PLAN_WAIT__STREAM_COUNT,
                         log_groups[0] != 0 ? plan->waits[kind].count : 0);
        pb_end(out, item);
    }
}

void plan_io_write_none(struct buf *out)
{
    VIEW_WRITE(
        out, cluster_plan,
        WITH_MESSAGE(
            waits, plan_wait, WITH(kind, span_of("reports")),
            WITH(text,
                 span_of("the catalogue has a new leader, which asks the nodes: try again"))));
}

const char *plan_io_wait_name(enum plan_wait kind)
{
    return waits[kind].name;
}
