/* plan: the part of a decision that keeps records safe. It replaces lost replicas, empties the
 * nodes that leave, and spreads each stream's replicas over machines and zones. balance.c then
 * evens out the load.
 *
 * plan_decide works in three steps:
 * 1. job_of finds at most one *job* for each stream: a task, and the replica that has to leave.
 * 2. The jobs run, the most urgent task first. job_do makes a *draft* of the stream's next
 *    placement, or returns why the stream has to wait.
 * 3. loads_change gives the stream the draft, and counts the new replica on its node. So later jobs
 *    see that node's new load.
 *
 * Example: a stream is on the nodes 1, 2 and 3, and node 2 has been down for `repair_after`. Its
 * job is TASK_REPLACE at position 1. draft_fill keeps the nodes 1 and 3, and chooses node 4. If
 * node 4 already receives PLAN_COPIES_MAX copies, the stream waits with PLAN_WAIT_QUEUED, and the
 * next decision finds the job again. Otherwise the placement becomes 1, 4, 3.
 *
 * Must never change a stream that has no leader. The leader carries the change out, and removes a
 * voter only while most of the others are caught up (logd/cluster/regroup.c). */
#include "raftd/leader/private.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    LOOKS_MAX = 500000,   /* how many nodes all searches for targets may look at in one decision */
    SAVE_S = 60,          /* how often the catalogue gets the time for which a node is down */
    SAVE_PART = 8,        /* of a leader's time in office that may be unsaved */
    SAVE_DEAD_S = 3600,   /* the same for a dead node */
    FORGET_S = 72 * 3600, /* a node that is down for so long is removed */
};

/* What a stream needs. Jobs run in this order. */
enum task {
    TASK_NONE,
    TASK_REPLACE,  /* a replica is lost, its node is dead, or copying it has stalled */
    TASK_RETURN,   /* an only replica cannot finish its move, and stays where it was */
    TASK_EMPTY,    /* a replica is on a node that is being removed */
    TASK_RESIZE,   /* the stream has too few or too many replicas */
    TASK_SEPARATE, /* two replicas are on one machine */
    TASK_SPREAD,   /* the replicas could be spread better over the zones */
    TASKS,
};

/* Does the task only improve a stream that has all its replicas, on nodes that stay? */
static bool task_only_improves(enum task task)
{
    return task == TASK_SEPARATE || task == TASK_SPREAD;
}

struct job {
    uint32_t stream; /* an index in plan.streams */
    uint8_t task;
    uint8_t at; /* the position of the replica that leaves; `count` of the stream if none does */
};

/* --- what a stream needs --- */

static bool has_node(const struct plan_stream *stream, uint16_t node)
{
    for (unsigned i = 0; i < stream->count; i++) {
        if (stream->nodes[i] == node) {
            return true;
        }
    }
    return false;
}

/* Count the replicas that share a machine with an earlier replica of the stream. */
static unsigned count_pairs(const struct plan *self, const struct plan_stream *stream)
{
    struct need earlier = {0};
    unsigned pairs = 0;
    for (unsigned i = 0; self->machines < self->node_count && i < stream->count; i++) {
        INVARIANT(stream->nodes[i] < PLAN_GONE);
        pairs += target_is_paired(self, &earlier, stream->nodes[i]);
        earlier.others[earlier.other_count++] = stream->nodes[i];
    }
    return pairs;
}

/* Count the machines that have no replica of the stream. */
static unsigned count_unused(const struct plan *self, const struct plan_stream *stream)
{
    return self->machines + count_pairs(self, stream) - stream->count;
}

/* Return the position of the replica that the stream can best do without. What counts most comes
 * first: the replica lags, shares a machine with another replica, is in a crowded zone, or is on a
 * loaded node. *ret_crowd is target_crowd for that replica. */
static unsigned find_worst(const struct plan *self, const struct plan_stream *stream,
                           unsigned *ret_crowd)
{
    unsigned worst = 0;
    double most = -1;
    for (unsigned i = 0; i < stream->count; i++) {
        const struct plan_node *node = &self->nodes[stream->nodes[i]];
        const struct need need = target_need(stream, i, 0);
        unsigned crowd = target_crowd(self, &need, stream->nodes[i]);
        double load = plan_load(self, node);
        unsigned flaws = (stream->caught_up >> i & 1 ? 0U : 2U) +
                         target_is_paired(self, &need, stream->nodes[i]);
        double score = flaws * CATALOG_REPLICAS_MAX + crowd + load / (load + self->mean_load + 1);
        if (score > most) {
            most = score;
            worst = i;
            *ret_crowd = crowd;
        }
    }
    return worst;
}

enum crowding { CROWDING_NONE, CROWDING_UNEVEN, CROWDING_LACKS_ZONE };

/* Could the replicas be in more zones, or more evenly in them? */
static enum crowding crowding_of(const struct plan *self, const struct plan_stream *stream)
{
    unsigned zones = 0;
    unsigned most = 0;
    for (unsigned i = 0; self->zones > 1 && i < stream->count; i++) {
        uint16_t zone = self->nodes[stream->nodes[i]].zone;
        unsigned same = 1;
        for (unsigned k = 0; zone != PLAN_NONE && k < i; k++) {
            same += self->nodes[stream->nodes[k]].zone == zone;
        }
        zones += same == 1;
        most = same > most ? same : most;
    }
    if (most > 1 && zones < self->zones) {
        return CROWDING_LACKS_ZONE;
    }
    return most > 1 && (most - 1) * self->zones >= stream->count ? CROWDING_UNEVEN : CROWDING_NONE;
}

/* Return the node that a replica is moving away from, if the stream could keep that replica after
 * all; otherwise PLAN_NONE. That is the way out when the move has no usable target. */
static uint16_t way_back(const struct plan *self, const struct plan_stream *stream)
{
    uint16_t node = stream->source;
    return !stream->is_settled && node < PLAN_GONE && self->nodes[node].is_up &&
                   !self->nodes[node].is_removing && !has_node(stream, node)
               ? node
               : PLAN_NONE;
}

/* Must the move of a stream's only replica be undone? The replica does not hand over to a target
 * that has become full or drained. So the move would never end, and the stream would need both
 * nodes. */
static bool must_return(const struct plan *self, const struct plan_stream *stream)
{
    const struct plan_node *target = &self->nodes[stream->nodes[0]];
    return stream->count == 1 && stream->has_leader && way_back(self, stream) == stream->leader &&
           (target->lacks_space || target->is_drained);
}

/* Return the stream's most urgent job. If it has none, count it as waiting where there is a reason.
 * One replica changes at a time: while a replica is being copied, only that replica may get another
 * node. `open`, `stalled` and `cut_off` have a bit for each position of the placement. */
static struct job job_of(struct plan *self, const struct plan_stream *stream)
{
    struct job job = {(uint32_t) (stream - self->streams), TASK_NONE, stream->count};
    unsigned open = stream->is_settled ? ~0U : ~(unsigned) stream->voting;
    unsigned stalled = stream->is_stalled ? plan_incoming(self, stream) : 0;
    unsigned cut_off = plan_cut_off(self, stream);
    unsigned due = plan_due(self, stream);
    enum plan_wait down = PLAN_NO_WAIT;
    stalled = (stalled & open) != 0 ? stalled & open : stalled;
    stalled = (stalled & cut_off) != 0 ? cut_off : stalled;
    if (has_node(stream, PLAN_GONE) || (stream->count == 1 && due > 1)) {
        job.task = has_node(stream, PLAN_GONE) ? TASK_REPLACE : TASK_RESIZE;
        return job;
    }
    if (must_return(self, stream)) {
        return (struct job){job.stream, TASK_RETURN, 0};
    }
    for (uint8_t i = 0; i < stream->count; i++) {
        const struct plan_node *node = &self->nodes[stream->nodes[i]];
        bool is_open = (open >> i & 1) != 0;
        bool is_braked = self->is_braked && node->successor == 0;
        if ((is_open && node->is_dead && !is_braked) || (stalled >> i & 1)) {
            return (struct job){job.stream, TASK_REPLACE, i};
        }
        if (is_open && node->is_removing) {
            job = (struct job){job.stream, TASK_EMPTY, i};
        } else if (is_open && !node->is_up && node->is_known) {
            down = node->is_dead ? PLAN_WAIT_MANY_DOWN : PLAN_WAIT_REPAIR_AFTER;
        }
    }
    if (job.task != TASK_NONE) {
        return job;
    }
    if (stream->lost != 0) {
        job.task = TASK_REPLACE;
    } else if (stream->count != due && stream->is_settled) {
        job.task = TASK_RESIZE;
    } else if (cut_off != 0) {
        plan_wait(self, PLAN_WAIT_LINK_CUT, stream);
    } else if (down != PLAN_NO_WAIT) {
        plan_wait(self, stream->has_leader ? down : PLAN_WAIT_NO_LEADER, stream);
    } else if (stream->is_settled && count_pairs(self, stream) != 0) {
        job.task = TASK_SEPARATE;
    } else if (stream->is_manual) {
        plan_wait(self, PLAN_WAIT_MANUAL, stream);
    } else if (stream->is_settled && due != stream->due) {
        plan_wait(self, PLAN_WAIT_FEW_NODES, stream);
    } else if (stream->is_settled && crowding_of(self, stream) != CROWDING_NONE) {
        job.task = TASK_SPREAD;
    }
    return job;
}

/* --- doing it --- */

/* The next placement of a stream, before the stream gets it. */
struct draft {
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    unsigned count;
    uint16_t source; /* the node whose replica leaves; PLAN_NONE: none */
    bool is_queued;  /* a target receives too many copies now */
};

/* Append a node. `copies`: the node has to receive the records first. */
static void draft_add(struct draft *self, const struct plan *plan, uint16_t node, bool copies)
{
    INVARIANT(self->count < CATALOG_REPLICAS_MAX && node < plan->node_count);
    self->nodes[self->count++] = node;
    self->is_queued = self->is_queued || (copies && plan->nodes[node].copies >= PLAN_COPIES_MAX);
}

/* Draft a placement with new nodes for the replica that leaves, for the replicas of removed nodes,
 * and for missing replicas. A node with a new disk keeps its position. Returns false if there are
 * too few targets. */
static bool draft_fill(struct draft *self, struct plan *plan, const struct plan_stream *stream,
                       struct job job)
{
    bool is_first_growth = job.task == TASK_RESIZE && stream->count == 1 && !stream->is_repaired;
    struct need need =
        target_need(stream, job.at, is_first_growth ? PERCENT_TARGET : PERCENT_URGENT);
    uint16_t back = way_back(plan, stream);
    unsigned due = plan_due(plan, stream);
    need.is_urgent = true;
    for (unsigned i = 0; i < max_u64(stream->count, due); i++) {
        uint16_t node = i < stream->count ? stream->nodes[i] : PLAN_NONE;
        if (node < PLAN_GONE && i != job.at) {
            draft_add(self, plan, node, stream->lost >> i & 1);
            self->source = stream->lost >> i & 1 ? node : self->source;
            continue;
        }
        self->source = node != PLAN_NONE ? node : self->source;
        /* With too few machines, two replicas may share one: they still survive a lost disk. */
        bool has_machine = node < PLAN_GONE || (node == PLAN_GONE && plan->machines == 1);
        need.keeps_pair = has_machine && plan->machines < stream->count;
        uint16_t target = need.other_count < due ? target_choose(plan, &need) : PLAN_NONE;
        if (back != PLAN_NONE && !stream->is_source_paired && target_is_paired(plan, &need, back)) {
            back = PLAN_NONE;
        }
        target = target == PLAN_NONE && i < stream->count ? back : target;
        back = target == back ? PLAN_NONE : back;
        if (target != PLAN_NONE) {
            draft_add(self, plan, target, true);
            need.others[need.other_count++] = target;
        } else if (i == job.at && i < stream->count && need.other_count < due) {
            return false;
        }
    }
    if (stream->count == 1) {
        target_order(plan, self->nodes, self->count);
    }
    return self->count >= min_u64(due, CATALOG_REPLICAS_USUAL) &&
           (job.task != TASK_RESIZE || self->count != stream->count);
}

/* Draft the present placement, with the replica at position `at` on the node `target`. */
static void draft_move(struct draft *self, const struct plan *plan,
                       const struct plan_stream *stream, unsigned at, uint16_t target)
{
    INVARIANT(at < stream->count && !has_node(stream, target));
    for (unsigned i = 0; i < stream->count; i++) {
        draft_add(self, plan, i == at ? target : stream->nodes[i], i == at);
    }
    self->source = stream->nodes[at];
}

/* Move the worst replica to a less crowded zone. Returns false if no node there can take it. */
static bool draft_spread(struct draft *self, struct plan *plan, const struct plan_stream *stream)
{
    unsigned crowd = 0;
    unsigned at = find_worst(plan, stream, &crowd);
    const struct need need = target_need(stream, at, PERCENT_TARGET);
    uint16_t target = balance_may_move(plan, stream, at) ? target_choose(plan, &need) : PLAN_NONE;
    if (target == PLAN_NONE || target_crowd(plan, &need, target) >= crowd) {
        return false;
    }
    draft_move(self, plan, stream, at, target);
    return true;
}

/* Move a replica off a machine that has two, if all other replicas are caught up. Returns false if
 * that is not possible now. */
static bool draft_separate(struct draft *self, struct plan *plan, const struct plan_stream *stream)
{
    unsigned crowd = 0;
    unsigned at = find_worst(plan, stream, &crowd);
    const struct need need = target_need(stream, at, PERCENT_TARGET);
    bool may_move = (stream->caught_up | 1U << at) == (1U << stream->count) - 1 &&
                    target_is_paired(plan, &need, stream->nodes[at]);
    uint16_t target = may_move ? target_choose(plan, &need) : PLAN_NONE;
    if (target != PLAN_NONE) {
        draft_move(self, plan, stream, at, target);
    }
    return target != PLAN_NONE;
}

/* Shrink the stream to its leader's replica, which has all records. Returns like job_do. */
static enum plan_wait keep_only_leader(struct plan *self, struct plan_stream *stream)
{
    const uint16_t leader = stream->leader;
    if (!has_node(stream, leader) || !self->nodes[leader].is_well ||
        self->nodes[leader].is_drained) {
        return PLAN_WAIT_NO_TARGET;
    }
    if (!plan_may_change(self)) {
        return PLAN_WAIT_QUEUED;
    }
    loads_change(self, stream, &leader, 1, stream->nodes[stream->nodes[0] == leader]);
    return PLAN_NO_WAIT;
}

/* Give the stream the placement that the job needs, and return PLAN_NO_WAIT. Or return why the job
 * cannot begin. */
static enum plan_wait job_do(struct plan *self, struct plan_stream *stream, struct job job)
{
    struct draft draft = {.source = PLAN_NONE};
    unsigned crowd = 0;
    INVARIANT(job.task != TASK_NONE && job.at <= stream->count);
    if (self->is_on_hold) {
        return PLAN_WAIT_HOLD;
    }
    /* A stream with one replica grows to three at once, so it needs two free machines. */
    if ((job.task == TASK_SEPARATE || (job.task == TASK_RESIZE && stream->count < stream->due)) &&
        count_unused(self, stream) < (stream->count == 1 ? 2U : 1U)) {
        return PLAN_WAIT_FEW_NODES;
    }
    if (!stream->has_leader || stream->is_frozen) {
        return stream->is_new ? PLAN_WAIT_QUEUED : PLAN_WAIT_NO_LEADER;
    }
    if (job.task == TASK_SPREAD && !self->has_all_zones) {
        return PLAN_WAIT_NO_ZONE; /* or setting the zones, one node at a time, would move data */
    }
    if (self->searches == 0) {
        return PLAN_WAIT_QUEUED;
    }
    if (job.task == TASK_RESIZE && stream->due == 1) {
        return keep_only_leader(self, stream);
    }
    if (job.task == TASK_RESIZE && stream->count > stream->due) {
        job.at = (uint8_t) find_worst(self, stream, &crowd);
    }
    if (job.task == TASK_SPREAD && !draft_spread(&draft, self, stream)) {
        /* a small zone may have a replica on each of its nodes already */
        return crowding_of(self, stream) == CROWDING_UNEVEN ? PLAN_WAIT_UNEVEN
                                                            : PLAN_WAIT_NO_TARGET;
    }
    if (job.task == TASK_SEPARATE && !draft_separate(&draft, self, stream)) {
        return PLAN_WAIT_NO_TARGET;
    }
    self->has_met_cut = plan_cut_off(self, stream) != 0;
    if (job.task == TASK_RETURN) {
        draft_add(&draft, self, stream->source, false);
    } else if (!task_only_improves(job.task) && !draft_fill(&draft, self, stream, job)) {
        return self->has_met_cut    ? PLAN_WAIT_LINK_CUT
               : stream->is_stalled ? PLAN_WAIT_STALLED
                                    : PLAN_WAIT_NO_TARGET;
    }
    self->is_replacing = true;
    if (draft.is_queued || !plan_may_change(self)) {
        return PLAN_WAIT_QUEUED;
    }
    loads_change(self, stream, draft.nodes, draft.count, draft.source);
    stream->is_source_paired = stream->is_source_paired || job.task == TASK_SEPARATE;
    return PLAN_NO_WAIT;
}

/* Could another node take a replica, once it is up, undrained, or has space again? */
static bool has_later_target(const struct plan *self, const struct plan_stream *stream)
{
    struct need counted = {0};
    unsigned used = 0; /* nodes on the machines of the replicas that stay */
    for (unsigned i = 0; i < stream->count; i++) {
        uint16_t node = stream->nodes[i];
        if (node != PLAN_GONE && plan_stays(&self->nodes[node]) &&
            !target_is_paired(self, &counted, node)) {
            used += self->nodes[plan_machine(self, node)].staying;
            counted.others[counted.other_count++] = node;
        }
    }
    return self->staying > used;
}

/* Do the job, or count its stream as waiting. If the job has begun or can begin later, also count
 * the stream as movable on its nodes: `node remove` waits for these streams. */
static void job_run(struct plan *self, struct job job)
{
    struct plan_stream *stream = &self->streams[job.stream];
    const struct plan_stream before = *stream;
    enum plan_wait wait = job_do(self, stream, job);
    if (wait != PLAN_NO_WAIT) {
        plan_wait(self, wait, stream);
    }
    bool is_movable = wait == PLAN_NO_WAIT || wait == PLAN_WAIT_QUEUED ||
                      wait == PLAN_WAIT_LINK_CUT ||
                      (wait == PLAN_WAIT_NO_TARGET && !task_only_improves(job.task) &&
                       has_later_target(self, stream));
    for (unsigned i = 0; is_movable && i < before.count; i++) {
        if (before.nodes[i] != PLAN_GONE) {
            self->nodes[before.nodes[i]].movable++;
        }
    }
}

/* Is a replica being copied because the stream lacks one, or because a node leaves? Balancing
 * waits for such copies. */
static bool is_replacement(const struct plan *self, const struct plan_stream *stream)
{
    return plan_incoming(self, stream) != 0 && !stream->is_stalled &&
           (stream->source >= PLAN_GONE || has_node(stream, stream->source) ||
            !plan_stays(&self->nodes[stream->source]));
}

void plan_decide(struct plan *self, struct history *history)
{
    struct job *jobs = NULL;
    size_t count = 0;
    size_t capacity = 0;
    INVARIANT(self->node_count != 0 && self->change_count == 0);
    self->history = history;
    self->searches = LOOKS_MAX / self->node_count;
    loads_count(self);
    for (size_t i = 0; i < self->stream_count; i++) {
        struct job job = job_of(self, &self->streams[i]);
        self->is_replacing = self->is_replacing || is_replacement(self, &self->streams[i]);
        if (job.task != TASK_NONE) {
            MEM_GROW(jobs, count, capacity, 64);
            jobs[count++] = job;
        }
    }
    /* Begin anywhere, so that streams without a target cannot use up the searches each time. */
    size_t first = count > self->searches ? prng_below(&history->prng, count) : 0;
    for (unsigned task = TASK_REPLACE; task < TASKS; task++) {
        for (size_t i = 0; i < count; i++) {
            if (jobs[(first + i) % count].task == task) {
                job_run(self, jobs[(first + i) % count]);
            }
        }
    }
    mem_free(jobs);
    if (!self->is_on_hold) {
        balance_all(self);
    }
}

const char *plan_why(const struct plan *self, const struct plan_stream *stream)
{
    unsigned incoming = plan_incoming(self, stream);
    if (stream->source == PLAN_NONE) {
        return "add";
    }
    if (stream->source == PLAN_GONE || has_node(stream, stream->source) ||
        self->nodes[stream->source].is_dead) {
        return "replace";
    }
    const struct plan_node *source = &self->nodes[stream->source];
    if (stream->is_source_paired && !source->is_removing) {
        return "machine";
    }
    if (source->is_removing || stream->is_manual || incoming == 0) {
        return source->is_removing ? "remove" : stream->is_manual ? "manual" : "finish";
    }
    unsigned at = (unsigned) __builtin_ctz(incoming);
    const struct need need = target_need(stream, at, 0);
    if (target_crowd(self, &need, stream->nodes[at]) < target_crowd(self, &need, stream->source)) {
        return "zones";
    }
    return source->lacks_space ||
                   (double) source->disk_used * 100 > (double) source->disk_bytes * PERCENT_FULL
               ? "disk"
               : "balance";
}

/* --- nodes --- */

/* An election loses the time that was not saved. So a new leader saves often: then frequent
 * elections lose only a small part of the time. But each change of a node goes to all daemons, so a
 * leader that lasts saves less often, and a dead node's time least often. */
bool plan_saves_down(const struct plan *self, const struct plan_node *node, uint32_t *ret_down_s)
{
    uint32_t repair_after_s = cluster_repair_after_ms(&self->settings) / 1000;
    uint64_t led_s = (self->now_ms - self->history->begun_ms) / 1000;
    uint64_t usual_s = min_u64(SAVE_S, 1 + led_s / SAVE_PART);
    uint64_t step_s = node->saved_down_s >= repair_after_s
                          ? SAVE_DEAD_S
                          : min_u64(usual_s, repair_after_s - node->saved_down_s);
    *ret_down_s = (uint32_t) (node->history->down_ms / 1000);
    return *ret_down_s < node->saved_down_s || *ret_down_s >= node->saved_down_s + step_s;
}

bool plan_forgets(const struct plan *self, const struct plan_node *node)
{
    bool is_gone =
        node->is_dead && (node->successor != 0 || node->history->down_ms / 1000 >= FORGET_S);
    return !self->is_on_hold && !node->is_named && (node->is_removing || is_gone);
}
