/* balance: moves replicas away from full disks and from loaded nodes, and lets other nodes lead
 * streams. Must never touch a stream that is not whole. Looks only at samples of the streams, so
 * that a cluster that cannot become even costs little. */
#include "raftd/leader/private.h"

#include <stdlib.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    COPIES_MAX = PLAN_COPIES_MAX / 2,
    SOURCES = 8, /* for one move: so many of the heaviest nodes, and as many random ones */
    SAMPLE = 40, /* streams of each of them */
    LEADERS_MS = 30 * 1000, /* between two changes of leaders: the rates must be measured again */
    BURST_MS = 180 * 1000,  /* see note_bursts; a rate shows a burst for up to a minute longer */
    BASE_RATE = 1024,       /* what each stream weighs on its leader beside its bytes per second */
    PAUSE_MS = 800,         /* see pause_nodes */
    PAUSES_MS_MAX = 30 * 60 * 1000, /* the sum of one pause for each replica of the mean node */
};

/* Balancing begins when loads differ by this part of the mean, and a move shifts at most this part
 * of the difference. It then goes on to the second values, so that the next small change, such as
 * the sizes that new leaders report, moves nothing. */
static const double GAP = 0.10;
static const double GAP_AFTER = 0.08;
static const double SHIFT = 0.4;
static const double SHIFT_AFTER = 0.5;

struct ranked {
    double load;
    uint16_t node;
};

struct balance {
    struct plan *plan;
    struct ranked *order; /* the nodes that take part, the lightest first */
    size_t count;
    uint32_t *first;   /* for each node: where its streams begin in `streams` */
    uint32_t *streams; /* indexes */
    double gap;
    double shift;
    bool is_stuck; /* no move is left that would close a whole gap */
};

struct move {
    struct plan_stream *stream; /* NULL: none */
    unsigned at;
    unsigned cost; /* twice the strangers, plus 1 if it must wait for a pause */
    double load;   /* of the source */
};

static bool is_calm(const struct plan_node *node)
{
    return node->is_up && !node->is_drained && !node->is_removing;
}

bool balance_may_move(const struct plan *self, const struct plan_stream *stream, unsigned at)
{
    if (!stream->is_settled || !stream->has_leader || stream->is_manual || stream->is_frozen ||
        stream->count != plan_due(self, stream) || stream->lost != 0 || stream->is_unsized ||
        (stream->caught_up | 1U << at) != (1U << stream->count) - 1) {
        return false;
    }
    for (unsigned i = 0; i < stream->count; i++) {
        if (stream->nodes[i] == PLAN_GONE || !is_calm(&self->nodes[stream->nodes[i]])) {
            return false;
        }
    }
    return true;
}

static unsigned position(const struct plan_stream *stream, uint16_t node)
{
    unsigned at = 0;
    while (at < stream->count && stream->nodes[at] != node) {
        at++;
    }
    return at;
}

/* List the streams of each node. */
static void index_streams(struct balance *self)
{
    const struct plan *plan = self->plan;
    uint32_t total = 0;
    self->first = MEM_NEW_ARRAY(plan->node_count + 1, uint32_t);
    for (size_t i = 0; i < plan->node_count; i++) {
        total += plan->nodes[i].replicas;
        self->first[i] = total;
    }
    self->first[plan->node_count] = total;
    self->streams = MEM_NEW_ARRAY(total + 1, uint32_t);
    for (uint32_t at = 0; at < plan->stream_count; at++) {
        const struct plan_stream *stream = &plan->streams[at];
        for (unsigned i = 0; i < stream->count; i++) {
            if (stream->nodes[i] != PLAN_GONE) {
                self->streams[--self->first[stream->nodes[i]]] = at;
            }
        }
    }
}

/* Some streams of a node whose replicas there may move. Returns their number. */
static unsigned sample(struct balance *self, uint16_t node, struct move ret_moves[SAMPLE])
{
    if (self->first == NULL) {
        index_streams(self);
    }
    uint32_t all = self->first[node + 1] - self->first[node];
    uint64_t begin = all != 0 ? prng_below(&self->plan->history->prng, all) : 0;
    unsigned count = 0;
    for (uint32_t i = 0; i < all && i < SAMPLE; i++) {
        struct plan_stream *stream =
            &self->plan->streams[self->streams[self->first[node] + (begin + i) % all]];
        unsigned at = position(stream, node);
        if (at < stream->count && balance_may_move(self->plan, stream, at)) {
            ret_moves[count++] = (struct move){.stream = stream, .at = at};
        }
    }
    return count;
}

static void move_begin(struct plan *plan, const struct move *move, uint16_t target)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    memcpy(nodes, move->stream->nodes, sizeof(nodes));
    nodes[move->at] = target;
    loads_change(plan, move->stream, nodes, move->stream->count, move->stream->nodes[move->at]);
}

/* --- full disks --- */

static int compare_sizes(const void *a, const void *b)
{
    uint64_t one = ((const struct move *) a)->stream->bytes;
    uint64_t other = ((const struct move *) b)->stream->bytes;
    return (one < other) - (one > other);
}

static void relieve(struct balance *self, uint16_t node)
{
    struct plan *plan = self->plan;
    struct move moves[SAMPLE];
    unsigned count = sample(self, node, moves);
    bool has_target = false;
    qsort(moves, count, sizeof(moves[0]), compare_sizes);
    for (unsigned i = 0; i < count && moves[i].stream->bytes != 0 && plan->searches != 0 &&
                         plan_is_full(&plan->nodes[node]);
         i++) {
        const struct need need = target_need(moves[i].stream, moves[i].at, PERCENT_TARGET);
        uint16_t target = target_choose(plan, &need);
        has_target = has_target || target != PLAN_NONE;
        if (target != PLAN_NONE && plan->nodes[target].copies < COPIES_MAX &&
            plan_may_change(plan)) {
            move_begin(plan, &moves[i], target);
        }
    }
    if (!has_target) {
        plan_wait(plan, PLAN_WAIT_DISK_FULL, NULL);
    }
}

/* --- loads --- */

static int compare_loads(const void *a, const void *b)
{
    const struct ranked *one = a;
    const struct ranked *other = b;
    return one->load != other->load ? (one->load > other->load) - (one->load < other->load)
                                    : one->node - other->node;
}

/* When a move of the stream to this target may begin. Pauses that have ended since the last
 * decision are made up for, because decisions are rare in a large cluster. */
static uint64_t rested_ms(const struct plan *plan, const struct plan_stream *stream,
                          uint16_t target)
{
    uint64_t ms = max_u64(plan->now_ms - plan->history->elapsed_ms,
                          plan->nodes[target].history->rests_until_ms);
    for (unsigned i = 0; i < stream->count; i++) {
        ms = max_u64(ms, plan->nodes[stream->nodes[i]].history->rests_until_ms);
    }
    return ms;
}

/* Even a small move costs syncs on all its nodes, and often an election. Publishers notice many
 * moves at once, and uneven loads are not urgent. So these nodes pause before their next move. */
static void pause_nodes(struct plan *plan, const struct plan_stream *stream, uint16_t target)
{
    uint64_t replicas = plan->stream_count * stream->count / plan->node_count + 1;
    uint64_t pause_ms = PAUSE_MS * plan_delay_ms(plan, LEADERS_MS) / LEADERS_MS;
    uint64_t until_ms =
        rested_ms(plan, stream, target) + min_u64(pause_ms, PAUSES_MS_MAX / replicas);
    plan->nodes[target].history->rests_until_ms = until_ms;
    for (unsigned i = 0; i < stream->count; i++) {
        plan->nodes[stream->nodes[i]].history->rests_until_ms = until_ms;
    }
}

/* Look for a better move than *best from this source to this target. */
static void consider(struct balance *self, uint16_t source, uint16_t target, struct move *best)
{
    const struct plan *plan = self->plan;
    const struct plan_node *from = &plan->nodes[source];
    const struct plan_node *to = &plan->nodes[target];
    double load = plan_load(plan, from);
    double difference = load - plan_load(plan, to);
    struct move moves[SAMPLE];
    /* Replicas stay in their zones, so the heaviest node may have nothing for the lightest. Zones
     * must then be more even in themselves, or the loads would differ by up to two gaps. */
    bool is_apart = self->is_stuck && from->zone == to->zone &&
                    plan->nodes[self->order[self->count - 1].node].zone != to->zone;
    if (difference <= (is_apart ? self->gap / 2 : self->gap) ||
        (best->stream != NULL && best->cost == 0 && load <= best->load)) {
        return;
    }
    bool takes_singles = plan_machine(plan, source) == plan_machine(plan, target) ||
                         target_sheds_singles(plan, from);
    for (unsigned i = sample(self, source, moves); i-- > 0;) {
        struct move *move = &moves[i];
        const struct need need = target_need(move->stream, move->at, PERCENT_TARGET);
        double weight = (double) need.bytes + (double) plan->base_bytes;
        /* With more than half the difference, the stream might move back. */
        if (weight * (from->scale + to->scale) / 2 > self->shift * difference ||
            (move->stream->count == 1 && !takes_singles) || !target_fits(plan, &need, target) ||
            target_crowd(plan, &need, target) > target_crowd(plan, &need, source)) {
            continue;
        }
        move->cost = 2 * target_strangers(plan, &need, target) +
                     (rested_ms(plan, move->stream, target) > plan->now_ms);
        move->load = load;
        if (best->stream == NULL || move->cost < best->cost ||
            (move->cost == best->cost && load > best->load)) {
            *best = *move;
        }
    }
}

/* Begin one move to the node at this position of the order. Returns false if there is none now. */
static bool fill(struct balance *self, size_t rank)
{
    struct plan *plan = self->plan;
    uint16_t target = self->order[rank].node;
    struct move best = {0};
    size_t heavier = self->count - rank - 1;
    unsigned left = SOURCES;
    for (size_t i = self->count - 1; i > rank && left != 0; i--) {
        if (plan->nodes[self->order[i].node].zone == plan->nodes[target].zone) {
            consider(self, self->order[i].node, target, &best);
            left--;
        }
    }
    /* With few machines, only its siblings have streams that the target may take. */
    left = SOURCES;
    for (size_t i = self->count - 1; i > rank && left != 0; i--) {
        if (plan_machine(plan, self->order[i].node) == plan_machine(plan, target)) {
            consider(self, self->order[i].node, target, &best);
            left--;
        }
    }
    size_t begin = prng_below(&plan->history->prng, heavier);
    for (size_t i = 0; i < min_u64(heavier, SOURCES); i++) {
        consider(self, self->order[rank + 1 + (begin + i) % heavier].node, target, &best);
    }
    if (best.stream == NULL || best.cost % 2 != 0) {
        return false;
    }
    pause_nodes(plan, best.stream, target);
    move_begin(plan, &best, target);
    return true;
}

static bool is_uneven(const struct balance *self, size_t rank)
{
    return rank < self->count &&
           self->order[self->count - 1].load - self->order[rank].load > self->gap;
}

static void even_out(struct balance *self)
{
    struct plan *plan = self->plan;
    for (size_t rank = 0; is_uneven(self, rank); rank++) {
        const struct plan_node *target = &plan->nodes[self->order[rank].node];
        while (target->is_steady && target->copies < COPIES_MAX && plan_may_change(plan) &&
               fill(self, rank)) {
            plan->history->is_balancing = true;
            self->shift = SHIFT_AFTER;
        }
    }
    for (size_t i = 0; i < plan->node_count; i++) {
        uint64_t ms = plan->nodes[i].history->rests_until_ms;
        if (ms > plan->now_ms && (plan->again_ms == 0 || ms < plan->again_ms)) {
            plan->again_ms = ms;
        }
    }
    if (plan->moving == 0 && plan->again_ms == 0 && !plan->only_looks) {
        plan->history->is_balancing = false;
    }
}

/* --- leaders --- */

static double lead_load(const struct plan_node *node)
{
    return (double) node->rate + (double) node->leads * BASE_RATE;
}

static void lead_elsewhere(struct plan *plan, struct plan_stream *stream)
{
    const struct plan_node *first = &plan->nodes[stream->nodes[0]];
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    unsigned best = 0;
    for (unsigned i = 0; i < stream->count; i++) {
        const struct plan_node *node = &plan->nodes[stream->nodes[i]];
        if (!node->is_steady || !node->is_well || node->is_unsure) {
            return;
        }
        best = lead_load(node) < lead_load(&plan->nodes[stream->nodes[best]]) ? i : best;
    }
    if (2 * ((double) stream->rate + BASE_RATE) <=
        lead_load(first) - lead_load(&plan->nodes[stream->nodes[best]])) {
        memcpy(nodes, stream->nodes, sizeof(nodes));
        nodes[0] = stream->nodes[best];
        nodes[best] = stream->nodes[0];
        loads_change(plan, stream, nodes, stream->count, PLAN_NONE);
    }
}

/* Publishers notice each change of a leader, and after a burst all would have to change back. So a
 * node that leads no more streams than its share keeps them until its high rate has lasted. */
static void note_bursts(struct plan *plan, double limit)
{
    double share = (double) plan->stream_count * (1 + GAP) / plan->staying + 1;
    for (size_t i = 0; i < plan->node_count; i++) {
        struct plan_node *node = &plan->nodes[i];
        bool is_busy = lead_load(node) > limit && node->rate > (uint64_t) node->leads * BASE_RATE;
        if (!is_busy || node->leads >= share) {
            node->history->keeps_leads_until_ms = 0;
        } else if (node->history->keeps_leads_until_ms == 0) {
            node->history->keeps_leads_until_ms = plan->now_ms + plan_delay_ms(plan, BURST_MS);
        }
    }
}

static void spread_leaders(struct plan *plan)
{
    double limit = 0;
    for (size_t i = 0; i < plan->node_count; i++) {
        limit += lead_load(&plan->nodes[i]) * (1 + GAP) / plan->staying;
    }
    note_bursts(plan, limit);
    /* First the streams that are busy: fewer of them have to change. */
    const double least[] = {limit / 100, BASE_RATE, 0};
    size_t before = plan->change_count;
    for (size_t round = 0; round < 3; round++) {
        for (size_t i = 0; i < plan->stream_count && plan_may_change(plan); i++) {
            struct plan_stream *stream = &plan->streams[i];
            double rate = (double) stream->rate;
            if (rate >= least[round] && (round == 0 || rate < least[round - 1]) &&
                stream->nodes[0] != PLAN_GONE &&
                lead_load(&plan->nodes[stream->nodes[0]]) > limit &&
                plan->now_ms >= plan->nodes[stream->nodes[0]].history->keeps_leads_until_ms &&
                balance_may_move(plan, stream, 0)) {
                lead_elsewhere(plan, stream);
            }
        }
    }
    plan->history->leaders_due_ms =
        plan->now_ms + plan_delay_ms(plan, LEADERS_MS) / (plan->change_count != before ? 1 : 6);
}

void balance_all(struct plan *plan)
{
    struct balance self = {.plan = plan,
                           .order = MEM_NEW_ARRAY(plan->node_count, struct ranked),
                           .gap = plan->mean_load * (plan->history->is_balancing ? GAP_AFTER : GAP),
                           .shift = plan->history->is_balancing ? SHIFT_AFTER : SHIFT};
    bool may_begin = !plan->settings.is_balance_off && !plan->is_replacing;
    bool has_full = false;
    for (uint16_t i = 0; i < (uint16_t) plan->node_count; i++) {
        const struct plan_node *node = &plan->nodes[i];
        has_full = has_full || plan_is_full(node);
        if (may_begin && plan_is_full(node)) {
            relieve(&self, i);
        }
    }
    for (uint16_t i = 0; i < (uint16_t) plan->node_count; i++) {
        const struct plan_node *node = &plan->nodes[i];
        if (node->has_disk && is_calm(node) && !node->is_unsure) {
            self.order[self.count++] = (struct ranked){plan_load(plan, node), i};
        }
    }
    qsort(self.order, self.count, sizeof(self.order[0]), compare_loads);
    if (may_begin) {
        even_out(&self);
        self.is_stuck = plan->moving == 0 && plan->again_ms == 0;
        if (self.is_stuck) {
            even_out(&self);
        }
    } else if (has_full || is_uneven(&self, 0)) {
        plan_wait(plan,
                  plan->settings.is_balance_off ? PLAN_WAIT_BALANCE_OFF : PLAN_WAIT_REPLACEMENTS,
                  NULL);
    }
    if (plan->again_ms != 0 && is_uneven(&self, 0)) {
        plan_wait(plan, PLAN_WAIT_QUEUED, NULL);
    } else if (may_begin && plan->moving == 0 && is_uneven(&self, 0)) {
        plan_wait(plan, PLAN_WAIT_UNEVEN, NULL);
    }
    if (may_begin && plan->staying != 0 && plan_may_change(plan) &&
        plan->now_ms >= plan->history->leaders_due_ms) {
        spread_leaders(plan);
    }
    mem_free(self.order);
    mem_free(self.first);
    mem_free(self.streams);
}
