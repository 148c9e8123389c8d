/* world: see the header. */
#include "tests/sim/plan/world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { RATE = 64 * MB, FREE_S = 20 * MINUTE, IDLE_S = 60, BUSY_S = 5 };

void world_expect(const struct world *self, bool condition, const char *format, ...)
{
    if (!condition) {
        va_list arguments;
        va_start(arguments, format);
        (void) printf("FAILED after %" PRIu64 " s: ", self->now_s);
        (void) vprintf(format, arguments);
        (void) printf("\n0 passed, 1 failed\n");
        va_end(arguments);
        (void) fflush(stdout);
        _Exit(1);
    }
}

uint16_t world_join(struct world *self, unsigned zone)
{
    uint16_t node = (uint16_t) self->node_count++;
    world_expect(self, node < WORLD_NODES_MAX, "too many nodes");
    self->real[node].seen = (struct plan_node){.number = node + 1U,
                                               .zone = (uint16_t) zone,
                                               .has_disk = true,
                                               .is_known = true,
                                               .disk_bytes = self->disk_bytes};
    world_set_up(self, node, true);
    return node;
}

void world_set_up(struct world *self, uint16_t node, bool is_up)
{
    struct world_node *real = &self->real[node];
    real->seen.is_up = real->seen.is_well = is_up && !real->is_gone;
    self->has_changed = true;
}

void world_resize(struct world *self, size_t stream, uint64_t bytes)
{
    for (unsigned i = 0; i < self->replicas; i++) {
        self->real[self->voters[stream][i]].stored += bytes - self->streams[stream].bytes;
    }
    self->streams[stream].bytes = bytes;
}

static unsigned count_up(const struct world *self, const uint16_t *nodes)
{
    unsigned up = 0;
    for (unsigned i = 0; i < self->replicas; i++) {
        up += self->real[nodes[i]].seen.is_up;
    }
    return up;
}

static bool has(const struct world *self, const uint16_t *nodes, uint16_t node)
{
    return nodes[0] == node || (self->replicas != 1 && (nodes[1] == node || nodes[2] == node));
}

/* What the leader of the stream would report. */
static void report(struct world *self, size_t at)
{
    struct plan_stream *stream = &self->streams[at];
    stream->has_leader = count_up(self, self->voters[at]) > self->replicas / 2;
    stream->leader = self->voters[at][0];
    stream->voting = stream->caught_up = 0;
    for (unsigned i = 0; stream->has_leader && i < self->replicas; i++) {
        unsigned votes = has(self, self->voters[at], stream->nodes[i]);
        stream->voting |= (uint8_t) (votes << i);
        stream->caught_up |= (uint8_t) ((votes && self->real[stream->nodes[i]].seen.is_up) << i);
    }
}

static void decide(struct world *self)
{
    for (size_t i = 0; self->has_changed && i < self->stream_count; i++) {
        report(self, i);
    }
    self->has_changed = false;
    for (size_t i = 0; i < self->node_count; i++) {
        const struct world_node *real = &self->real[i];
        self->nodes[i] = real->seen;
        self->nodes[i].disk_used = real->foreign + real->stored + real->unfreed;
    }
    clock_t begin = clock();
    plan_release(&self->plan);
    self->plan = (struct plan){.nodes = self->nodes,
                               .node_count = self->node_count,
                               .streams = self->streams,
                               .stream_count = self->stream_count,
                               .now_ms = self->now_s * 1000};
    plan_decide(&self->plan, &self->history);
    self->decide_s += (double) (clock() - begin) / CLOCKS_PER_SEC;
    self->decisions++;
}

static void settle(struct world *self, uint32_t at)
{
    memcpy(self->voters[at], self->streams[at].nodes, sizeof(self->voters[at]));
    self->streams[at].is_settled = true;
    self->streams[at].source = PLAN_NONE;
    report(self, at);
}

/* Voters are always a former placement, since a new replica and its source swap in one step. */
static void check_placement(struct world *self, const struct plan_stream *stream)
{
    for (unsigned i = 0; i < self->replicas; i++) {
        uint16_t machine = self->real[stream->nodes[i]].seen.machine;
        world_expect(self,
                     machine == 0 || self->replicas == 1 ||
                         machine !=
                             self->real[stream->nodes[(i + 1) % self->replicas]].seen.machine,
                     "a machine gets two replicas of a stream");
        self->digest = (self->digest * 65599 + stream->log_group) * 65599 + stream->nodes[i];
    }
}

static void drop_copy(struct world *self, uint32_t at)
{
    for (size_t i = 0; i < self->copy_count; i++) {
        if (self->copies[i].stream == at) {
            self->copies[i] = self->copies[--self->copy_count];
        }
    }
}

static void take_change(struct world *self, uint32_t at)
{
    const struct plan_stream *stream = &self->streams[at];
    struct copy copy = {.stream = at, .left = stream->bytes};
    unsigned added = 0;
    for (unsigned i = 0; i < self->replicas; i++) {
        if (!has(self, self->voters[at], stream->nodes[i])) {
            copy.target = stream->nodes[i];
            added++;
        }
    }
    world_expect(self, count_up(self, self->voters[at]) > self->replicas / 2,
                 "a stream without a leader changes");
    world_expect(self, stream->count == self->replicas && added <= 1,
                 "two replicas change at once");
    check_placement(self, stream);
    drop_copy(self, at);
    if (added == 0) {
        self->reorders++;
        settle(self, at);
        return;
    }
    const struct plan_node *target = &self->nodes[copy.target];
    world_expect(self, target->is_up && !target->is_drained && !target->is_removing,
                 "node %u cannot be a target", target->number);
    world_expect(self, target->copies <= PLAN_COPIES_MAX, "a node gets too many copies");
    world_expect(self, (target->disk_used + stream->bytes) * 100 < target->disk_bytes * 95,
                 "a copy fills a disk");
    world_expect(self, count_up(self, stream->nodes) >= count_up(self, self->voters[at]),
                 "a move costs a replica that is up");
    self->copies[self->copy_count++] = copy;
    self->moves++;
    self->moved_bytes += stream->bytes;
}

/* Returns true when the copy has replaced a voter. */
static bool advance(struct world *self, struct copy *copy, uint64_t bytes)
{
    struct plan_stream *stream = &self->streams[copy->stream];
    if (!stream->has_leader || !self->real[copy->target].seen.is_up) {
        return false;
    }
    stream->progress++;
    copy->left -= min_u64(copy->left, bytes);
    if (copy->left != 0) {
        return false;
    }
    world_expect(self, count_up(self, stream->nodes) > self->replicas / 2,
                 "a move costs a majority");
    for (unsigned i = 0; i < self->replicas; i++) {
        if (!has(self, stream->nodes, self->voters[copy->stream][i])) {
            self->real[self->voters[copy->stream][i]].stored -= stream->bytes;
            self->real[self->voters[copy->stream][i]].unfreed += stream->bytes;
        }
    }
    self->real[copy->target].stored += stream->bytes;
    settle(self, copy->stream);
    return true;
}

static void copy_for(struct world *self, unsigned seconds)
{
    unsigned receives[WORLD_NODES_MAX] = {0};
    for (size_t i = 0; i < self->copy_count; i++) {
        receives[self->copies[i].target]++;
    }
    for (size_t i = self->copy_count; i-- > 0;) {
        struct copy *copy = &self->copies[i];
        bool is_whole = count_up(self, self->voters[copy->stream]) == self->replicas;
        uint64_t rate = is_whole ? RATE / 2 : RATE;
        self->last_move_s = self->now_s + seconds;
        if (advance(self, copy, rate * seconds / receives[copy->target])) {
            *copy = self->copies[--self->copy_count];
        }
    }
}

void world_step(struct world *self, unsigned seconds)
{
    decide(self);
    for (size_t i = 0; i < self->plan.change_count; i++) {
        take_change(self, self->plan.changes[i]);
    }
    for (uint16_t i = 0; i < self->node_count; i++) {
        struct world_node *real = &self->real[i];
        uint32_t down_s;
        if (plan_saves_down(&self->plan, &self->nodes[i], &down_s)) {
            real->seen.saved_down_s = down_s;
        }
        if (!real->is_gone && plan_forgets(&self->plan, &self->nodes[i])) {
            world_expect(self, real->stored == 0, "a node with replicas is removed");
            real->is_gone = true;
            real->seen = (struct plan_node){
                .number = i + 1U, .zone = PLAN_NONE, .machine = real->seen.machine};
        }
        real->unfreed -= real->unfreed * seconds / FREE_S;
    }
    copy_for(self, seconds);
    self->now_s += seconds;
}

void world_pass(struct world *self, uint64_t seconds)
{
    for (uint64_t end_s = self->now_s + seconds; self->now_s < end_s;) {
        bool is_busy = self->copy_count != 0 || self->plan.change_count != 0;
        world_step(self, (unsigned) min_u64(is_busy ? BUSY_S : IDLE_S, end_s - self->now_s));
    }
}

struct world *world_new(size_t nodes, size_t streams, uint64_t seed)
{
    struct world *self = MEM_NEW(struct world);
    prng_init(&self->prng, seed);
    self->replicas = CATALOG_REPLICAS_USUAL;
    self->now_s = seed % HOUR;
    self->disk_bytes = (uint64_t) 1000 * MB * max_u64(streams * self->replicas / nodes / 4, 100);
    self->streams = MEM_NEW_ARRAY(streams, struct plan_stream);
    self->voters = mem_new_array(streams, sizeof(self->voters[0]));
    self->copies = MEM_NEW_ARRAY(streams, struct copy);
    return self;
}

static void place(struct world *self, uint32_t at)
{
    world_expect(self, plan_found(&self->plan, self->replicas, self->streams[at].nodes),
                 "no nodes");
    check_placement(self, &self->streams[at]);
    settle(self, at);
}

void world_found(struct world *self, size_t count)
{
    world_step(self, 0);
    for (; count != 0; count--) {
        uint32_t i = (uint32_t) self->stream_count;
        struct plan_stream *stream = &self->streams[self->stream_count++];
        *stream = (struct plan_stream){
            .log_group = i + 1024, .count = self->replicas, .due = CATALOG_REPLICAS_USUAL};
        place(self, i);
    }
}

size_t world_restore(struct world *self)
{
    size_t count = 0;
    for (uint32_t i = 0; i < self->stream_count; i++) {
        if (count_up(self, self->voters[i]) > self->replicas / 2) {
            continue;
        }
        if (count++ == 0) {
            world_step(self, 0);
        }
        uint64_t bytes = self->streams[i].bytes;
        drop_copy(self, i);
        world_resize(self, i, 0);
        place(self, i);
        world_resize(self, i, bytes);
    }
    return count;
}

void world_destroy(struct world **self)
{
    plan_release(&(*self)->plan);
    history_release(&(*self)->history);
    mem_free((*self)->streams);
    mem_free((*self)->voters);
    mem_free((*self)->copies);
    MEM_FREE(*self);
}
