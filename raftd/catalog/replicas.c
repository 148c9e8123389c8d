/* catalog_replicas: keeps two lists of replicas for each stream. `wanted` has the replicas that the
 * stream should have. `members` has the replicas that are in the group of its log, or may be soon.
 *
 * A replica keeps its data while it is in at least one of the lists. A replica that has lost its
 * data must never vote, because it could vote twice. So a replica that is in neither list must
 * never be listed again. And a replica that the leader may still add must stay in a list. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/incarnation.h"
#include "common/wire/old_levels.h"

enum { FIRST_INCARNATION = 1 };

static const struct catalog_replica *find(const struct catalog_replica *replicas, size_t count,
                                          uint32_t node, uint32_t incarnation)
{
    for (size_t i = 0; i < count; i++) {
        if (replicas[i].node == node && replicas[i].incarnation == incarnation) {
            return &replicas[i];
        }
    }
    return NULL;
}

static bool is_wanted(const struct catalog_placement *self, const struct catalog_replica *replica)
{
    return find(self->wanted.items, self->wanted.count, replica->node, replica->incarnation) !=
           NULL;
}

static bool is_told(Railgun__CatalogReplica *const *told, size_t count,
                    const struct catalog_replica *replica)
{
    for (size_t i = 0; i < count; i++) {
        if (told[i]->node == replica->node && told[i]->incarnation == replica->incarnation) {
            return true;
        }
    }
    return false;
}

const struct catalog_stream *catalog_find_log_group(const struct catalog *self, uint64_t log_group)
{
    return hash64_get(self->streams_by_group, log_group);
}

/* --- raftd decides --- */

/* The replica that this disk has already. */
static const struct catalog_replica *find_on(const struct catalog_replica *replicas, size_t count,
                                             const struct cluster_node *node)
{
    for (size_t i = 0; i < count; i++) {
        if (replicas[i].node == node->node &&
            span_equal(uuid_span(&replicas[i].disk), uuid_span(&node->disk))) {
            return &replicas[i];
        }
    }
    return NULL;
}

/* The replicas of a stream whose replicas were never changed. */
static int begin(const struct catalog *self, const struct catalog_stream *stream,
                 struct catalog_placement *ret_placement)
{
    struct catalog_replicas *wanted = &ret_placement->wanted;
    *ret_placement = (struct catalog_placement){.wanted = stream->founders};
    if (wanted->count == 0) {
        const struct cluster_node *node = cluster_table_find(self->nodes, CLUSTER_FOUNDER);
        /* If the node's first disk was replaced, nobody knows on which disk the stream began: its
         * records may be on the first one. */
        if (node == NULL || uuid_is_nil(&node->disk) ||
            !span_equal(uuid_span(&node->disk), uuid_span(&node->first_disk))) {
            return ERR_NOT_FOUND;
        }
        wanted->items[0] = (struct catalog_replica){CLUSTER_FOUNDER, FIRST_INCARNATION, node->disk};
        wanted->count = 1;
    }
    memcpy(ret_placement->members, wanted->items, sizeof(wanted->items));
    ret_placement->member_count = wanted->count;
    ret_placement->incarnation = FIRST_INCARNATION;
    ret_placement->is_settled = true;
    return 0;
}

/* A node with an intact disk keeps its replica. Every other one gets a new replica. */
static int choose(const struct catalog *self, const uint32_t *nodes, size_t count,
                  struct catalog_placement *placement)
{
    struct catalog_replicas wanted = {.count = (unsigned) count};
    /* Changes that a recovery of the catalogue has lost may have given out the next ones. */
    uint32_t skipped = self->mode.recoveries << CLUSTER_RECOVERY_SHIFT;
    placement->incarnation = placement->incarnation > skipped ? placement->incarnation : skipped;
    for (size_t i = 0; i < count; i++) {
        const struct cluster_node *node = cluster_table_find(self->nodes, nodes[i]);
        for (size_t other = 0; other < i; other++) {
            if (nodes[other] == nodes[i]) {
                return ERR_BAD_CONFIG;
            }
        }
        if (node == NULL || uuid_is_nil(&node->disk)) {
            return ERR_NOT_FOUND;
        }
        const struct catalog_replica *old =
            find_on(placement->members, placement->member_count, node);
        if (old == NULL) {
            old = find_on(placement->wanted.items, placement->wanted.count, node);
        }
        wanted.items[i] =
            old != NULL
                ? *old
                : (struct catalog_replica){node->node, ++placement->incarnation, node->disk};
    }
    placement->wanted = wanted;
    return 0;
}

/* Is the placement still the one from which the change was computed? */
static bool is_unchanged(const struct catalog_replicas *wanted,
                         const Railgun__CatalogReplicas *message)
{
    bool is_same = message->n_before == wanted->count;
    for (unsigned i = 0; is_same && i < wanted->count; i++) {
        is_same = message->before[i] == wanted->items[i].node;
    }
    return is_same || message->n_before == 0;
}

static int place(const struct catalog *self, struct catalog_stream *stream,
                 const Railgun__CatalogReplicas *message)
{
    size_t count = message->n_nodes;
    struct catalog_placement next;
    int error = 0;
    if (self->nodes == NULL || count > CATALOG_REPLICAS_MAX) {
        return ERR_BAD_CONFIG;
    }
    if (stream->placement != NULL && stream->placement->repair.is_pending) {
        return ERR_NO_QUORUM; /* the other replicas stay until the chosen one leads */
    }
    if (stream->placement != NULL) {
        next = *stream->placement;
    } else {
        error = begin(self, stream, &next);
    }
    if (error == 0 && !is_unchanged(&next.wanted, message)) {
        return ERR_DIFFERS;
    }
    error = error != 0 ? error : choose(self, message->nodes, count, &next);
    if (error != 0) {
        return error;
    }
    for (unsigned i = 0; i < next.wanted.count; i++) {
        const struct catalog_replica *replica = &next.wanted.items[i];
        next.is_settled =
            next.is_settled && next.wanted.count == next.member_count &&
            find(next.members, next.member_count, replica->node, replica->incarnation) != NULL;
    }
    /* An only replica that moves still gets the others that are due. */
    bool still_grows = count == 1 &&
                       !old_rule_holds(OLD_MOVED_SINGLES_STAY_SINGLE, self->mode.level) &&
                       catalog_stream_replicas_due(stream) > 1;
    stream->grows = stream->grows || (still_grows && stream->placement == NULL);
    if (stream->placement == NULL) {
        stream->placement = MEM_NEW(struct catalog_placement);
    }
    next.is_manual = message->has_manual ? message->manual != 0 : next.is_manual;
    next.ended_term = message->has_ended_term ? message->ended_term : next.ended_term;
    *stream->placement = next;
    /* On its way from three replicas to five, or back, a stream has four. */
    if ((message->n_before == 0 && !still_grows) ||
        (stream->spec.numbers[SPEC_STREAM_REPLICAS] == 1 && !stream->is_lowered)) {
        bool changes = stream->spec.numbers[SPEC_STREAM_REPLICAS] != count;
        spec_set(&stream->spec, SPEC_STREAM_REPLICAS, count);
        if (changes && message->n_before == 0) { /* an operator has chosen the number */
            catalog_timers_follow_replicas(self, stream);
        }
    }
    return 0;
}

/* --- the stream's leader reports --- */

/* Record which replicas the leader is going to add to the group. It adds them only after this
 * command is applied. */
static int take_adds(struct catalog_placement *self, const Railgun__CatalogReplicas *message)
{
    const struct catalog_replicas *wanted = &self->wanted;
    struct catalog_placement next = *self;
    for (size_t i = 0; i < message->n_adds; i++) {
        const Railgun__CatalogReplica *add = message->adds[i];
        const struct catalog_replica *replica =
            find(wanted->items, wanted->count, add->node, add->incarnation);
        if (replica == NULL) {
            return ERR_NOT_FOUND; /* the leader does not know the newest placement yet */
        }
        if (find(next.members, next.member_count, add->node, add->incarnation) == NULL) {
            if (next.member_count == CATALOG_MEMBERS_MAX) {
                return ERR_QUOTA;
            }
            next.members[next.member_count++] = *replica;
        }
    }
    next.is_settled = false;
    *self = next;
    return 0;
}

/* List the members that a recovery of the catalogue has lost, so that they keep their data until
 * they have left the group. Their disks are not known. */
static void take_unknown(struct catalog_placement *self, const Railgun__CatalogReplicas *message)
{
    uint32_t skipped = self->incarnation >> CLUSTER_RECOVERY_SHIFT << CLUSTER_RECOVERY_SHIFT;
    for (size_t i = 0; i < message->n_members && self->member_count < CATALOG_MEMBERS_MAX; i++) {
        const Railgun__CatalogReplica *told = message->members[i];
        if (told->node != 0 && told->incarnation != 0 && told->incarnation <= skipped &&
            find(self->members, self->member_count, told->node, told->incarnation) == NULL) {
            const struct catalog_replica unknown = {.node = told->node,
                                                    .incarnation = told->incarnation};
            const struct catalog_replica *wanted =
                find(self->wanted.items, self->wanted.count, told->node, told->incarnation);
            self->members[self->member_count++] = wanted != NULL ? *wanted : unknown;
        }
    }
}

/* Forget the replicas that are neither wanted nor in the group. */
static void take_members(struct catalog_placement *self, const Railgun__CatalogReplicas *message)
{
    unsigned kept = 0;
    self->is_settled = message->all_vote && message->n_members == self->wanted.count;
    for (unsigned i = 0; i < self->member_count; i++) {
        const struct catalog_replica replica = self->members[i];
        if (is_wanted(self, &replica) || is_told(message->members, message->n_members, &replica)) {
            self->members[kept++] = replica;
        }
    }
    self->member_count = kept;
    take_unknown(self, message);
    for (unsigned i = 0; i < self->wanted.count; i++) {
        self->is_settled = self->is_settled &&
                           is_told(message->members, message->n_members, &self->wanted.items[i]);
    }
}

int catalog_apply_replicas(struct catalog *self, const Railgun__CatalogReplicas *message,
                           struct catalog_outcome *outcome)
{
    int parts = (message->n_nodes != 0) + (message->n_adds != 0) + (message->n_members != 0);
    if (message->repair != NULL) {
        catalog_apply_repair(self, message, outcome);
        return 0;
    }
    if (parts == 0 && message->n_groups != 0) {
        catalog_apply_lost_groups(self, message, outcome);
        return 0;
    }
    if (parts != 1) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    if (stream == NULL || (stream->placement == NULL && message->n_nodes == 0)) {
        outcome->error = ERR_NOT_FOUND;
    } else if (message->n_nodes != 0) {
        outcome->error = place(self, stream, message);
    } else if (message->report <= stream->placement->report) {
        outcome->error = ERR_ALREADY; /* an old report: it lacks replicas that were added since */
    } else if (message->n_adds != 0) {
        outcome->error = take_adds(stream->placement, message);
    } else {
        take_members(stream->placement, message);
    }
    if (outcome->error == 0 && message->n_nodes == 0) {
        stream->placement->report = message->report;
        stream->placement->repair.is_pending = false; /* only the chosen replica has such a term */
    }
    if (outcome->error == 0) {
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    }
    return 0;
}
