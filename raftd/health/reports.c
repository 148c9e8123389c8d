/* reports: see the header. Owns the answers. They come from other nodes, so whatever cannot be read
 * counts as missing. */
#include "raftd/health/reports.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/cluster.h"
#include "common/wire/near.h"

static const char LOGD[] = "logd-0";

struct reports *reports_new(size_t count)
{
    struct reports *self = MEM_NEW(struct reports);
    self->nodes = MEM_NEW_ARRAY(count, struct report);
    self->count = count;
    self->streams = hash64_new();
    self->learners = hash64_new();
    return self;
}

void reports_destroy(struct reports **self)
{
    if (*self == NULL) {
        return;
    }
    hash64_destroy_all(&(*self)->streams);
    hash64_destroy(&(*self)->learners);
    for (size_t i = 0; i < (*self)->count; i++) {
        buf_release(&(*self)->nodes[i].message);
    }
    mem_free((*self)->nodes);
    MEM_FREE(*self);
}

const struct report *reports_find(const struct reports *self, uint32_t node)
{
    size_t low = 0;
    for (size_t high = self->count; low < high;) {
        size_t middle = (low + high) / 2;
        if (self->nodes[middle].node < node) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < self->count && self->nodes[low].node == node ? &self->nodes[low] : NULL;
}

/* --- daemons --- */

struct view_list report_daemons(const struct report *self)
{
    return node_report_view(buf_span(&self->message)).daemons;
}

bool report_next_daemon(struct view_list *rest, struct daemon_report_view *ret_daemon)
{
    for (struct span item; view_next_bytes(rest, &item);) {
        if (daemon_report_view_read(item, ret_daemon) == 0) {
            return true;
        }
    }
    return false;
}

bool report_find_daemon(const struct report *self, struct span name,
                        struct daemon_report_view *ret_daemon)
{
    for (struct view_list rest = report_daemons(self); report_next_daemon(&rest, ret_daemon);) {
        if (span_equal(ret_daemon->daemon, name)) {
            return true;
        }
    }
    return false;
}

bool daemon_report_answers(const struct daemon_report_view *self)
{
    return !span_is(self->state, "down") && !span_is(self->state, "hung") &&
           !span_is(self->state, "waiting");
}

/* A DaemonProblem; empty: there is none of this kind. */
static struct daemon_problem_view problem_find(const struct daemon_report_view *self,
                                               Railgun__DaemonProblem__Kind kind)
{
    VIEW_EACH (daemon_problem, problem, self->problems) {
        if (problem.kind == (uint32_t) kind) {
            return problem;
        }
    }
    return (struct daemon_problem_view){0};
}

uint64_t daemon_report_has(const struct daemon_report_view *self, Railgun__DaemonProblem__Kind kind)
{
    return problem_find(self, kind).number;
}

struct span daemon_report_why(const struct daemon_report_view *self,
                              Railgun__DaemonProblem__Kind kind)
{
    return problem_find(self, kind).cause;
}

bool daemon_report_misses(const struct daemon_report_view *self, uint32_t node, struct span name)
{
    VIEW_EACH (daemon_peer, peer, self->unreachable) {
        if (peer.node == node && span_equal(peer.daemon, name)) {
            return true;
        }
    }
    return false;
}

/* Each raftd connects to all other raftds, and each frontd to the other daemons of all nodes. In a
 * large cluster, that holds only for the voters' raftds, and for near nodes. */
static bool connects(const struct reports *self, const struct report *from, const struct report *to,
                     struct span name)
{
    bool votes = search_u32(self->voters.nodes, self->voters.count, to->node);
    return span_is(name, "raftd-0") ? votes : cluster_is_near(self->count, from->index, to->index);
}

bool reports_reach(const struct reports *self, uint32_t node, struct span name)
{
    struct span witness = span_is(name, "raftd-0") ? name : span_of("frontd-0");
    struct daemon_report_view daemon;
    const struct report *to = self->is_large ? reports_find(self, node) : NULL;
    for (size_t i = 0; i < self->count; i++) {
        if (self->nodes[i].node != node &&
            (to == NULL || connects(self, &self->nodes[i], to, name)) &&
            report_find_daemon(&self->nodes[i], witness, &daemon) && daemon.version.size != 0 &&
            span_is(daemon.state, "ready") && !daemon_report_misses(&daemon, node, name)) {
            return true;
        }
    }
    return false;
}

static enum report_logd logd_of(const struct reports *self, const struct report *report)
{
    struct daemon_report_view logd;
    if (!report_find_daemon(report, span_of(LOGD), &logd)) {
        return reports_reach(self, report->node, span_of(LOGD)) ? REPORT_LOGD_SILENT
                                                                : REPORT_LOGD_DOWN;
    }
    return span_is(logd.state, "ready") ? REPORT_LOGD_REPORTS : REPORT_LOGD_DOWN;
}

static enum report_logd logd_at(const struct reports *self, uint32_t node)
{
    const struct report *report = reports_find(self, node);
    return report != NULL ? report->logd : REPORT_LOGD_DOWN;
}

bool reports_logd_is_up(const struct reports *self, uint32_t node)
{
    return logd_at(self, node) != REPORT_LOGD_DOWN;
}

bool report_lacks_logd(const struct report *self)
{
    bool runs = self->is_up || self->has_session;
    return self->logd == REPORT_LOGD_SILENT || (runs && self->logd == REPORT_LOGD_DOWN);
}

bool reports_can_take_replicas(const struct reports *self, uint32_t node)
{
    struct daemon_report_view logd;
    const struct report *report = reports_find(self, node);
    /* If its disk hangs, its sessions outlive its answers by some seconds. */
    return report != NULL && report->logd != REPORT_LOGD_DOWN &&
           (report->is_up || !report->has_session) &&
           (!report_find_daemon(report, span_of(LOGD), &logd) ||
            (daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL) == 0 &&
             daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW) == 0 &&
             daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__OLD_CATALOG) == 0));
}

bool reports_lacks_space(const struct reports *self, uint32_t node, uint64_t bytes)
{
    const struct report *report = reports_find(self, node);
    struct daemon_report_view logd;
    if (report == NULL || !report_find_daemon(report, span_of(LOGD), &logd)) {
        return false;
    }
    uint64_t size = logd.disk_bytes;
    uint64_t used = logd.disk_used;
    return daemon_report_has(&logd, RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL) != 0 ||
           (size != 0 && bytes > size - min_u64(used, size));
}

/* --- streams --- */

static struct stream_state stream_read(const struct stream_report_view *report, uint32_t sender)
{
    struct stream_state state = {
        .leader = report->has_leader ? report->leader : sender,
        .term = report->term,
        .has_size = report->has_bytes,
        .bytes = report->bytes,
        .uploaded_bytes = min_u64(report->uploaded_bytes, report->bytes),
        .rate = report->rate,
        .progress = report->progress,
        .voters = {.caught_up = report->caught_up, .is_changing = report->has_changing},
    };
    struct view_list nodes = report->voters;
    for (uint64_t node; state.voters.count < RAFT_MEMBERS_MAX && view_next_number(&nodes, &node);) {
        state.voters.nodes[state.voters.count++] = (uint32_t) node;
    }
    if (state.voters.count == 0 && state.leader == sender) {
        state.voters = (struct replica_voters){.nodes = {sender}, .count = 1, .caught_up = 1};
    }
    return state;
}

/* A bit for each voter whose logd is in this state. */
static uint32_t voters_with(const struct reports *self, const struct replica_voters *voters,
                            enum report_logd logd)
{
    uint32_t bits = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        bits |= (uint32_t) (logd_at(self, voters->nodes[i]) == logd) << i;
    }
    return bits;
}

static uint64_t learner_key(uint64_t log_group, uint32_t node)
{
    return hash_bytes(span_make(&log_group, sizeof(log_group)), node);
}

static void stream_take(struct reports *self, const struct stream_report_view *report,
                        uint32_t sender)
{
    struct stream_state told = stream_read(report, sender);
    uint64_t log_group = report->log_group;
    if (told.leader == 0) {
        (void) hash64_put(self->learners, learner_key(log_group, sender), self); /* a set */
    }
    if (told.leader != sender) {
        if (logd_at(self, told.leader) != REPORT_LOGD_SILENT) {
            return; /* the leader is down, or speaks for itself */
        }
        told.voters.caught_up |= voters_with(self, &told.voters, REPORT_LOGD_SILENT);
    }
    struct stream_state *state = hash64_get(self->streams, log_group);
    if (state == NULL) {
        /* the key was not in the table */
        (void) hash64_put(self->streams, log_group, mem_copy(&told, sizeof(told)));
    } else if (told.term > state->term) {
        *state = told;
    } else if (told.term == state->term &&
               memcmp(told.voters.nodes, state->voters.nodes, sizeof(told.voters.nodes)) == 0) {
        state->voters.caught_up |= told.voters.caught_up; /* another follower */
    }
}

void reports_seal(struct reports *self)
{
    struct daemon_report_view logd;
    for (size_t i = 0; i < self->count; i++) {
        self->nodes[i].logd = logd_of(self, &self->nodes[i]);
    }
    for (size_t i = 0; i < self->count; i++) {
        if (!report_find_daemon(&self->nodes[i], span_of(LOGD), &logd)) {
            continue;
        }
        VIEW_EACH (stream_report, stream, stream_reports_view(logd.streams).streams) {
            stream_take(self, &stream, self->nodes[i].node);
        }
    }
}

unsigned stream_wanted_nodes(const struct catalog_stream *stream,
                             uint32_t ret_nodes[CATALOG_REPLICAS_MAX])
{
    const struct catalog_replicas *replicas =
        stream->placement != NULL ? &stream->placement->wanted : &stream->founders;
    ret_nodes[0] = CLUSTER_FOUNDER;
    for (unsigned i = 0; i < replicas->count; i++) {
        ret_nodes[i] = replicas->items[i].node;
    }
    return replicas->count != 0 ? replicas->count : 1;
}

size_t reports_machines(const struct reports *self)
{
    return self->count - self->siblings;
}

static uint16_t machine_of(const struct reports *self, uint32_t node)
{
    const struct report *report = self->siblings != 0 ? reports_find(self, node) : NULL;
    return report != NULL ? report->machine : 0;
}

bool reports_is_paired(const struct reports *self, const struct replica_voters *voters,
                       uint32_t node)
{
    uint16_t machine = voters->is_changing ? 0 : machine_of(self, node);
    for (unsigned i = 0; machine != 0 && i < voters->count; i++) {
        if (voters->nodes[i] != node && machine_of(self, voters->nodes[i]) == machine) {
            return search_u32(voters->nodes, voters->count, node);
        }
    }
    return false;
}

bool reports_lacks_replicas(const struct reports *self, const struct catalog_stream *stream)
{
    uint32_t nodes[CATALOG_REPLICAS_MAX];
    unsigned due = catalog_stream_replicas_due(stream);
    unsigned count = stream_wanted_nodes(stream, nodes);
    return count < due &&
           (count == 1 ? reports_machines(self) : self->count) >= CATALOG_REPLICAS_USUAL;
}

/* No leader says who votes. While a stream moves, its records are not where it is wanted, but with
 * its members, except those that say that they still copy. */
static void guess_voters(const struct reports *self, const struct catalog_stream *stream,
                         struct replica_voters *voters)
{
    const struct catalog_placement *placement = stream->placement;
    bool moves = placement != NULL && !placement->is_settled && !placement->repair.is_pending;
    for (unsigned i = 0; moves && i < placement->member_count; i++) {
        uint32_t node = placement->members[i].node;
        bool is_left_out = hash64_get(self->learners, learner_key(stream->log_group, node)) != NULL;
        if (!is_left_out && !search_u32(voters->nodes, voters->count, node)) {
            voters->nodes[voters->count++] = node;
        }
    }
    if (voters->count == 0) {
        voters->count = stream_wanted_nodes(stream, voters->nodes);
    }
}

void reports_stream(const struct reports *self, const struct catalog_stream *stream,
                    struct stream_state *ret_state)
{
    const struct stream_state *told = hash64_get(self->streams, stream->log_group);
    struct replica_voters *voters = &ret_state->voters;
    if (told != NULL) {
        *ret_state = *told;
    } else {
        *ret_state = (struct stream_state){0};
        guess_voters(self, stream, voters);
        uint32_t silent = voters_with(self, voters, REPORT_LOGD_SILENT);
        if (silent != 0 && voters_with(self, voters, REPORT_LOGD_REPORTS) == 0) {
            /* Nobody can tell, so assume that the replicas that are up work. */
            ret_state->leader = voters->nodes[__builtin_ctz(silent)];
            voters->caught_up = silent;
        }
    }
    uint32_t up = voters_with(self, voters, REPORT_LOGD_SILENT) |
                  voters_with(self, voters, REPORT_LOGD_REPORTS);
    voters->caught_up &= up;
    if (2 * (unsigned) __builtin_popcount(up) <= voters->count && !voters->is_changing) {
        ret_state->leader = 0;
    }
}
