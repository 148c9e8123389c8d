/* plan: simulates how a large cluster heals and balances (world.h). First one event at a time, with
 * its figures; then days in which nodes fail, flap, fill, join and leave at random. Then such days
 * with several nodes on a machine.
 *
 *   plan NODES STREAMS HOURS [SEED] */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/minmax.h"
#include "tests/sim/plan/world.h"

enum { REPAIR_AFTER = 15 * MINUTE };

static double uniform(struct world *self)
{
    return ((double) prng_below(&self->prng, 1 << 30) + 0.5) / (1 << 30);
}

/* Half of the streams have less than 7 MB, the largest 20 GB. */
static uint64_t some_size(struct world *self)
{
    double normal = sqrt(-2 * log(uniform(self))) * cos(2 * M_PI * uniform(self));
    return (uint64_t) (fmin(exp(2 + 2 * normal), 20000) * MB);
}

struct figures {
    double lowest; /* load, by the mean */
    double highest;
    double pairs;  /* the part of all pairs of nodes that share a stream */
    double leader; /* the highest rate, by the mean */
    size_t crowded;
    size_t lacking;
    size_t stopped; /* they have no majority */
};

static struct figures measure(const struct world *self)
{
    struct figures it = {.lowest = INFINITY};
    double rate = 0;
    double count = 0;
    for (size_t i = 0; i < self->node_count; i++) {
        const struct plan_node *node = &self->nodes[i];
        if (node->is_up) {
            double load = plan_load(&self->plan, node) / self->plan.mean_load;
            it.lowest = fmin(it.lowest, load);
            it.highest = fmax(it.highest, load);
            it.leader = fmax(it.leader, (double) node->rate);
            it.pairs += node->partners;
            rate += (double) node->rate;
            count++;
        }
    }
    it.pairs /= count * (count - 1);
    it.leader = rate != 0 ? it.leader * count / rate : 1;
    for (size_t i = 0; i < self->stream_count; i++) {
        unsigned zones = 0;
        for (unsigned k = 0; k < self->streams[i].count; k++) {
            zones |= 1U << self->nodes[self->voters[i][k]].zone;
        }
        it.crowded += zones != (1 << ZONES) - 1;
        it.lacking += self->streams[i].has_leader && self->streams[i].caught_up != 7;
        it.stopped += !self->streams[i].has_leader;
    }
    return it;
}

/* Plan each second until nothing has moved for a minute. Returns how many minutes it took. */
static double settle(struct world *self, const char *title)
{
    uint64_t begin_s = self->last_move_s = self->now_s;
    uint64_t moves = self->moves;
    uint64_t bytes = self->moved_bytes;
    while (self->now_s < self->last_move_s + MINUTE) {
        world_expect(self, self->now_s < begin_s + (uint64_t) 6 * HOUR, "%s: no end", title);
        world_step(self, self->now_s > self->last_move_s + 2 ? 5 : 1);
    }
    struct figures it = measure(self);
    double minutes = (double) (self->last_move_s - begin_s) / MINUTE;
    (void) printf("%s: %.1f min, %" PRIu64 " moves, %" PRIu64
                  " GB; loads %.2f to %.2f of the mean, "
                  "busiest leader %.2f; %.0f %% of all pairs share a stream\n",
                  title, minutes, self->moves - moves, (self->moved_bytes - bytes) / MB / 1000,
                  it.lowest, it.highest, it.leader, 100 * it.pairs);
    world_expect(self, it.highest - it.lowest <= 0.15, "loads differ");
    world_expect(self, it.crowded == 0, "%zu streams lack a zone", it.crowded);
    world_expect(self, it.lacking == 0, "%zu streams lack a replica", it.lacking);
    world_expect(self, it.stopped == 0, "%zu streams have no majority", it.stopped);
    return minutes;
}

static void expect_rest(struct world *self, uint64_t seconds, const char *title)
{
    uint64_t moves = self->moves;
    world_pass(self, seconds);
    world_expect(self, self->moves == moves, "%s moves %" PRIu64 " replicas", title,
                 self->moves - moves);
}

static void set_zone(struct world *self, unsigned zone, bool is_up, const bool *is_dead)
{
    for (uint16_t i = 0; i < self->node_count; i++) {
        if (self->real[i].seen.zone == zone && !is_dead[i]) {
            world_set_up(self, i, is_up);
        }
    }
}

static void restart_all(struct world *self)
{
    for (uint16_t i = 0; i < self->node_count; i++) {
        self->real[i].seen.is_drained = true;
        expect_rest(self, 10, "a drain");
        world_set_up(self, i, false);
        expect_rest(self, 40, "a restart");
        world_set_up(self, i, true);
        self->real[i].seen.is_drained = false;
    }
    expect_rest(self, (uint64_t) 10 * MINUTE, "a rolling restart");
}

/* Replicas do not move because of their rates. So a few nodes that share busy streams may all lead
 * much, but none may keep a stream that another of its nodes could take and still lead less. */
static void expect_spread_leaders(struct world *self)
{
    double mean = 0;
    for (size_t i = 0; i < self->node_count; i++) {
        mean += (double) self->nodes[i].rate / (double) self->node_count;
    }
    for (size_t i = 0; i < self->stream_count; i++) {
        const struct plan_stream *stream = &self->streams[i];
        double led = (double) self->nodes[stream->nodes[0]].rate;
        for (unsigned k = 1; k < stream->count && led > 1.15 * mean; k++) {
            double other = (double) (self->nodes[stream->nodes[k]].rate + 2 * stream->rate);
            /* The planner also weighs the number of streams a little. */
            world_expect(self, led <= other + 0.03 * mean,
                         "a node keeps a stream that it should pass on");
        }
    }
}

static void single_events(struct world *self, bool *is_dead)
{
    size_t nodes = self->node_count;
    bool has_figures = nodes == 200 && self->stream_count == 100000;
    for (size_t i = 0; i < self->stream_count; i++) {
        world_resize(self, i, some_size(self));
        double most = 2.0 * (double) self->stream_count / (double) nodes;
        self->streams[i].rate = (uint64_t) (10000 * fmin(pow(uniform(self), -1 / 1.1), most / 4));
    }
    (void) settle(self, "the streams have grown");
    expect_rest(self, HOUR, "nothing");
    expect_spread_leaders(self);
    world_expect(self, !has_figures || measure(self).leader <= 1.2, "a node leads too much");
    world_expect(self, !has_figures || measure(self).pairs <= 0.14, "too many partners");
    restart_all(self);
    for (size_t i = 0; i < (nodes / 10 + ZONES - 1) / ZONES * ZONES - has_figures; i++) {
        (void) world_join(self, (unsigned) (self->node_count % ZONES));
    }
    double minutes = settle(self, "a tenth more nodes");
    world_expect(self, !has_figures || minutes <= 55, "new nodes fill too slowly");

    is_dead[4] = true;
    world_set_up(self, 4, false);
    expect_rest(self, REPAIR_AFTER - 1, "a node that is down");
    uint64_t begin_s = self->now_s;
    while (self->real[4].stored != 0) {
        world_expect(self, self->now_s < begin_s + (has_figures ? 10 * MINUTE : HOUR),
                     "a dead node is replaced too slowly");
        world_step(self, 1);
    }
    (void) printf("a node is dead: replaced in %.1f min\n",
                  (double) (self->now_s - begin_s) / MINUTE);
    (void) world_join(self, 4 % ZONES);
    (void) settle(self, "a new node joins its zone");

    set_zone(self, 0, false, is_dead);
    expect_rest(self, HOUR, "a zone that is down");
    set_zone(self, 0, true, is_dead);
    expect_rest(self, HOUR, "a zone that returns");
}

/* Count the streams that lose their majority for good if this node dies now: it is their second
 * dead replica. Only an operator can help them. Until then their sizes are unknown, so their nodes
 * take no part in balancing, and the dead ones count towards the pause of healing. */
static void count_doomed(struct world *self, uint16_t node, const bool *is_dead)
{
    for (size_t i = 0; i < self->stream_count; i++) {
        unsigned own = 0;
        unsigned dead = 0;
        for (unsigned k = 0; k < self->streams[i].count; k++) {
            uint16_t voter = self->voters[i][k];
            own += voter == node;
            dead += is_dead[voter] && !self->real[voter].seen.is_up;
        }
        self->doomed += own == 1 && dead == 1;
    }
}

/* About every half hour, something happens to some node. */
static void churn(struct world *self, uint64_t hours, bool *is_dead)
{
    size_t restored = 0;
    for (uint64_t end_s = self->now_s + hours * HOUR; self->now_s < end_s;) {
        uint16_t node = (uint16_t) prng_below(&self->prng, self->node_count);
        struct world_node *real = &self->real[node];
        unsigned zone = real->seen.zone;
        uint64_t event = is_dead[node] ? UINT64_MAX : prng_below(&self->prng, 24);
        if (event < 8) { /* it is down once, or flaps */
            for (uint64_t round = 0; round < (event < 6 ? 1U : 6U); round++) {
                world_set_up(self, node, false);
                world_pass(self, 1 + prng_below(&self->prng, (uint64_t) 8 * MINUTE));
                world_set_up(self, node, true);
                world_pass(self, (uint64_t) 2 * MINUTE);
            }
        } else if (event < 11) { /* it dies or is removed, and another one joins */
            if (event != 10) {
                count_doomed(self, node, is_dead);
            }
            is_dead[node] = true;
            real->seen.is_drained = real->seen.is_removing = event == 10;
            world_set_up(self, node, event == 10);
            (void) world_join(self, zone);
        } else if (event < 13) {
            real->foreign =
                self->disk_bytes / 100 * 87 - min_u64(real->stored, self->disk_bytes / 2);
        } else if (event < 18) { /* the catalogue gets another leader, in the middle of a plan */
            history_release(&self->history);
        } else if (event < 23) {
            for (size_t i = 0; i < self->stream_count / 50; i++) {
                world_resize(self, prng_below(&self->prng, self->stream_count), some_size(self));
            }
        } else if (event == 23) {
            set_zone(self, zone, false, is_dead);
            world_pass(self, prng_below(&self->prng, HOUR));
            set_zone(self, zone, true, is_dead);
        }
        world_pass(self,
                   prng_below(&self->prng, prng_below(&self->prng, 2) ? 2 * HOUR : 5 * MINUTE));
        restored += world_restore(self);
        world_expect(self, restored == self->doomed, "%zu streams lost their majority, not %zu",
                     restored, self->doomed);
    }
    for (size_t i = 0; i < self->node_count; i++) {
        self->real[i].foreign = 0;
    }
    world_pass(self, (uint64_t) 2 * REPAIR_AFTER);
    (void) printf("%zu streams lost a second replica before the first was replaced\n",
                  self->doomed);
    (void) settle(self, "after the churn");
}

int main(int argc, char **argv)
{
    static bool is_dead[WORLD_NODES_MAX];
    uint64_t nodes = argc >= 4 ? strtoull(argv[1], NULL, 10) : 0;
    uint64_t streams = argc >= 4 ? strtoull(argv[2], NULL, 10) : 0;
    if (nodes < 12 || nodes > 800 || streams < 50 * nodes || streams > 1000000 || argc > 5) {
        (void) fprintf(stderr, "usage: plan NODES STREAMS HOURS [SEED]: 12 to 800 nodes, with at "
                               "least 50 streams for each\n");
        return 2;
    }
    (void) setvbuf(stdout, NULL, _IOLBF, 0);
    uint64_t hours = strtoull(argv[3], NULL, 10);
    uint64_t seed = argc == 5 ? strtoull(argv[4], NULL, 10) : 1;
    struct world *self = world_new(nodes, streams, seed);
    while (self->node_count < nodes) {
        (void) world_join(self, (unsigned) (self->node_count % ZONES));
    }
    world_found(self, streams);
    single_events(self, is_dead);
    churn(self, hours, is_dead);
    (void) printf("%" PRIu64 " plans of %.2f ms each; %" PRIu64 " moves, %" PRIu64
                  " changes of leader\n",
                  self->decisions, 1000 * self->decide_s / (double) self->decisions, self->moves,
                  self->reorders);
    world_destroy(&self);
    machines_simulate(nodes, hours, seed);
    (void) printf("1 passed, 0 failed\n");
    return 0;
}
