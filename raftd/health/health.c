/* health: see the header. Must never say ok about something that it knows nothing of, except for
 * nodes whose release cannot report: they count as healthy while the others reach their daemons. */
#include "raftd/health/health.h"

#include <inttypes.h>

#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"
#include "raftd/base/level.h"
#include "raftd/catalog/succession.h"
#include "raftd/health/erasures.h"
#include "raftd/health/half_done.h"
#include "raftd/spec/push.h"

#define TEXT(span) (int) (span).size, (span).size != 0 ? (const char *) (span).data : ""

enum { CATALOG = 0, VOTERS = 3 };

static const char BLOCKED_REMEDY[] =
    "wait if a node is catching up; otherwise check the disks of the nodes, and their links, also "
    "whether they lose large packets (MTU)";

void health_memory_release(struct health_memory *self)
{
    hash64_destroy_all(&self->since_ms);
}

/* This group has no leader. Returns the state that follows from how long that lasts. */
static enum health_state lacks_leader(struct decision *self, uint64_t group)
{
    return decision_lasted_ms(self, HEALTH_WAIT_LEADER, group) >= HEALTH_ELECTION_MS
               ? HEALTH_NO_QUORUM
               : HEALTH_DEGRADED;
}

static bool has_pair(const struct reports *reports, const struct replica_voters *voters)
{
    for (unsigned i = 0; i < voters->count; i++) {
        if (reports_is_paired(reports, voters, voters->nodes[i])) {
            return true;
        }
    }
    return false;
}

/* --- the catalogue --- */

static bool is_up(const struct reports *reports, uint32_t node)
{
    const struct report *report = reports_find(reports, node);
    return report != NULL && report->is_up;
}

static unsigned voters_up(const struct reports *reports)
{
    unsigned up = 0;
    for (unsigned i = 0; i < reports->voters.count; i++) {
        up += is_up(reports, reports->voters.nodes[i]);
    }
    return up;
}

static bool has_majority(const struct reports *reports)
{
    return reports->voters.count == 0 || 2 * voters_up(reports) > reports->voters.count;
}

bool health_has_catalog_leader(const struct reports *reports)
{
    return is_up(reports, reports->leader) &&
           (has_majority(reports) || reports->voters.is_changing);
}

/* A node that has just joined is refused by nodes that have not heard of it yet. But then it
 * reaches some other node. */
bool health_is_removed(const struct health_input *input)
{
    const struct reports *reports = input->reports;
    const struct cluster_table *table = catalog_nodes(input->catalog);
    for (size_t i = 0; i < reports->count; i++) {
        if (reports->nodes[i].is_up && reports->nodes[i].node != reports->own) {
            return false;
        }
    }
    return input->refused_by != 0 || (table != NULL && reports->own < table->next_node &&
                                      cluster_table_find(table, reports->own) == NULL);
}

static void add_no_catalog_leader(struct decision *self)
{
    const struct reports *reports = self->reports;
    struct reason reason = {.kind = REASON_NO_CATALOG_LEADER, .state = lacks_leader(self, CATALOG)};
    if (reports->voters.count == 0) {
        reasons_add(self->reasons, reason,
                    "node %" PRIu32 " reaches no leader of the catalogue, and knows none of its "
                    "voters yet: the catalogue cannot be changed from here",
                    reports->own);
        return;
    }
    if (has_majority(reports)) {
        reason.remedy = "wait for the election. If it lasts, mend the other reasons, and ask the "
                        "other nodes, too: this one may be cut off from the leader";
        reasons_add(self->reasons, reason,
                    "node %" PRIu32 " reaches no leader of the catalogue, although it reaches %u "
                    "of its %u voters: the catalogue cannot be changed from here",
                    reports->own, voters_up(reports), reports->voters.count);
        return;
    }
    reason.state = HEALTH_NO_QUORUM;
    reasons_add(self->reasons, reason,
                "node %" PRIu32 " reaches no leader of the catalogue, and only %u of its %u "
                "voters: the catalogue cannot be changed without a majority",
                reports->own, voters_up(reports), reports->voters.count);
}

/* Do too few voters store what the leader sends? That is normal only for a moment. */
static bool is_blocked(struct decision *self, uint64_t group, const struct replica_voters *voters)
{
    return 2 * (unsigned) __builtin_popcount(voters->caught_up) <= voters->count &&
           voters->count != 0 && !voters->is_changing &&
           lacks_leader(self, group) == HEALTH_NO_QUORUM;
}

static void check_catalog(struct decision *self)
{
    const struct reports *reports = self->reports;
    const struct replica_voters *voters = &reports->voters;
    if (!health_has_catalog_leader(reports)) {
        add_no_catalog_leader(self);
        return;
    }
    if (is_blocked(self, CATALOG, voters)) {
        reasons_add(self->reasons,
                    (struct reason){REASON_NO_CATALOG_LEADER, HEALTH_NO_QUORUM, 0, BLOCKED_REMEDY},
                    "the catalogue cannot be changed: too few voters store what its leader sends");
    }
    unsigned members = 0; /* a removed node votes until it is replaced */
    for (unsigned i = 0; i < voters->count; i++) {
        members += reports_find(reports, voters->nodes[i]) != NULL;
        if ((voters->caught_up >> i & 1) == 0 && is_up(reports, voters->nodes[i])) {
            reasons_add(self->reasons, about(REASON_CATALOG_BEHIND, voters->nodes[i]),
                        "node %" PRIu32 " is catching up on the catalogue", voters->nodes[i]);
        }
    }
    if (reports->count >= VOTERS && members < VOTERS) {
        reasons_add(self->reasons, about(REASON_CATALOG_BEHIND, 0),
                    "the catalogue does not have three voters yet");
    }
    if (reports_machines(reports) >= VOTERS && has_pair(reports, voters)) {
        struct reason reason = about(REASON_SHARED_MACHINE, 0);
        reason.remedy = "start the nodes of the other machines: one of them then takes a vote";
        reasons_add(self->reasons, reason, "the catalogue has several voters on one machine");
    }
}

/* --- nodes --- */

static void check_problems(struct decision *self, uint32_t node,
                           const struct daemon_report_view *daemon)
{
    static const struct {
        Railgun__DaemonProblem__Kind problem;
        enum reason_kind kind;
        const char *text;
        const char *unit; /* NULL: the text has no number */
    } table[] = {
        {RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL, REASON_DISK_FULL, "has a full disk", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW, REASON_DISK_SLOW, "has a slow disk", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__DISK_LAGS, REASON_DISK_SLOW,
         "has a slow disk: a sync takes", "ms"},
        {RAILGUN__DAEMON_PROBLEM__KIND__LOGINS, REASON_LOGINS_SLOW,
         "checks passwords too slowly:", "logins have timed out or were turned away"},
        {RAILGUN__DAEMON_PROBLEM__KIND__PUBLISHERS_BLOCKED, REASON_PUBLISHERS_BLOCKED, "has told",
         "of its clients to stop publishing"},
        {RAILGUN__DAEMON_PROBLEM__KIND__OLD_COPY, REASON_OLD_COPY,
         "has stopped replicas, because a data directory is an old copy, or for a repair", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__CONFLICT, REASON_DISK_CONFLICT,
         "has stopped replicas, because a disk in the cluster has had two histories", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__OLD_CATALOG, REASON_CATALOG_BEHIND,
         "cannot tell whether its catalogue is current", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__RECOVERING, REASON_RECOVERY_OPEN,
         "waits for a recovery of the catalogue that was not finished", NULL},
        {RAILGUN__DAEMON_PROBLEM__KIND__DAMAGED, REASON_RECORDS_DAMAGED, "has",
         "damaged records of which there is no other copy"},
        {RAILGUN__DAEMON_PROBLEM__KIND__UNMENDED, REASON_RECORDS_DAMAGED, "has",
         "records in damaged files, until they have come back from the object store"},
        {RAILGUN__DAEMON_PROBLEM__KIND__STORE_BEHIND, REASON_STORE_BEHIND,
         "has changes of the last", "s that are not in the object store: more than store.max_lag"},
        {RAILGUN__DAEMON_PROBLEM__KIND__SEAL_BEHIND, REASON_SEAL_BEHIND,
         "has had a journal of more than twice its goal for", "s"},
        {RAILGUN__DAEMON_PROBLEM__KIND__CLOCK, REASON_CLOCK_WRONG, "has a clock that is",
         "s away from those of the other nodes"},
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        uint64_t number = daemon_report_has(daemon, table[i].problem);
        struct reason reason = about(table[i].kind, node);
        if (number != 0 && table[i].unit != NULL) {
            reasons_add(self->reasons, reason, "%.*s of node %" PRIu32 " %s %" PRIu64 " %s",
                        TEXT(daemon->daemon), node, table[i].text, number, table[i].unit);
        } else if (number != 0) {
            reasons_add(self->reasons, reason, "%.*s of node %" PRIu32 " %s", TEXT(daemon->daemon),
                        node, table[i].text);
        }
    }
    struct span cause = daemon_report_why(daemon, RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL);
    if (cause.size != 0) {
        struct reason reason = about(REASON_DISK_FULL, node);
        reason.remedy = "that space returns when the object store works: adminctl store check";
        reasons_add(self->reasons, reason, "on the full disk of node %" PRIu32 ", %.*s", node,
                    TEXT(cause));
    }
    cause = daemon_report_why(daemon, RAILGUN__DAEMON_PROBLEM__KIND__CERTIFICATE);
    if (cause.size != 0) {
        reasons_add(self->reasons, about(REASON_CERTIFICATE_UNUSABLE, node),
                    "node %" PRIu32 " cannot use its certificate: %.*s", node, TEXT(cause));
    }
    cause = daemon_report_why(daemon, RAILGUN__DAEMON_PROBLEM__KIND__OTHER_CLUSTER);
    if (cause.size != 0) {
        reasons_add(self->reasons, about(REASON_OTHER_CLUSTER, node), "node %" PRIu32 ": %.*s",
                    node, TEXT(cause));
    }
    cause = daemon_report_why(daemon, RAILGUN__DAEMON_PROBLEM__KIND__ISSUER);
    if (cause.size != 0) {
        reasons_add(self->reasons, about(REASON_ISSUER_UNREACHABLE, node),
                    "node %" PRIu32 " gets no keys from the OIDC issuer: %.*s", node, TEXT(cause));
    }
}

/* A report names only a few streams. Replicas that miss the same records share a reason. */
static void add_store_lost(struct decision *self, const struct catalog_stream *stream,
                           const struct daemon_problem_view *problem)
{
    if (stream != NULL) {
        reasons_add(self->reasons, about(REASON_STORE_LOST, 0),
                    "the object store has lost %" PRIu64 " records of stream %s, first the offsets "
                    "%" PRIu64 " to %" PRIu64,
                    problem->number, stream->key, problem->first, problem->last);
    }
}

static void add_push_lost(struct decision *self, const struct catalog_stream *stream,
                          const struct daemon_problem_view *problem)
{
    struct span name = problem->cause;
    if (stream != NULL) {
        reasons_add(self->reasons, about(REASON_PUSH_LOST, 0),
                    "pushes of stream %s, such as '%.*s', have lost %" PRIu64
                    " records: retention or a purge has removed them first",
                    stream->key, TEXT(name), problem->number);
    }
}

/* People know the stream, not its table. */
static void add_timers_late(struct decision *self, const struct catalog_stream *table,
                            const struct daemon_problem_view *problem)
{
    struct span namespace_ = catalog_stream_namespace(table);
    reasons_add(self->reasons, about(REASON_TIMERS_LATE, 0), "the timers of stream %.*s/%s %s%.*s",
                TEXT(namespace_), spec_text(&table->spec, SPEC_STREAM_TIMERS_OF),
                problem->cause.size != 0 ? "are held: " : "are over a minute late",
                TEXT(problem->cause));
}

static void check_mirror(struct decision *self, uint32_t node, const struct catalog_stream *stream,
                         const struct daemon_problem_view *problem)
{
    LOCAL_BUF(key);
    struct span name = problem->mirror;
    buf_printf(&key, "%.*s/" MIRROR_PREFIX "%.*s", TEXT(catalog_stream_namespace(stream)),
               TEXT(name));
    const struct catalog_stream *mirror = catalog_find_stream(self->input->catalog, buf_span(&key));
    struct span why = mirror != NULL ? problem->cause : span_of("there is no such mirror");
    if (problem->kind == RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_SPLIT) {
        if (mirror != NULL) {
            reasons_add(
                self->reasons, about(REASON_MIRROR_SPLIT, 0),
                "the source of mirror '%.*s' has records that promoted streams lack, such as %s",
                TEXT(name), stream->key);
        }
    } else if (mirror == NULL || problem->kind == RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_STOPPED) {
        reasons_add(self->reasons, about(REASON_MIRROR_STOPPED, 0),
                    "mirror '%.*s' has stopped (%s): %.*s", TEXT(name), stream->key, TEXT(why));
    } else if (problem->kind == RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_FROZEN) {
        half_done_check_frozen_source(self, mirror, stream);
    } else if (problem->number > mirror->spec.numbers[SPEC_STREAM_MIRROR_MAX_LAG]) {
        reasons_add(self->reasons, about(REASON_MIRROR_BEHIND, node),
                    "mirror '%.*s' is %" PRIu64 " s behind (%s)", TEXT(name),
                    problem->number / 1000, stream->key);
    }
}

static void check_named_streams(struct decision *self, uint32_t node,
                                const struct daemon_report_view *daemon)
{
    static const char waits[] = "with outputs of transactions that their targets do not take, on";
    uint64_t unnamed = 0;
    VIEW_EACH (daemon_problem, problem, daemon->problems) {
        const struct catalog_stream *stream =
            catalog_find_log_group(self->input->catalog, problem.log_group);
        if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__STORE_LOST) {
            add_store_lost(self, stream, &problem);
        } else if (problem.has_mirror && stream != NULL) {
            check_mirror(self, node, stream, &problem);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__LARGE_SET && stream != NULL) {
            reasons_add_stream(self->reasons, about(REASON_REMOVED_SET_LARGE, 0),
                               "whose set of removed offsets takes over 16 MiB", stream->key);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__OUTPUTS_TOO_LARGE &&
                   stream != NULL) {
            reasons_add(self->reasons, about(REASON_STORE_BEHIND, node),
                        "over 48 MiB of outputs wait in stream %s: they are not uploaded to the "
                        "object store until their targets take them",
                        stream->key);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__KEYS_FULL && stream != NULL) {
            reasons_add(self->reasons, about(REASON_KEYS_FULL, node),
                        "node %" PRIu32 " lacks memory for the keys of streams such as %s", node,
                        stream->key);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__TRANSACTION_HANGS &&
                   stream != NULL) {
            reasons_add(self->reasons, about(REASON_TRANSACTION_HANGS, 0),
                        "the Kafka transaction '%s' is past its timeout, and holds back the "
                        "readers of stream %s",
                        STR_ESCAPE(128, problem.cause), stream->key);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__TIMERS_LATE && stream != NULL) {
            add_timers_late(self, stream, &problem);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__RELAY_LATE && stream != NULL) {
            reasons_add(self->reasons, about(REASON_RELAY_LATE, 0),
                        "dead letters or delayed messages have waited over a minute in stream %s",
                        stream->key);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__PUSH_LOST) {
            add_push_lost(self, stream, &problem);
        } else if (problem.kind == RAILGUN__DAEMON_PROBLEM__KIND__OUTPUTS_WAIT) {
            if (stream != NULL) {
                reasons_add_stream(self->reasons, about(REASON_OUTPUTS_WAIT, node), waits,
                                   stream->key);
            } else {
                unnamed += problem.number;
            }
        }
    }
    if (unnamed != 0) {
        reasons_add(self->reasons, about(REASON_OUTPUTS_WAIT, node),
                    "%" PRIu64 " deleted or further streams %s node %" PRIu32, unnamed, waits,
                    node);
    }
}

static void add_cut(struct decision *self, uint32_t from, uint32_t to)
{
    reasons_add(self->reasons, about(REASON_LINK_CUT, from),
                "node %" PRIu32 " cannot reach node %" PRIu32, from, to);
}

/* If the other daemon is down, that is the reason, and not the link. */
static bool is_running(const struct reports *reports, uint32_t node, struct span name)
{
    const struct report *report = reports_find(reports, node);
    struct daemon_report_view daemon;
    return report != NULL && report_find_daemon(report, name, &daemon) &&
           span_is(daemon.state, "ready");
}

static void check_daemon(struct decision *self, uint32_t node,
                         const struct daemon_report_view *daemon)
{
    if (span_is(daemon->state, "down") || span_is(daemon->state, "hung")) {
        reasons_add(self->reasons, about(REASON_DAEMON_DOWN, node), "%.*s of node %" PRIu32 " %s",
                    TEXT(daemon->daemon), node,
                    span_is(daemon->state, "down") ? "is down" : "is down: it does not answer");
    } else if (!span_is(daemon->state, "ready")) {
        reasons_add(self->reasons, about(REASON_DAEMON_NOT_READY, node),
                    "%.*s of node %" PRIu32 " is %.*s%s%.*s", TEXT(daemon->daemon), node,
                    TEXT(daemon->state), daemon->detail.size != 0 ? ": " : "",
                    TEXT(daemon->detail));
    } else if (daemon->detail.size != 0 && span_is(daemon->daemon, "tierd-0")) {
        reasons_add(self->reasons, about(REASON_STORE_DOWN, node),
                    "node %" PRIu32 " cannot use the object store: %.*s", node,
                    TEXT(daemon->detail));
    }
    if (daemon_report_has(daemon, RAILGUN__DAEMON_PROBLEM__KIND__STORE) != 0) {
        reasons_add(self->reasons, about(REASON_STORE_DOWN, node), "node %" PRIu32 ": %.*s", node,
                    TEXT(daemon->detail));
    }
    check_problems(self, node, daemon);
    check_named_streams(self, node, daemon);
    VIEW_EACH (daemon_peer, peer, daemon->unreachable) {
        if (is_running(self->reports, peer.node, peer.daemon)) {
            add_cut(self, node, peer.node);
        }
    }
}

/* The name of the node's machine, if it has several nodes and none is up; otherwise NULL. */
static const char *silent_machine(const struct decision *self, const struct report *report)
{
    size_t count = 0;
    for (size_t i = 0; report->machine != 0 && i < self->reports->count; i++) {
        const struct report *other = &self->reports->nodes[i];
        if (other->machine == report->machine && other->is_up) {
            return NULL;
        }
        count += other->machine == report->machine;
    }
    const struct cluster_node *node =
        count > 1 ? cluster_table_find(catalog_nodes(self->input->catalog), report->node) : NULL;
    return node != NULL ? node->machine : NULL;
}

/* Judge a node without a report by what the others reach. */
static void check_silent_node(struct decision *self, const struct report *report)
{
    static const char *const daemons[] = {"logd-0", "frontd-0", "routerd-0"};
    const struct reports *reports = self->reports;
    uint32_t node = report->node;
    if (reports_reach(reports, node, span_of("raftd-0"))) {
        add_cut(self, reports->own, node);
    } else if (report->logd == REPORT_LOGD_DOWN &&
               reports_reach(reports, node, span_of("frontd-0"))) {
        struct reason reason = about(REASON_NODE_DOWN, node);
        reason.remedy = "check the disk of node #: dmesg, and adminctl doctor there. If the disk "
                        "works, read the logs of these daemons, and start them";
        reasons_add(self->reasons, reason,
                    "the disk of node %" PRIu32 " may hang: its frontd answers, but not raftd and "
                    "logd, which need the disk",
                    node);
        return;
    } else if (report->logd == REPORT_LOGD_DOWN) {
        struct reason reason = about(REASON_NODE_DOWN, node);
        /* without a leader of the catalogue, no node can be removed */
        reason.remedy =
            health_has_catalog_leader(reports) ? NULL : "start it, and check the network";
        const char *machine = silent_machine(self, report);
        reasons_add(self->reasons, reason, "node %" PRIu32 " is down, or cannot be reached%s%s",
                    node, machine != NULL ? ", like its whole machine " : "", or_empty(machine));
        return;
    } else {
        reasons_add(self->reasons, about(REASON_DAEMON_DOWN, node),
                    "raftd-0 of node %" PRIu32 " is down, or cannot be reached", node);
    }
    for (size_t i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        if (!reports_reach(reports, node, span_of(daemons[i]))) {
            reasons_add(self->reasons, about(REASON_DAEMON_DOWN, node),
                        "%s of node %" PRIu32 " is down, or cannot be reached", daemons[i], node);
        }
    }
}

static bool is_removing(const struct decision *self, uint32_t number)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(self->input->catalog), number);
    return node != NULL && node->is_removing;
}

static void hold_back(struct decision *self, uint32_t node)
{
    const struct report *report = reports_find(self->reports, node);
    if (report != NULL) {
        self->is_catching_up[report - self->reports->nodes] = true;
    }
}

/* Returns true if a running successor explains why the node is down. */
static bool check_succession(struct decision *self, const struct report *report)
{
    const struct catalog *catalog = self->input->catalog;
    const struct cluster_node *node = cluster_table_find(catalog_nodes(catalog), report->node);
    const struct cluster_node *successor =
        node != NULL ? succession_successor(catalog_nodes(catalog), node) : NULL;
    if (successor == NULL) {
        return false;
    }
    hold_back(self, node->node); /* if it has returned, its own catalogue may not be current yet */
    if (succession_awaited(catalog, &self->reports->voters, successor) != 0) {
        hold_back(self, successor->node);
    }
    if (report->is_up || report->logd != REPORT_LOGD_DOWN ||
        !is_up(self->reports, successor->node)) {
        return false;
    }
    reasons_add(self->reasons, about(REASON_NODE_REPLACED, node->node),
                "node %" PRIu32 " is down, and node %" PRIu32
                " at the same address is taking over its vote and replicas",
                node->node, successor->node);
    return true;
}

static void check_node(struct decision *self, const struct report *report)
{
    if (!check_succession(self, report) && !report->is_up) {
        check_silent_node(self, report);
    }
    struct daemon_report_view daemon;
    for (struct view_list rest = report_daemons(report); report_next_daemon(&rest, &daemon);) {
        check_daemon(self, report->node, &daemon);
    }
    if (report->is_drained && is_removing(self, report->node)) {
        struct reason reason = about(REASON_NODE_DRAINED, report->node);
        reason.remedy = "wait until it is empty: adminctl cluster plan shows the moves. To keep "
                        "it: adminctl node remove # --cancel";
        reasons_add(self->reasons, reason, "node %" PRIu32 " is drained, and is being removed",
                    report->node);
    } else if (report->is_drained) {
        reasons_add(self->reasons, about(REASON_NODE_DRAINED, report->node),
                    "node %" PRIu32 " is drained", report->node);
    }
}

/* A node needs no pushd, but pushes need one somewhere. If it is down, that is a reason already. */
static void check_pushes(struct decision *self)
{
    struct daemon_report_view pushd;
    for (size_t i = 0; i < self->reports->count; i++) {
        const struct report *report = &self->reports->nodes[i];
        if (!report->is_up || report_find_daemon(report, span_of("pushd-0"), &pushd)) {
            return;
        }
    }
    WALK_EACH (const struct catalog_group, group, catalog_next_group, self->input->catalog) {
        if (group->stream->deleted_us == 0 && spec_is_push(&group->spec)) {
            struct reason reason = about(REASON_DAEMON_DOWN, 0);
            reason.remedy = "start pushd on the nodes, or delete the pushes: adminctl push ls";
            reasons_add(self->reasons, reason, "there are pushes, but no node has a pushd");
            return;
        }
    }
}

/* --- streams --- */

static void add_replica(struct decision *self, const struct catalog_stream *stream, uint32_t node)
{
    const struct report *report = reports_find(self->reports, node);
    if (report == NULL) {
        struct reason reason = about(REASON_REPLICA_MISSING, 0);
        reason.remedy =
            "a new replica needs a node that runs, "
            "has free space, and has none of the stream on its machine; "
            "if there is none, mend one, or add one: adminctl cluster token, with the role root. "
            "adminctl cluster plan says what the streams wait for";
        if (catalog_stream_replicas_due(stream) > reports_machines(self->reports) &&
            reports_machines(self->reports) >= CATALOG_REPLICAS_USUAL) {
            reason.remedy = "add nodes: adminctl cluster token, with the role root. If three "
                            "replicas are enough: adminctl stream set NAME --replicas 3";
            reasons_add_stream(self->reasons, reason,
                               self->reports->siblings != 0
                                   ? "with too few machines for five replicas"
                                   : "with too few nodes for five replicas",
                               stream->key);
            return;
        }
        reasons_add_stream(self->reasons, reason, "with too few replicas", stream->key);
        return;
    }
    hold_back(self, node);
    if (report->logd == REPORT_LOGD_DOWN) {
        reasons_add_stream(self->reasons, about(REASON_REPLICA_MISSING, node),
                           "without the replica on", stream->key);
    } else {
        reasons_add_stream(self->reasons, about(REASON_REPLICA_BEHIND, node), "catching up on",
                           stream->key);
    }
}

/* The stream lacks a replica. The nodes that are to get one are not ready until it votes. If every
 * node needs a replica, that is known before the plan says so. */
static void hold_back_targets(struct decision *self, const struct catalog_stream *stream,
                              const struct replica_voters *voters)
{
    const struct reports *reports = self->reports;
    uint32_t targets[CATALOG_REPLICAS_MAX];
    unsigned count = stream_wanted_nodes(stream, targets);
    if (reports->siblings == 0 && reports->count == catalog_stream_replicas_due(stream)) {
        for (count = 0; count < reports->count; count++) {
            targets[count] = reports->nodes[count].node;
        }
    }
    for (unsigned i = 0; i < count; i++) {
        if (!search_u32(voters->nodes, voters->count, targets[i])) {
            hold_back(self, targets[i]);
        }
    }
}

/* A stream that moves is healthy while it has enough voters, and all of them are caught up. */
static void check_replicas(struct decision *self, const struct catalog_stream *stream,
                           const struct replica_voters *voters)
{
    uint32_t wanted[CATALOG_REPLICAS_MAX];
    unsigned wanted_count = stream_wanted_nodes(stream, wanted);
    unsigned lacking = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        if ((voters->caught_up >> i & 1) == 0) {
            add_replica(self, stream, voters->nodes[i]);
            lacking++;
        }
    }
    for (unsigned i = 0; i < wanted_count && voters->count < wanted_count; i++) {
        if (!search_u32(voters->nodes, voters->count, wanted[i])) {
            add_replica(self, stream, wanted[i]);
            lacking++;
        }
    }
    if (lacking == 0 && reports_lacks_replicas(self->reports, stream)) {
        add_replica(self, stream, 0);
        lacking++;
    }
    if (lacking != 0) {
        self->incomplete++;
        hold_back_targets(self, stream, voters);
    }
    if (wanted_count > 1 && has_pair(self->reports, voters)) {
        reasons_add_stream(self->reasons, about(REASON_SHARED_MACHINE, 0),
                           "with several replicas on one machine", stream->key);
    }
}

/* Returns false if the stream refuses publishes. */
static bool check_space(struct decision *self, const struct catalog_stream *stream,
                        const struct replica_voters *voters)
{
    unsigned full = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        for (size_t k = 0; k < self->full_count; k++) {
            full += self->full[k] == voters->nodes[i];
        }
    }
    if (full != 0 && 2 * full >= voters->count) {
        struct reason reason = about(REASON_DISK_FULL, 0);
        reason.remedy = "free some space on the nodes whose disks are full";
        reasons_add_stream(self->reasons, reason,
                           "refusing publishes, because too many of the replicas' disks are full",
                           stream->key);
        return false;
    }
    return true;
}

/* Append the nodes in the order of their numbers, so that streams on the same nodes share a
 * reason. */
static void put_voters(const struct reports *reports, const struct replica_voters *voters,
                       struct buf *out)
{
    uint32_t last = 0;
    buf_append_text(out, voters->count == 1 ? "; only replica on node" : "; replicas on nodes");
    for (unsigned done = 0; done < voters->count; done++) {
        uint32_t node = UINT32_MAX;
        for (unsigned i = 0; i < voters->count; i++) {
            node = voters->nodes[i] > last && voters->nodes[i] < node ? voters->nodes[i] : node;
        }
        buf_printf(out, "%s %" PRIu32 "%s", done == 0 ? "" : ",", node,
                   reports_find(reports, node) == NULL ? " (removed)"
                   : reports_logd_is_up(reports, node) ? ""
                                                       : " (no answer)");
        last = node;
    }
}

/* Returns NULL if the usual remedy fits: a majority is back once some nodes answer again. */
static const char *leaderless_remedy(const struct reports *reports,
                                     const struct replica_voters *voters)
{
    unsigned up = 0;
    unsigned known = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        up += reports_logd_is_up(reports, voters->nodes[i]);
        known += reports_find(reports, voters->nodes[i]) != NULL;
    }
    if (2 * known <= voters->count) {
        return "too few of their nodes are left: adminctl stream repair --all";
    }
    if (voters->count == 2 && up == 1) {
        return "they were moving, and need both nodes: bring back the one that does not answer. If "
               "it is lost for good: adminctl node remove NODE --accept-loss; then go on with the "
               "other's records: adminctl stream repair --all";
    }
    return up < known ? NULL
                      : "their nodes run: wait for the election. If it lasts, mend the other "
                        "reasons, and check that logd has its disk mounted there; if most "
                        "replicas are lost for good: adminctl stream repair --all";
}

static void check_stream(struct decision *self, const struct catalog_stream *stream)
{
    struct stream_state state;
    LOCAL_BUF(text);
    reports_stream(self->reports, stream, &state);
    if (state.leader != 0) {
        if (check_space(self, stream, &state.voters) &&
            is_blocked(self, stream->log_group, &state.voters)) {
            reasons_add_stream(
                self->reasons,
                (struct reason){REASON_NO_STREAM_LEADER, HEALTH_NO_QUORUM, 0, BLOCKED_REMEDY},
                "refusing publishes, because too few replicas store what their leader sends",
                stream->key);
            self->leaderless++;
        }
        check_replicas(self, stream, &state.voters);
        return;
    }
    struct reason reason = {.kind = REASON_NO_STREAM_LEADER,
                            .state = lacks_leader(self, stream->log_group)};
    buf_append_text(&text, reason.state == HEALTH_NO_QUORUM ? "unavailable, with no leader"
                                                            : "waiting for a leader");
    if (!reasons_are_many(self->reasons, reason.kind)) {
        put_voters(self->reports, &state.voters, &text);
        reason.remedy = leaderless_remedy(self->reports, &state.voters);
    }
    reasons_add_stream(self->reasons, reason, buf_text(&text), stream->key);
    self->leaderless++;
}

/* --- the verdict --- */

/* Clients may have saved its certificate on its first day, and that is valid for ten years. */
static void check_authority(struct decision *self)
{
    enum { VALID_DAYS = 3650, WARN_DAYS = 365 };
    uint64_t age = self->input->authority_days;
    if (age >= VALID_DAYS - WARN_DAYS) {
        reasons_add(
            self->reasons, about(REASON_AUTHORITY_OLD, 0),
            "certificates of the authority that clients have saved begin to expire in %" PRIu64
            " days",
            age < VALID_DAYS ? VALID_DAYS - age : 0);
    }
}

static void check_all(struct decision *self)
{
    if (health_is_removed(self->input)) {
        reasons_add(self->reasons,
                    (struct reason){REASON_REMOVED, HEALTH_NO_QUORUM, self->reports->own, NULL},
                    "node %" PRIu32 " was removed from the cluster", self->reports->own);
        return;
    }
    check_catalog(self);
    if (level_is_old(self->input->catalog)) {
        reasons_add(self->reasons, (struct reason){REASON_OLD_LEVEL, HEALTH_NO_QUORUM, 0, NULL},
                    "the cluster has level %" PRIu32 ", and version " RAILGUN_VERSION
                    " serves only from level 6 on",
                    catalog_level(self->input->catalog));
        return; /* daemons and streams only wait for the level */
    }
    half_done_check_hold(self);
    if (self->reports->has_only_voters) {
        const struct report *own = reports_find(self->reports, self->reports->own);
        if (own != NULL) {
            check_node(self, own);
        }
        return;
    }
    for (size_t i = 0; i < self->reports->count; i++) {
        const struct report *report = &self->reports->nodes[i];
        check_node(self, report);
        if (reports_lacks_space(self->reports, report->node, 0) &&
            self->full_count < CLUSTER_NODES_MAX) {
            self->full[self->full_count++] = report->node;
        }
    }
    check_pushes(self);
    check_authority(self);
    erasures_check(self);
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self->input->catalog) {
        if (stream->deleted_us == 0) {
            check_stream(self, stream);
            half_done_check_freeze(self, stream);
            half_done_check_awaits(self, stream);
            half_done_check_promotion(self, stream);
        }
    }
    half_done_check_restores(self);
}

void health_decide(const struct health_input *input, struct health_memory *memory, struct buf *out)
{
    const struct reports *reports = input->reports;
    struct decision self = {.input = input,
                            .reports = reports,
                            .before = memory,
                            .after = {hash64_new()},
                            .reasons = reasons_new(),
                            .is_catching_up = MEM_NEW_ARRAY(reports->count, bool)};
    unsigned up = 0;
    check_all(&self);
    size_t health = pb_begin(out, VERDICT__HEALTH);
    reasons_write(self.reasons, out);
    pb_end(out, health);
    for (size_t i = 0; i < reports->count; i++) {
        up += reports->nodes[i].is_up;
        if (self.is_catching_up[i]) {
            pb_append_varint(out, VERDICT__CATCHING_UP, reports->nodes[i].node);
        }
    }
    VIEW_WRITE(out, verdict, WITH(nodes, (uint32_t) reports->count), WITH(nodes_up, up),
               WITH(leaderless, self.leaderless), WITH(incomplete, self.incomplete));
    health_memory_release(memory);
    *memory = self.after;
    mem_free(self.is_catching_up);
    reasons_destroy(&self.reasons);
}
