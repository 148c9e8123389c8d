/* diagnosis: see the header. Must never choose while a node that may have a better replica is
 * silent, nor prefer a longer log to one with a higher term. */
#include "adminctl/repair/diagnosis.h"

#include "common/base/minmax.h"
#include "common/wire/cluster.h"

/* Lost leaders may have reached terms that no survivor has seen. frontds remember those, and follow
 * only a leader with a higher one. */
enum { TERM_MARGIN = 1 << 16 };

bool diagnosis_is_replica(const Railgun__ReplicaReport *report)
{
    return report != NULL && report->state != RAILGUN__REPLICA_REPORT__STATE__NONE;
}

static bool is_usable(const Railgun__ReplicaReport *report)
{
    return report != NULL && diagnosis_is_replica(report) &&
           report->state != RAILGUN__REPLICA_REPORT__STATE__DAMAGED;
}

/* Does the replica take part in its group? */
static bool runs(const struct diagnosis *self, const Railgun__ReplicaReport *report)
{
    const Railgun__CatalogRepair *repair = self->stream->repair;
    return is_usable(report) && report->state != RAILGUN__REPLICA_REPORT__STATE__STOPPED &&
           (repair == NULL || report->incarnation >= repair->incarnation);
}

static int compare_logs(const Railgun__ReplicaReport *a, const Railgun__ReplicaReport *b)
{
    if (a->last_term != b->last_term) {
        return a->last_term > b->last_term ? 1 : -1;
    }
    return (a->last_index > b->last_index) - (a->last_index < b->last_index);
}

static const struct node_answer *find_node(const struct diagnosis *self, uint32_t node)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->nodes[i].node == node) {
            return &self->nodes[i];
        }
    }
    return NULL;
}

/* --- is there a majority? --- */

static bool are_enough(const struct diagnosis *self, Railgun__CatalogReplica *const *voters,
                       size_t count, bool has_leader)
{
    size_t present = 0;
    for (size_t i = 0; i < count; i++) {
        const struct node_answer *node = find_node(self, voters[i]->node);
        const Railgun__ReplicaReport *report = node != NULL ? node->report : NULL;
        present += runs(self, report) && report->incarnation == voters[i]->incarnation &&
                   (has_leader || report->state != RAILGUN__REPLICA_REPORT__STATE__SUSPECT);
    }
    return 2 * present > count;
}

/* Has a recovery of the catalogue lost changes of the stream's replicas? The catalogue would later
 * take voters that it does not know for replicas that have left. While it is on hold, it makes no
 * changes that could explain them. */
static bool is_unknown(const struct diagnosis *self, const Railgun__ReplicaReport *report)
{
    uint32_t known = self->stream->n_placement != 0 ? self->stream->incarnation : 1;
    bool is_higher = false;
    for (size_t i = 0; i < report->n_voters; i++) {
        is_higher = is_higher || report->voters[i]->incarnation > known;
    }
    return is_higher && self->is_on_hold;
}

const struct node_answer *diagnosis_newest(const struct diagnosis *self)
{
    const struct node_answer *best = NULL;
    for (size_t i = 0; self->stream != NULL && i < self->count; i++) {
        const struct node_answer *node = &self->nodes[i];
        if (runs(self, node->report) &&
            (best == NULL || compare_logs(node->report, best->report) > 0)) {
            best = node;
        }
    }
    return best;
}

/* The replica with the newest log knows the newest voters. */
static bool has_majority(const struct diagnosis *self)
{
    const struct node_answer *newest = diagnosis_newest(self);
    const Railgun__ReplicaReport *best = newest != NULL ? newest->report : NULL;
    bool has_leader = false;
    for (size_t i = 0; self->stream != NULL && i < self->count; i++) {
        const Railgun__ReplicaReport *report = self->nodes[i].report;
        if (runs(self, report)) {
            has_leader = has_leader || report->state == RAILGUN__REPLICA_REPORT__STATE__LEADS;
        }
    }
    if (best == NULL || best->alone) {
        return best != NULL;
    }
    return !is_unknown(self, best) && are_enough(self, best->voters, best->n_voters, has_leader) &&
           (best->n_old_voters == 0 ||
            are_enough(self, best->old_voters, best->n_old_voters, has_leader));
}

/* --- who must answer? --- */

static bool has_node(Railgun__CatalogReplica *const *replicas, size_t count, uint32_t node)
{
    size_t i = 0;
    while (i < count && replicas[i]->node != node) {
        i++;
    }
    return i < count;
}

/* Does the catalogue place a replica of the stream on this node? */
static bool is_placed(const Railgun__CatalogStream *stream, uint32_t node)
{
    if (stream->n_placement != 0) {
        return has_node(stream->members, stream->n_members, node);
    }
    return stream->n_founders != 0 ? has_node(stream->founders, stream->n_founders, node)
                                   : node == CLUSTER_FOUNDER;
}

static bool may_have_replica(const struct diagnosis *self, uint32_t node)
{
    const Railgun__CatalogStream *stream = self->stream;
    /* Until a repair is done, the replicas that were not chosen are still there. */
    if (stream == NULL || (stream->repair != NULL && stream->repair->pending) ||
        is_placed(stream, node)) {
        return true;
    }
    for (size_t i = 0; i < self->count; i++) {
        const Railgun__ReplicaReport *report = self->nodes[i].report;
        if (report != NULL && (has_node(report->voters, report->n_voters, node) ||
                               has_node(report->old_voters, report->n_old_voters, node))) {
            return true;
        }
    }
    return false;
}

/* --- records that cannot be read --- */

/* How many offsets in [first, end) are corrupt? */
static uint64_t count_corrupt(const Railgun__ReplicaReport *report, uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    for (size_t i = 0; i + 1 < report->n_corrupt; i += 2) {
        uint64_t from = max_u64(report->corrupt[i], first);
        uint64_t to = report->corrupt[i + 1] < end ? report->corrupt[i + 1] + 1 : end;
        count += to > from ? to - from : 0;
    }
    return count;
}

uint64_t diagnosis_corrupt(const Railgun__ReplicaReport *report)
{
    return count_corrupt(report, report->first_offset, report->next_offset);
}

/* Can `other` read a record that is corrupt in `best`? */
static bool can_read_more(const Railgun__ReplicaReport *other, const Railgun__ReplicaReport *best)
{
    for (size_t i = 0; is_usable(other) && i + 1 < best->n_corrupt; i += 2) {
        uint64_t first = max_u64(best->corrupt[i], other->first_offset);
        uint64_t last = best->corrupt[i + 1];
        uint64_t end = last < other->next_offset ? last + 1 : other->next_offset;
        if (end > first && count_corrupt(other, first, end) < end - first) {
            return true;
        }
    }
    return false;
}

/* --- the choice --- */

static bool is_better(const Railgun__ReplicaReport *a, const Railgun__ReplicaReport *b)
{
    int order = compare_logs(a, b);
    return order != 0 ? order > 0 : diagnosis_corrupt(a) < diagnosis_corrupt(b);
}

/* Among equal replicas, streams take turns, so that no node has to lead them all. */
static const struct node_answer *find_best(const struct diagnosis *self)
{
    const struct node_answer *best = NULL;
    uint64_t start = self->stream != NULL ? self->stream->log_group : 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct node_answer *node = &self->nodes[(start + i) % self->count];
        if (is_usable(node->report) && (best == NULL || is_better(node->report, best->report))) {
            best = node;
        }
    }
    return best;
}

/* A node for a stream without any replica: one of its own, if possible. */
static const struct node_answer *find_home(const struct diagnosis *self)
{
    const struct node_answer *home = NULL;
    for (size_t i = 0; i < self->count; i++) {
        const struct node_answer *node = &self->nodes[i];
        if (node->answers &&
            (home == NULL || (self->stream != NULL && is_placed(self->stream, node->node)))) {
            home = node;
        }
    }
    return home;
}

static uint64_t highest_of(Railgun__CatalogReplica *const *replicas, size_t count)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < count; i++) {
        highest = max_u64(highest, replicas[i]->incarnation);
    }
    return highest;
}

/* A recovered catalogue may know less than the replicas. */
static struct diagnosis_choice continue_with(const struct diagnosis *self,
                                             const struct node_answer *survivor)
{
    const Railgun__CatalogStream *stream = self->stream;
    uint64_t incarnation = stream != NULL ? max_u64(stream->incarnation, 1) : 1;
    uint64_t term = stream != NULL ? stream->report >> 32 : 0;
    uint64_t count = stream != NULL && stream->repair != NULL ? stream->repair->count : 0;
    for (size_t i = 0; i < self->count; i++) {
        const Railgun__ReplicaReport *report = self->nodes[i].report;
        if (report != NULL) {
            incarnation = max_u64(incarnation, report->highest_incarnation);
            incarnation = max_u64(incarnation, highest_of(report->voters, report->n_voters));
            term = max_u64(term, report->term);
            count = max_u64(count, report->config != NULL ? report->config->repairs : 0);
        }
    }
    return (struct diagnosis_choice){.verdict = DIAGNOSIS_CHOSEN,
                                     .node = survivor->node,
                                     .survivor = survivor,
                                     .report =
                                         is_usable(survivor->report) ? survivor->report : NULL,
                                     .incarnation = (uint32_t) incarnation + 1,
                                     .term = term + TERM_MARGIN,
                                     .count = (uint32_t) count + 1};
}

static struct diagnosis_choice refuse(enum diagnosis_verdict verdict, uint32_t node)
{
    return (struct diagnosis_choice){.verdict = verdict, .node = node};
}

/* The node that has deleted the stream for good, before a recovery of the catalogue; 0: none. */
static uint32_t find_deleted(const struct diagnosis *self)
{
    for (size_t i = 0; i < self->count; i++) {
        const Railgun__ReplicaReport *report = self->nodes[i].report;
        if (report != NULL && report->highest_incarnation == UINT32_MAX) {
            return self->nodes[i].node;
        }
    }
    return 0;
}

struct diagnosis_choice diagnosis_choose(const struct diagnosis *self, uint32_t from)
{
    if (has_majority(self)) {
        return refuse(DIAGNOSIS_HAVE_MAJORITY, 0);
    }
    if (find_deleted(self) != 0) { /* nothing is to be done if the catalogue agrees */
        return self->stream != NULL && self->stream->deleted_us == 0
                   ? refuse(DIAGNOSIS_DELETED, find_deleted(self))
                   : refuse(DIAGNOSIS_HAVE_MAJORITY, 0);
    }
    const struct node_answer *best = find_best(self);
    bool has_entries = best != NULL && best->report->last_index != 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct node_answer *node = &self->nodes[i];
        if (!node->answers && (node->node == from || may_have_replica(self, node->node))) {
            return refuse(DIAGNOSIS_SILENT, node->node);
        }
    }
    for (size_t i = 0; from == 0 && !has_entries && i < self->count; i++) {
        if (diagnosis_is_replica(self->nodes[i].report) && !is_usable(self->nodes[i].report)) {
            return refuse(DIAGNOSIS_DAMAGED, self->nodes[i].node);
        }
    }
    for (size_t i = 0; from == 0 && best != NULL && i < self->count; i++) {
        if (can_read_more(self->nodes[i].report, best->report)) {
            return (struct diagnosis_choice){
                .verdict = DIAGNOSIS_CORRUPT, .node = best->node, .other = self->nodes[i].node};
        }
    }
    const struct node_answer *chosen = from != 0      ? find_node(self, from)
                                       : best != NULL ? best
                                                      : find_home(self);
    if (chosen == NULL) {
        return refuse(DIAGNOSIS_NO_NODE, from);
    }
    if (has_entries && (!is_usable(chosen->report) || chosen->report->last_index == 0)) {
        return refuse(DIAGNOSIS_NO_REPLICA, best->node);
    }
    return continue_with(self, chosen);
}
